//! The keys of `global` and of integrations in the releases before format level 6. This list never grows.

/// The form of value that the releases before format level 6 accept for a key.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Form {
    /// Any value that this version accepts.
    Plain,
    /// Each text in the value is parsed as a template.
    Templates,
    /// A secret, which may also be given as `NAME_file`.
    Secret,
    Url,
    /// A secret URL, which may also be given as `NAME_file`.
    SecretUrl,
    /// A duration in Prometheus's notation, not in Go's.
    Duration,
}

/// Returns the form that the older releases accept for a key, or `None` if they don't know the key.
pub(super) fn form(section: &str, key: &str) -> Option<Form> {
    let find = |key: &str| {
        let mut rows = KEYS.iter();
        let row = rows.find(|(own, _, keys)| *own == section && keys.split(' ').any(|known| known == key));
        row.map(|(_, form, _)| *form)
    };
    match key.strip_suffix("_file").and_then(find) {
        Some(Form::Secret | Form::SecretUrl) => Some(Form::Plain),
        _ if matches!(key, "send_resolved" | "http_config") => Some(Form::Plain),
        _ => find(key),
    }
}

/// Whether the older releases know a section such as `slack_configs`.
pub(super) fn is_known(section: &str) -> bool {
    KEYS.iter().any(|(own, ..)| *own == section)
}

/// Each row has a section, a form, and the section's keys of that form, separated by spaces.
#[rustfmt::skip]
const KEYS: &[(&str, Form, &str)] = &[
    ("global", Form::Plain, "resolve_timeout http_config smtp_hello smtp_smarthost smtp_auth_username smtp_auth_identity \
         smtp_require_tls smtp_force_implicit_tls wechat_api_corp_id"),
    ("global", Form::Templates, "smtp_from smtp_tls_config"),
    ("global", Form::Secret, "smtp_auth_password smtp_auth_secret slack_app_token opsgenie_api_key telegram_bot_token \
         wechat_api_secret victorops_api_key rocketchat_token rocketchat_token_id"),
    ("global", Form::SecretUrl, "slack_api_url mattermost_webhook_url"),
    ("global", Form::Url, "slack_app_url pagerduty_url opsgenie_api_url telegram_api_url wechat_api_url victorops_api_url \
         webex_api_url rocketchat_api_url jira_api_url"),
    ("webhook_configs", Form::SecretUrl, "url"),
    ("webhook_configs", Form::Plain, "max_alerts"),
    ("webhook_configs", Form::Duration, "timeout"),
    ("webhook_configs", Form::Templates, "payload"),
    ("email_configs", Form::Templates, "to from tls_config headers html text threading"),
    ("email_configs", Form::Plain, "hello smarthost auth_username auth_identity require_tls force_implicit_tls"),
    ("email_configs", Form::Secret, "auth_password auth_secret"),
    ("slack_configs", Form::SecretUrl, "api_url"),
    ("slack_configs", Form::Secret, "app_token"),
    ("slack_configs", Form::Url, "app_url"),
    ("slack_configs", Form::Templates, "channel username color title title_link pretext text message_text footer fallback callback_id \
         icon_emoji icon_url image_url thumb_url fields actions mrkdwn_in"),
    ("slack_configs", Form::Plain, "short_fields link_names update_message"),
    ("slack_configs", Form::Duration, "timeout"),
    ("pagerduty_configs", Form::Secret, "routing_key service_key"),
    ("pagerduty_configs", Form::Url, "url"),
    ("pagerduty_configs", Form::Templates, "client client_url description severity source class component group details images links"),
    ("pagerduty_configs", Form::Duration, "timeout"),
    ("opsgenie_configs", Form::Secret, "api_key"),
    ("opsgenie_configs", Form::Url, "api_url"),
    ("opsgenie_configs", Form::Templates, "message description source entity actions tags note priority details responders"),
    ("opsgenie_configs", Form::Plain, "update_alerts"),
    ("telegram_configs", Form::Secret, "bot_token chat_id"),
    ("telegram_configs", Form::Url, "api_url"),
    ("telegram_configs", Form::Plain, "message_thread_id disable_notifications parse_mode"),
    ("telegram_configs", Form::Templates, "message"),
    ("discord_configs", Form::SecretUrl, "webhook_url"),
    ("discord_configs", Form::Templates, "content title message username avatar_url"),
    ("msteams_configs", Form::SecretUrl, "webhook_url"),
    ("msteams_configs", Form::Templates, "title summary text"),
    ("msteamsv2_configs", Form::SecretUrl, "webhook_url"),
    ("msteamsv2_configs", Form::Templates, "title text"),
    ("wechat_configs", Form::Secret, "api_secret"),
    ("wechat_configs", Form::Plain, "corp_id message_type"),
    ("wechat_configs", Form::Url, "api_url"),
    ("wechat_configs", Form::Templates, "message to_user to_party to_tag agent_id"),
    ("victorops_configs", Form::Secret, "api_key"),
    ("victorops_configs", Form::Url, "api_url"),
    ("victorops_configs", Form::Plain, "routing_key"),
    ("victorops_configs", Form::Templates, "message_type state_message entity_display_name monitoring_tool custom_fields"),
    ("pushover_configs", Form::Secret, "user_key token"),
    ("pushover_configs", Form::Templates, "title message url url_title device sound priority"),
    ("pushover_configs", Form::Duration, "retry expire ttl"),
    ("pushover_configs", Form::Plain, "html monospace"),
    ("webex_configs", Form::Url, "api_url"),
    ("webex_configs", Form::Plain, "room_id"),
    ("webex_configs", Form::Templates, "message"),
    ("rocketchat_configs", Form::Url, "api_url"),
    ("rocketchat_configs", Form::Secret, "token token_id"),
    ("rocketchat_configs", Form::Templates, "channel color title title_link text emoji icon_url image_url thumb_url fields actions"),
    ("rocketchat_configs", Form::Plain, "short_fields link_names"),
    ("mattermost_configs", Form::SecretUrl, "webhook_url"),
    ("mattermost_configs", Form::Templates, "channel username text icon_url icon_emoji fallback color pretext author_name author_link \
         author_icon title title_link thumb_url image_url footer footer_icon attachments fields props \
         priority"),
    ("sns_configs", Form::Templates, "api_url sigv4 topic_arn phone_number target_arn subject message attributes"),
    ("jira_configs", Form::Url, "api_url"),
    ("jira_configs", Form::Plain, "api_type reopen_transition resolve_transition wont_fix_resolution"),
    ("jira_configs", Form::Templates, "project summary description labels priority issue_type fields custom_fields"),
    ("jira_configs", Form::Duration, "reopen_duration"),
    ("incidentio_configs", Form::SecretUrl, "url"),
    ("incidentio_configs", Form::Secret, "alert_source_token"),
    ("incidentio_configs", Form::Plain, "max_alerts"),
    ("incidentio_configs", Form::Duration, "timeout"),
    ("incidentio_configs", Form::Templates, "metadata"),
    ("alertmanager_configs", Form::SecretUrl, "url"),
    ("wecom_robot_configs", Form::SecretUrl, "webhook_url"),
    ("wecom_robot_configs", Form::Templates, "message"),
    ("dingtalk_configs", Form::SecretUrl, "webhook_url"),
    ("dingtalk_configs", Form::Secret, "secret"),
    ("dingtalk_configs", Form::Templates, "title message at_mobiles"),
    ("dingtalk_configs", Form::Plain, "at_all"),
    ("feishu_configs", Form::SecretUrl, "webhook_url"),
    ("feishu_configs", Form::Secret, "secret"),
    ("feishu_configs", Form::Templates, "title message"),
    ("twilio_configs", Form::Plain, "account_sid to from messaging_service_sid on_doubt"),
    ("twilio_configs", Form::Secret, "auth_token"),
    ("twilio_configs", Form::Url, "api_url"),
    ("twilio_configs", Form::Templates, "message"),
    ("aliyun_sms_configs", Form::Plain, "access_key_id to sign_name template_code on_doubt"),
    ("aliyun_sms_configs", Form::Secret, "access_key_secret"),
    ("aliyun_sms_configs", Form::Url, "api_url"),
    ("aliyun_sms_configs", Form::Templates, "template_parameters"),
];
