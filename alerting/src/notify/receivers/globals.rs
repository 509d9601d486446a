//! The section `global`, with the defaults of integrations.

use std::cell::Cell;
use std::sync::Arc;

use quorate_http_config::{HttpConfig, TlsConfig};
use quorate_promql::parse::parse_duration;
use quorate_yaml::{Diagnostic, Diagnostics, Node, Value};

use super::keys::{Keys, Report, Secret};
use crate::notify::render::Text;

/// The limit for the estimated memory of all integrations together. It is needed because each integration copies the
/// values that it uses from `global`. With `BYTES_PER_INTEGRATION`, it allows 10,000 integrations if `global` has 8
/// KiB.
const MAX_INTEGRATIONS_BYTES: usize = 256 << 20;
const BYTES_PER_INTEGRATION: usize = 16 << 10;

/// The section `global`. The fields have the names of their keys.
pub(in crate::notify) struct Globals {
    pub(in crate::notify) resolve_timeout_ms: i64,
    /// The parsed `http_config` or its first error, for [`Keys::inherit`].
    pub(super) http_config: Result<Arc<HttpConfig>, Diagnostic>,
    /// The parsed `smtp_tls_config` or its first error, for [`Keys::inherit`].
    pub(super) smtp_tls_config: Result<TlsConfig, Diagnostic>,
    pub(super) smtp_from: Option<Text>,
    pub(super) smtp_hello: Option<String>,
    pub(super) smtp_smarthost: Option<String>,
    pub(super) smtp_auth_username: Option<String>,
    pub(super) smtp_auth_password: Option<Secret>,
    pub(super) smtp_auth_secret: Option<Secret>,
    pub(super) smtp_auth_identity: Option<String>,
    pub(super) smtp_require_tls: Option<bool>,
    pub(super) smtp_force_implicit_tls: Option<bool>,
    pub(super) slack_api_url: Option<Secret>,
    pub(super) slack_app_token: Option<Secret>,
    pub(super) slack_app_url: String,
    pub(super) pagerduty_url: Option<String>,
    pub(super) opsgenie_api_url: String,
    pub(super) opsgenie_api_key: Option<Secret>,
    pub(super) wechat_api_url: String,
    pub(super) wechat_api_secret: Option<Secret>,
    pub(super) wechat_api_corp_id: Option<Text>,
    pub(super) victorops_api_url: String,
    pub(super) victorops_api_key: Option<Secret>,
    pub(super) telegram_api_url: String,
    pub(super) telegram_bot_token: Option<Secret>,
    pub(super) webex_api_url: String,
    pub(super) rocketchat_api_url: String,
    pub(super) rocketchat_token: Option<Secret>,
    pub(super) rocketchat_token_id: Option<Secret>,
    pub(super) mattermost_webhook_url: Option<Secret>,
    pub(super) jira_api_url: Option<String>,
    max_integrations: usize,
    integrations: Cell<usize>,
}

impl Globals {
    /// Reads the section. If the section is absent, `node` is null.
    pub(in crate::notify) fn read(node: &Node, report: &Report) -> Globals {
        let mut keys = Keys::of(node, "global", report);
        let url =
            |keys: &mut Keys<'_>, name, default: &str| keys.url(name).unwrap_or_else(|| default.to_owned());
        let globals = Globals {
            resolve_timeout_ms: keys
                .fields
                .read("resolve_timeout", parse_duration)
                .unwrap_or(300_000),
            http_config: sound(keys.fields.take("http_config"), report, HttpConfig::read).map(Arc::new),
            smtp_tls_config: sound(keys.fields.take("smtp_tls_config"), report, TlsConfig::read),
            smtp_from: keys.optional_template("smtp_from"),
            smtp_hello: keys.string("smtp_hello"),
            smtp_smarthost: keys.string("smtp_smarthost"),
            smtp_auth_username: keys.string("smtp_auth_username"),
            smtp_auth_password: keys.secret("smtp_auth_password"),
            smtp_auth_secret: keys.secret("smtp_auth_secret"),
            smtp_auth_identity: keys.string("smtp_auth_identity"),
            smtp_require_tls: keys.flag("smtp_require_tls"),
            smtp_force_implicit_tls: keys.flag("smtp_force_implicit_tls"),
            slack_api_url: keys.secret_url("slack_api_url"),
            slack_app_token: keys.secret("slack_app_token"),
            slack_app_url: url(
                &mut keys,
                "slack_app_url",
                "https://slack.com/api/chat.postMessage",
            ),
            pagerduty_url: keys.url("pagerduty_url"),
            opsgenie_api_url: url(&mut keys, "opsgenie_api_url", "https://api.opsgenie.com/"),
            opsgenie_api_key: keys.templated_secret("opsgenie_api_key"),
            wechat_api_url: url(
                &mut keys,
                "wechat_api_url",
                "https://qyapi.weixin.qq.com/cgi-bin/",
            ),
            wechat_api_secret: keys.templated_secret("wechat_api_secret"),
            wechat_api_corp_id: keys.optional_template("wechat_api_corp_id"),
            victorops_api_url: url(
                &mut keys,
                "victorops_api_url",
                "https://alert.victorops.com/integrations/generic/20131114/alert/",
            ),
            victorops_api_key: keys.secret("victorops_api_key"),
            telegram_api_url: url(&mut keys, "telegram_api_url", "https://api.telegram.org"),
            telegram_bot_token: keys.secret("telegram_bot_token"),
            webex_api_url: url(&mut keys, "webex_api_url", "https://webexapis.com/v1/messages"),
            rocketchat_api_url: url(&mut keys, "rocketchat_api_url", "https://open.rocket.chat/"),
            rocketchat_token: keys.secret("rocketchat_token"),
            rocketchat_token_id: keys.secret("rocketchat_token_id"),
            mattermost_webhook_url: keys.secret_url("mattermost_webhook_url"),
            jira_api_url: keys.url("jira_api_url"),
            max_integrations: MAX_INTEGRATIONS_BYTES / (BYTES_PER_INTEGRATION + text_bytes(node)),
            integrations: Cell::new(0),
        };
        if let (Some(url), Some(_)) = (&globals.slack_api_url, &globals.slack_app_token)
            && url
                .inline()
                .is_none_or(|url| url != globals.slack_app_url && url != "<secret>")
        {
            keys.error("beside slack_app_token, slack_api_url has to be absent or equal to slack_app_url");
        }
        keys.finish();
        globals
    }

    /// Counts an integration against the memory limit, and returns whether it may be read.
    pub(super) fn admits(&self, integration: &Node, diagnostics: &Diagnostics) -> bool {
        let before = self.integrations.get();
        let max = self.max_integrations;
        self.integrations.set(before + 1);
        if before == max {
            diagnostics.at(
                integration,
                format!("with a `global` of this size, a configuration has at most {max} integrations"),
            );
        }
        before < max
    }
}

fn text_bytes(node: &Node) -> usize {
    match &node.value {
        Value::Null => 0,
        Value::Scalar(text) => text.len(),
        Value::Sequence(items) => items
            .iter()
            .map(|item| size_of::<String>() + text_bytes(item))
            .sum(),
        Value::Mapping(entries) => entries
            .iter()
            .map(|(key, value)| key.name.len() + text_bytes(value))
            .sum(),
    }
}

/// Reads a section, or returns its default if it is absent. Fails with the section's first error, and adds all of its
/// errors to `all`.
fn sound<T: Default>(
    node: Option<&Node>,
    all: &Report,
    read: fn(&Node, &Diagnostics) -> T,
) -> Result<T, Diagnostic> {
    let own = Report::default();
    let section = node.map(|node| read(node, &own.diagnostics)).unwrap_or_default();
    all.add(own).map_or(Ok(section), Err)
}

impl Keys<'_> {
    /// Returns the integration's own `http_config`, or that of `global` if it has none.
    pub(super) fn http_config(&mut self, globals: &Globals) -> Arc<HttpConfig> {
        match self.own_http_config() {
            Some(own) => Arc::new(own),
            None => self.inherit("http_config", &globals.http_config),
        }
    }
}
