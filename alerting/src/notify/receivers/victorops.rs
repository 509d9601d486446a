//! The REST endpoint of VictorOps, now Splunk On-Call.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_http_config::HttpConfig;
use serde_json::json;

use super::keys::Secret;
use super::sending::is_dot_segment;
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::exchange::join_url;
use crate::notify::render::{Limit, Text};
use crate::text::escape_path;

const STATE_MESSAGE: Limit = Limit::Chars(20_480);
const RESERVED_FIELDS: [&str; 7] = [
    "routing_key",
    "message_type",
    "state_message",
    "entity_display_name",
    "monitoring_tool",
    "entity_id",
    "entity_state",
];

pub(super) struct VictorOps {
    http: Arc<HttpConfig>,
    api_url: String,
    api_key: Secret,
    routing_key: Text,
    message_type: Text,
    state_message: Text,
    entity_display_name: Text,
    monitoring_tool: Text,
    custom_fields: BTreeMap<String, Text>,
}

impl Receiver for VictorOps {
    const KIND: &'static str = "victorops";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["api_key"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let api_key = keys.secret("api_key").or(globals.victorops_api_key.clone());
        let custom_fields = keys.template_map("custom_fields");
        for name in RESERVED_FIELDS
            .iter()
            .filter(|name| custom_fields.contains_key(**name))
        {
            keys.reject(format!(
                "`{name}` is a field of every message and can't be in custom_fields"
            ));
        }
        VictorOps {
            http: keys.http_config(globals),
            api_url: keys
                .url("api_url")
                .unwrap_or_else(|| globals.victorops_api_url.clone()),
            api_key: keys.require(api_key, "api_key", "victorops_api_key"),
            routing_key: keys.required_template("routing_key"),
            message_type: keys.template("message_type", "CRITICAL"),
            state_message: keys.template(
                "state_message",
                r#"{{ template "victorops.default.state_message" . }}"#,
            ),
            entity_display_name: keys.template(
                "entity_display_name",
                r#"{{ template "victorops.default.entity_display_name" . }}"#,
            ),
            monitoring_tool: keys.template(
                "monitoring_tool",
                r#"{{ template "victorops.default.monitoring_tool" . }}"#,
            ),
            custom_fields,
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let api_key = escape_path(&sending.secret(&self.api_key).await?);
        // The routing keys `.` and `..` are left out, because they would change the URL's path. VictorOps then uses its
        // default route, which is better than not paging anybody.
        let mut routing_key = escape_path(&sending.render.value(&self.routing_key));
        if is_dot_segment(&routing_key) {
            sending.render.warn(format!(
                "`routing_key` is left out, since {routing_key:?} would name another path"
            ));
            routing_key.clear();
        }
        let url = join_url(&self.api_url, &format!("{api_key}/{routing_key}"));
        let own_type = sending.render.value(&self.message_type);
        let firing_type = if matches!(own_type.as_str(), "INFO" | "WARNING") {
            &own_type
        } else {
            "CRITICAL"
        };
        let mut body = json!({
            "message_type": sending.by_status(firing_type, "RECOVERY"),
            "entity_id": sending.group_hash(),
            "entity_display_name": sending.render.text(&self.entity_display_name),
            "state_message": sending.render.cut(&self.state_message, STATE_MESSAGE),
            "monitoring_tool": sending.render.value(&self.monitoring_tool),
        });
        for (name, text) in &self.custom_fields {
            body[name] = sending.render.text(text).into();
        }
        sending
            .deliver(&self.http, sending.post(url, &body))
            .await
            .map(drop)
    }
}
