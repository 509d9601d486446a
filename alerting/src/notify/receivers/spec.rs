//! Which keys each kind of receiver has in a configuration file.

/// A key of a receiver.
pub(crate) struct Key {
    pub(crate) name: &'static str,
    pub(crate) form: Form,
    /// The key of `global` that stands for it where it is absent.
    pub(crate) global: &'static str,
}

/// What a key takes.
#[derive(Clone, Copy)]
pub(crate) enum Form {
    /// A template, with its default.
    Template(&'static str),
    /// A text, with its default.
    Text(&'static str),
    /// A text that nobody may see; also as `NAME_file`.
    Secret,
    /// An address, with its default.
    Url(&'static str),
    /// An address that holds a secret; also as `NAME_file`.
    SecretUrl,
    Flag(bool),
    Number,
    Duration,
    /// Texts by name, or a list of such: all texts in it are templates.
    Nested,
}

/// A kind of receiver: `slack` in `slack_configs`.
pub(crate) struct Spec {
    pub(crate) name: &'static str,
    /// Whether it is told of resolved alerts if the file says nothing.
    pub(crate) send_resolved: bool,
    pub(crate) keys: &'static [Key],
    /// Of each of these, one key has to be there, of the receiver or of `global`.
    pub(crate) needs: &'static [&'static [&'static str]],
}

const fn template(name: &'static str, default: &'static str) -> Key {
    key(name, Form::Template(default), "")
}

const fn text(name: &'static str) -> Key {
    key(name, Form::Text(""), "")
}

const fn secret(name: &'static str, global: &'static str) -> Key {
    key(name, Form::Secret, global)
}

const fn flag(name: &'static str, default: bool) -> Key {
    key(name, Form::Flag(default), "")
}

const fn nested(name: &'static str) -> Key {
    key(name, Form::Nested, "")
}

const fn key(name: &'static str, form: Form, global: &'static str) -> Key {
    Key { name, form, global }
}

const SUBJECT: &str = r#"{{ template "__subject" . }}"#;
const LIST: &str = r#"{{ template "__text_alert_list_markdown" . }}"#;

/// All kinds.
pub(crate) const SPECS: &[Spec] = &[
    Spec {
        name: "webhook",
        send_resolved: true,
        needs: &[&["url"]],
        keys: &[
            key("url", Form::SecretUrl, ""),
            key("max_alerts", Form::Number, ""),
            key("timeout", Form::Duration, ""),
            nested("payload"),
        ],
    },
    Spec {
        name: "email",
        send_resolved: false,
        needs: &[&["to"], &["smarthost"], &["from"]],
        keys: &[
            template("to", ""),
            key("from", Form::Template(""), "smtp_from"),
            key("hello", Form::Text("localhost"), "smtp_hello"),
            key("smarthost", Form::Text(""), "smtp_smarthost"),
            key("auth_username", Form::Text(""), "smtp_auth_username"),
            secret("auth_password", "smtp_auth_password"),
            secret("auth_secret", "smtp_auth_secret"),
            key("auth_identity", Form::Text(""), "smtp_auth_identity"),
            key("require_tls", Form::Flag(true), "smtp_require_tls"),
            key("force_implicit_tls", Form::Flag(false), "smtp_force_implicit_tls"),
            key("tls_config", Form::Nested, "smtp_tls_config"),
            nested("headers"),
            template("html", r#"{{ template "email.default.html" . }}"#),
            template("text", ""),
            nested("threading"),
        ],
    },
    Spec {
        name: "slack",
        send_resolved: false,
        needs: &[&["api_url", "app_token"]],
        keys: &[
            key("api_url", Form::SecretUrl, "slack_api_url"),
            secret("app_token", "slack_app_token"),
            key(
                "app_url",
                Form::Url("https://slack.com/api/chat.postMessage"),
                "slack_app_url",
            ),
            template("channel", ""),
            template("username", r#"{{ template "slack.default.username" . }}"#),
            template(
                "color",
                r#"{{ if eq .Status "firing" }}danger{{ else }}good{{ end }}"#,
            ),
            template("title", r#"{{ template "slack.default.title" . }}"#),
            template("title_link", r#"{{ template "slack.default.titlelink" . }}"#),
            template("pretext", r#"{{ template "slack.default.pretext" . }}"#),
            template("text", r#"{{ template "slack.default.text" . }}"#),
            template("message_text", ""),
            template("footer", r#"{{ template "slack.default.footer" . }}"#),
            template("fallback", r#"{{ template "slack.default.fallback" . }}"#),
            template("callback_id", r#"{{ template "slack.default.callbackid" . }}"#),
            template("icon_emoji", r#"{{ template "slack.default.iconemoji" . }}"#),
            template("icon_url", r#"{{ template "slack.default.iconurl" . }}"#),
            template("image_url", ""),
            template("thumb_url", ""),
            nested("fields"),
            nested("actions"),
            nested("mrkdwn_in"),
            flag("short_fields", false),
            flag("link_names", false),
            flag("update_message", false),
            key("timeout", Form::Duration, ""),
        ],
    },
    Spec {
        name: "pagerduty",
        send_resolved: true,
        needs: &[&["routing_key", "service_key"]],
        keys: &[
            secret("routing_key", ""),
            secret("service_key", ""),
            key(
                "url",
                Form::Url("https://events.pagerduty.com/v2/enqueue"),
                "pagerduty_url",
            ),
            template("client", r#"{{ template "pagerduty.default.client" . }}"#),
            template("client_url", r#"{{ template "pagerduty.default.clientURL" . }}"#),
            template(
                "description",
                r#"{{ template "pagerduty.default.description" . }}"#,
            ),
            template("severity", "error"),
            template("source", r#"{{ template "pagerduty.default.client" . }}"#),
            template("class", ""),
            template("component", ""),
            template("group", ""),
            nested("details"),
            nested("images"),
            nested("links"),
            key("timeout", Form::Duration, ""),
        ],
    },
    Spec {
        name: "opsgenie",
        send_resolved: true,
        needs: &[&["api_key"]],
        keys: &[
            secret("api_key", "opsgenie_api_key"),
            key(
                "api_url",
                Form::Url("https://api.opsgenie.com/"),
                "opsgenie_api_url",
            ),
            template("message", r#"{{ template "opsgenie.default.message" . }}"#),
            template(
                "description",
                r#"{{ template "opsgenie.default.description" . }}"#,
            ),
            template("source", r#"{{ template "opsgenie.default.source" . }}"#),
            template("entity", ""),
            template("actions", ""),
            template("tags", ""),
            template("note", ""),
            template("priority", ""),
            nested("details"),
            nested("responders"),
            flag("update_alerts", false),
        ],
    },
    Spec {
        name: "telegram",
        send_resolved: true,
        needs: &[&["bot_token"], &["chat_id"]],
        keys: &[
            secret("bot_token", "telegram_bot_token"),
            secret("chat_id", ""),
            key(
                "api_url",
                Form::Url("https://api.telegram.org"),
                "telegram_api_url",
            ),
            text("message_thread_id"),
            template("message", r#"{{ template "telegram.default.message" . }}"#),
            flag("disable_notifications", false),
            key("parse_mode", Form::Text("HTML"), ""),
        ],
    },
    Spec {
        name: "discord",
        send_resolved: true,
        needs: &[&["webhook_url"]],
        keys: &[
            key("webhook_url", Form::SecretUrl, ""),
            template("content", ""),
            template("title", r#"{{ template "discord.default.title" . }}"#),
            template("message", r#"{{ template "discord.default.message" . }}"#),
            template("username", ""),
            template("avatar_url", ""),
        ],
    },
    Spec {
        name: "msteams",
        send_resolved: true,
        needs: &[&["webhook_url"]],
        keys: &[
            key("webhook_url", Form::SecretUrl, ""),
            template("title", r#"{{ template "msteams.default.title" . }}"#),
            template("summary", r#"{{ template "msteams.default.summary" . }}"#),
            template("text", r#"{{ template "msteams.default.text" . }}"#),
        ],
    },
    Spec {
        name: "msteamsv2",
        send_resolved: true,
        needs: &[&["webhook_url"]],
        keys: &[
            key("webhook_url", Form::SecretUrl, ""),
            template("title", r#"{{ template "msteamsv2.default.title" . }}"#),
            template("text", r#"{{ template "msteamsv2.default.text" . }}"#),
        ],
    },
    Spec {
        name: "wechat",
        send_resolved: false,
        needs: &[&["api_secret"], &["corp_id"]],
        keys: &[
            secret("api_secret", "wechat_api_secret"),
            key("corp_id", Form::Text(""), "wechat_api_corp_id"),
            key(
                "api_url",
                Form::Url("https://qyapi.weixin.qq.com/cgi-bin/"),
                "wechat_api_url",
            ),
            template("message", r#"{{ template "wechat.default.message" . }}"#),
            key("message_type", Form::Text("text"), ""),
            template("to_user", r#"{{ template "wechat.default.to_user" . }}"#),
            template("to_party", r#"{{ template "wechat.default.to_party" . }}"#),
            template("to_tag", r#"{{ template "wechat.default.to_tag" . }}"#),
            template("agent_id", r#"{{ template "wechat.default.agent_id" . }}"#),
        ],
    },
    Spec {
        name: "victorops",
        send_resolved: true,
        needs: &[&["api_key"], &["routing_key"]],
        keys: &[
            secret("api_key", "victorops_api_key"),
            key(
                "api_url",
                Form::Url("https://alert.victorops.com/integrations/generic/20131114/alert/"),
                "victorops_api_url",
            ),
            text("routing_key"),
            template("message_type", "CRITICAL"),
            template(
                "state_message",
                r#"{{ template "victorops.default.state_message" . }}"#,
            ),
            template("entity_display_name", SUBJECT),
            template(
                "monitoring_tool",
                r#"{{ template "victorops.default.monitoring_tool" . }}"#,
            ),
            nested("custom_fields"),
        ],
    },
    Spec {
        name: "pushover",
        send_resolved: true,
        needs: &[&["user_key"], &["token"]],
        keys: &[
            secret("user_key", ""),
            secret("token", ""),
            template("title", r#"{{ template "pushover.default.title" . }}"#),
            template("message", r#"{{ template "pushover.default.message" . }}"#),
            template("url", r#"{{ template "pushover.default.url" . }}"#),
            template("url_title", ""),
            template("device", ""),
            template("sound", ""),
            template("priority", r#"{{ if eq .Status "firing" }}2{{ else }}0{{ end }}"#),
            key("retry", Form::Duration, ""),
            key("expire", Form::Duration, ""),
            key("ttl", Form::Duration, ""),
            flag("html", false),
            flag("monospace", false),
        ],
    },
    Spec {
        name: "webex",
        send_resolved: true,
        needs: &[&["room_id"]],
        keys: &[
            key(
                "api_url",
                Form::Url("https://webexapis.com/v1/messages"),
                "webex_api_url",
            ),
            text("room_id"),
            template("message", r#"{{ template "webex.default.message" . }}"#),
        ],
    },
    Spec {
        name: "rocketchat",
        send_resolved: false,
        needs: &[&["token"], &["token_id"]],
        keys: &[
            key(
                "api_url",
                Form::Url("https://open.rocket.chat/"),
                "rocketchat_api_url",
            ),
            secret("token", "rocketchat_token"),
            secret("token_id", "rocketchat_token_id"),
            template("channel", ""),
            template(
                "color",
                r#"{{ if eq .Status "firing" }}red{{ else }}green{{ end }}"#,
            ),
            template("title", r#"{{ template "rocketchat.default.title" . }}"#),
            template("title_link", r#"{{ template "rocketchat.default.titlelink" . }}"#),
            template("text", r#"{{ template "rocketchat.default.text" . }}"#),
            template("emoji", r#"{{ template "rocketchat.default.emoji" . }}"#),
            template("icon_url", r#"{{ template "rocketchat.default.iconurl" . }}"#),
            template("image_url", ""),
            template("thumb_url", ""),
            nested("fields"),
            nested("actions"),
            flag("short_fields", false),
            flag("link_names", false),
        ],
    },
    Spec {
        name: "mattermost",
        send_resolved: true,
        needs: &[&["webhook_url"]],
        keys: &[
            key("webhook_url", Form::SecretUrl, "mattermost_webhook_url"),
            template("channel", ""),
            template("username", r#"{{ template "mattermost.default.username" . }}"#),
            template("text", r#"{{ template "mattermost.default.text" . }}"#),
            template("icon_url", ""),
            template("icon_emoji", ""),
            template("fallback", r#"{{ template "mattermost.default.fallback" . }}"#),
            template(
                "color",
                r##"{{ if eq .Status "firing" }}#d32f2f{{ else }}#388e3c{{ end }}"##,
            ),
            template("pretext", ""),
            template("author_name", ""),
            template("author_link", ""),
            template("author_icon", ""),
            template("title", r#"{{ template "mattermost.default.title" . }}"#),
            template("title_link", r#"{{ template "mattermost.default.titlelink" . }}"#),
            template("thumb_url", ""),
            template("image_url", ""),
            template("footer", ""),
            template("footer_icon", ""),
            nested("attachments"),
            nested("fields"),
            nested("props"),
            nested("priority"),
        ],
    },
    // Read, so that files load; a route can't use them yet.
    Spec {
        name: "sns",
        send_resolved: true,
        needs: &[&["topic_arn", "phone_number", "target_arn"]],
        keys: &[
            template("api_url", ""),
            nested("sigv4"),
            template("topic_arn", ""),
            template("phone_number", ""),
            template("target_arn", ""),
            template("subject", SUBJECT),
            template("message", r#"{{ template "sns.default.message" . }}"#),
            nested("attributes"),
        ],
    },
    Spec {
        name: "jira",
        send_resolved: true,
        needs: &[&["api_url"], &["project"], &["issue_type"]],
        keys: &[
            key("api_url", Form::Url(""), "jira_api_url"),
            text("api_type"),
            template("project", ""),
            nested("summary"),
            nested("description"),
            nested("labels"),
            template("priority", ""),
            template("issue_type", ""),
            text("reopen_transition"),
            text("resolve_transition"),
            text("wont_fix_resolution"),
            key("reopen_duration", Form::Duration, ""),
            nested("fields"),
            nested("custom_fields"),
        ],
    },
    Spec {
        name: "incidentio",
        send_resolved: true,
        needs: &[&["url"]],
        keys: &[
            key("url", Form::SecretUrl, ""),
            secret("alert_source_token", ""),
            key("max_alerts", Form::Number, ""),
            key("timeout", Form::Duration, ""),
            nested("metadata"),
        ],
    },
    // From here on, ours.
    Spec {
        name: "alertmanager",
        send_resolved: true,
        needs: &[&["url"]],
        keys: &[key("url", Form::SecretUrl, "")],
    },
    Spec {
        name: "wecom_robot",
        send_resolved: true,
        needs: &[&["webhook_url"]],
        keys: &[key("webhook_url", Form::SecretUrl, ""), template("message", LIST)],
    },
    Spec {
        name: "dingtalk",
        send_resolved: true,
        needs: &[&["webhook_url"]],
        keys: &[
            key("webhook_url", Form::SecretUrl, ""),
            secret("secret", ""),
            template("title", SUBJECT),
            template("message", LIST),
            nested("at_mobiles"),
            flag("at_all", false),
        ],
    },
    Spec {
        name: "feishu",
        send_resolved: true,
        needs: &[&["webhook_url"]],
        keys: &[
            key("webhook_url", Form::SecretUrl, ""),
            secret("secret", ""),
            template("title", SUBJECT),
            template("message", r#"{{ template "__text_alert_list" .Alerts }}"#),
        ],
    },
    Spec {
        name: "twilio",
        send_resolved: false,
        needs: &[
            &["account_sid"],
            &["auth_token"],
            &["to"],
            &["from", "messaging_service_sid"],
        ],
        keys: &[
            text("account_sid"),
            secret("auth_token", ""),
            key("api_url", Form::Url("https://api.twilio.com/"), ""),
            text("to"),
            text("from"),
            text("messaging_service_sid"),
            template("message", SUBJECT),
            key("on_doubt", Form::Text("drop"), ""),
        ],
    },
    Spec {
        name: "aliyun_sms",
        send_resolved: false,
        needs: &[
            &["access_key_id"],
            &["access_key_secret"],
            &["to"],
            &["sign_name"],
            &["template_code"],
        ],
        keys: &[
            text("access_key_id"),
            secret("access_key_secret", ""),
            key("api_url", Form::Url("https://dysmsapi.aliyuncs.com/"), ""),
            text("to"),
            text("sign_name"),
            text("template_code"),
            nested("template_parameters"),
            key("on_doubt", Form::Text("drop"), ""),
        ],
    },
];

/// Whether the value of a key is a secret somewhere in a configuration.
pub(crate) fn is_secret(name: &str) -> bool {
    const OTHERS: &[&str] = &[
        "bearer_token",
        "client_certificate_key",
        "client_secret",
        "credentials",
        "key",
        "password",
        "proxy_connect_header",
        "proxy_url",
        "secret_key",
        "secrets",
        "token_url",
    ];
    let mut keys = SPECS.iter().flat_map(|spec| spec.keys);
    OTHERS.contains(&name)
        || keys.any(|key| {
            matches!(key.form, Form::Secret | Form::SecretUrl) && (key.name == name || key.global == name)
        })
}

/// Kinds that can be read but not sent to.
pub(crate) const ONLY_READ: &[&str] = &["sns", "jira", "incidentio"];

/// Keys of `global` that belong to no receiver's key, and secrets among them.
pub(crate) const OTHER_GLOBALS: &[&str] = &["resolve_timeout", "http_config"];
