//! An incoming webhook of Mattermost.

use std::sync::Arc;

use quorate_http_config::HttpConfig;
use serde_json::{Value as Json, json};

use super::json::{with_optional, without_empty};
use super::keys::Secret;
use super::slack::Field;
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::render::{Limit, Renderer, Text};

const POST: Limit = Limit::Chars(16_383);
/// The limit for each text of an attachment. Mattermost stores attachments among the properties of a post, which are
/// limited to 760,000 characters in total.
const ATTACHMENT_TEXT: Limit = Limit::Chars(100_000);
/// The keys of an attachment that hold a name, a colour or an address.
const VALUES: [&str; 8] = [
    "color",
    "author_name",
    "author_link",
    "author_icon",
    "title_link",
    "thumb_url",
    "footer_icon",
    "image_url",
];
/// The keys of an attachment that hold a text for people.
const TEXTS: [&str; 5] = ["fallback", "pretext", "text", "title", "footer"];

pub(super) struct Mattermost {
    http: Arc<HttpConfig>,
    webhook_url: Secret,
    channel: Text,
    username: Text,
    icon_url: Text,
    icon_emoji: Text,
    kind: Text,
    /// The text above the attachments. Without the key `attachments`, it goes into the single attachment instead.
    text: Text,
    attachments: Vec<Attachment>,
    card: Text,
    priority: Option<Priority>,
}

struct Attachment {
    values: [Text; VALUES.len()],
    texts: [Text; TEXTS.len()],
    fields: Vec<Field>,
}

struct Priority {
    level: Text,
    requested_ack: bool,
    persistent_notifications: bool,
}

impl Receiver for Mattermost {
    const KIND: &'static str = "mattermost";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["webhook_url"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let url = keys
            .secret_url("webhook_url")
            .or(globals.mattermost_webhook_url.clone());
        let mut attachments = keys.list("attachments", |keys| Attachment::read(keys, |_| ""));
        let text = if attachments.is_empty() {
            attachments.push(Attachment::read(keys, default_of));
            Text::default()
        } else {
            let text = keys.template("text", default_of("text"));
            for name in VALUES.iter().chain(&TEXTS).chain(&["fields"]) {
                keys.unused(name, "beside `attachments` it belongs into one of them");
            }
            text
        };
        Mattermost {
            http: keys.http_config(globals),
            webhook_url: keys.require(url, "webhook_url", "mattermost_webhook_url"),
            channel: keys.template("channel", ""),
            username: keys.template("username", r#"{{ template "mattermost.default.username" . }}"#),
            icon_url: keys.template("icon_url", ""),
            icon_emoji: keys.template("icon_emoji", ""),
            kind: keys.template("type", ""),
            card: keys
                .section("props", |keys| keys.template("card", ""))
                .unwrap_or_default(),
            priority: keys
                .section("priority", Priority::read)
                .filter(|priority| !priority.level.is_empty()),
            text,
            attachments,
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let url = sending.secret_url(&self.webhook_url).await?;
        let render = &mut sending.render;
        let body = without_empty(json!({
            "text": render.cut(&self.text, POST),
            "channel": render.value(&self.channel),
            "username": render.value(&self.username),
            "icon_url": render.value(&self.icon_url),
            "icon_emoji": render.value(&self.icon_emoji),
            "type": render.value(&self.kind),
            "attachments": self.attachments.iter().map(|attachment| attachment.render(render)).collect::<Json>(),
            "props": without_empty(json!({"card": render.fit(&self.card, ATTACHMENT_TEXT)})),
            "priority": self.priority.as_ref().map(|priority| priority.render(render)),
        }));
        sending
            .deliver(&self.http, sending.post(url, &body))
            .await
            .map(drop)
    }
}

/// Returns the default template of an integration's top-level key. The keys in `attachments` have no defaults.
fn default_of(key: &str) -> &'static str {
    match key {
        "color" => r#"{{ template "mattermost.default.color" . }}"#,
        "text" => r#"{{ template "mattermost.default.text" . }}"#,
        "title" => r#"{{ template "mattermost.default.title" . }}"#,
        "title_link" => r#"{{ template "mattermost.default.titlelink" . }}"#,
        "fallback" => r#"{{ template "mattermost.default.fallback" . }}"#,
        _ => "",
    }
}

impl Attachment {
    fn read(keys: &mut Keys<'_>, default_of: fn(&str) -> &'static str) -> Attachment {
        Attachment {
            values: VALUES.map(|name| keys.template(name, default_of(name))),
            texts: TEXTS.map(|name| keys.template(name, default_of(name))),
            fields: keys.list("fields", |keys| Field::read_complete(keys, None)),
        }
    }

    fn render(&self, render: &mut Renderer<'_>) -> Json {
        let mut attachment = json!({"fields": Field::render_all(&self.fields, render)});
        for value in &self.values {
            attachment[value.key()] = render.value(value).into();
        }
        for text in &self.texts {
            attachment[text.key()] = render.fit(text, ATTACHMENT_TEXT).into();
        }
        without_empty(attachment)
    }
}

impl Priority {
    fn read(keys: &mut Keys<'_>) -> Priority {
        let priority = Priority {
            level: keys.template("priority", ""),
            requested_ack: keys.flag("requested_ack").unwrap_or_default(),
            persistent_notifications: keys.flag("persistent_notifications").unwrap_or_default(),
        };
        if priority.level.is_empty() && (priority.requested_ack || priority.persistent_notifications) {
            keys.warn("`requested_ack` and `persistent_notifications` have no effect without `priority`");
        }
        priority
    }

    /// Renders the priority. An unknown level becomes `standard`, and options that the level doesn't support are left
    /// out. Mattermost would refuse the post in both cases.
    fn render(&self, render: &mut Renderer<'_>) -> Json {
        let mut level = render.value(&self.level).to_lowercase();
        if !matches!(level.as_str(), "urgent" | "important" | "standard") {
            render.warn(format!(
                "`priority` is standard, since Mattermost knows no {level:?}"
            ));
            "standard".clone_into(&mut level);
        }
        with_optional(
            json!({"priority": level}),
            json!({
                "requested_ack": self.requested_ack && level != "standard",
                "persistent_notifications": self.persistent_notifications && level == "urgent",
            }),
        )
    }
}
