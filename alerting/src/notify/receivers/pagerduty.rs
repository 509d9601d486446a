//! PagerDuty's Events API: version 2 with `routing_key`, version 1 with `service_key`.

use std::sync::Arc;
use std::time::Duration;

use quorate_http_config::HttpConfig;
use serde_json::{Value as Json, json};

use super::json::{JsonTemplate, with_optional};
use super::keys::Secret;
use super::{Globals, Keys, Receiver, Sending, Verdict};
use crate::notify::render::{Limit, Renderer, Text};

const URL_V2: &str = "https://events.pagerduty.com/v2/enqueue";
const URL_V1: &str = "https://events.pagerduty.com/generic/2010-04-15/create_event.json";
const MAX_EVENT_BYTES: usize = 512_000;
const SUMMARY: Limit = Limit::Chars(1_024);
/// The default details of every event. A detail with the same name in the configuration overrides the default.
const DETAILS: [(&str, &str); 4] = [
    ("firing", "{{ toJson .Alerts.Firing }}"),
    ("resolved", "{{ toJson .Alerts.Resolved }}"),
    ("num_firing", "{{ len .Alerts.Firing }}"),
    ("num_resolved", "{{ len .Alerts.Resolved }}"),
];

pub(super) struct PagerDuty {
    http: Arc<HttpConfig>,
    url: String,
    key: Secret,
    client: Text,
    client_url: Text,
    description: Text,
    details: JsonTemplate,
    /// The keys of version 2 of the API. `None` if `service_key` selects version 1.
    v2: Option<KeysOfV2>,
    timeout: Option<Duration>,
}

struct KeysOfV2 {
    severity: Text,
    source: Text,
    class: Text,
    component: Text,
    group: Text,
    /// The images, each with its `src`, `alt` and `href`.
    images: Vec<[Text; 3]>,
    /// The links, each with its `href` and `text`.
    links: Vec<[Text; 2]>,
}

impl Receiver for PagerDuty {
    const KIND: &'static str = "pagerduty";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &["routing_key", "service_key"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let client = keys.template("client", r#"{{ template "pagerduty.default.client" . }}"#);
        let url = keys
            .url("url")
            .or(globals.pagerduty_url.clone())
            .filter(|url| url != URL_V2);
        let (key, v2, usual_url) = match keys.templated_secret("service_key") {
            Some(key) => {
                let of_v2 = [
                    "routing_key",
                    "routing_key_file",
                    "severity",
                    "source",
                    "class",
                    "component",
                    "group",
                    "images",
                    "links",
                ];
                for name in of_v2 {
                    keys.unused(name, "service_key selects version 1 of the API, which lacks it");
                }
                (key, None, URL_V1)
            }
            None => {
                let key = keys.templated_secret("routing_key");
                let key = keys.require(key, "routing_key or service_key", "");
                (key, Some(KeysOfV2::read(keys, &client)), URL_V2)
            }
        };
        PagerDuty {
            http: keys.http_config(globals),
            url: url.unwrap_or_else(|| usual_url.to_owned()),
            client_url: keys.template("client_url", r#"{{ template "pagerduty.default.clientURL" . }}"#),
            description: keys.template(
                "description",
                r#"{{ template "pagerduty.default.description" . }}"#,
            ),
            details: read_details(keys),
            timeout: keys.duration("timeout"),
            key,
            client,
            v2,
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let key = sending.templated_secret(&self.key).await?;
        let mut event = self.event(sending, &key);
        let room = MAX_EVENT_BYTES.saturating_sub(event.to_string().len() + r#","custom_details":"#.len());
        let details = self.details(&mut sending.render, room);
        match self.v2 {
            Some(_) => event["payload"]["custom_details"] = details,
            None => event["details"] = details,
        }
        let response = sending
            .request(&self.http, sending.post(&self.url, &event))
            .await?;
        // Version 1 of the API responds with 403 when it gets too many events, so this status is retried.
        if self.v2.is_none() && response.status == 403 {
            return Err(response.later(sending.now_ms));
        }
        response.accepted(sending.now_ms).map(drop)
    }

    fn timeout(&self) -> Option<Duration> {
        self.timeout
    }
}

fn read_details(keys: &mut Keys<'_>) -> JsonTemplate {
    let mut details = match keys.json("details") {
        Some(JsonTemplate::Map(own)) => own,
        None => Vec::new(),
        Some(_) => {
            keys.reject("`details` takes a mapping");
            Vec::new()
        }
    };
    for (name, source) in DETAILS {
        if details.iter().all(|(own, _)| own.literal() != Some(name)) {
            let text = JsonTemplate::Text(Text::built_in("details", source));
            details.push((Text::built_in("details", name), text));
        }
    }
    JsonTemplate::Map(details)
}

impl PagerDuty {
    fn event(&self, sending: &mut Sending<'_>, key: &str) -> Json {
        let action = sending.by_status("trigger", "resolve");
        let group = sending.group_hash();
        let has_client = self.v2.is_some() || sending.is_firing();
        let render = &mut sending.render;
        let summary = render.cut(&self.description, SUMMARY);
        let client = has_client.then(
            || json!({"client": render.value(&self.client), "client_url": render.value(&self.client_url)}),
        );
        let event = match &self.v2 {
            Some(v2) => with_optional(
                json!({"routing_key": key, "dedup_key": group, "event_action": action}),
                v2.render(render, &summary),
            ),
            None => with_optional(
                json!({"service_key": key, "incident_key": group, "event_type": action, "event_action": "", "payload": null}),
                json!({"description": summary}),
            ),
        };
        with_optional(event, client.unwrap_or_default())
    }

    /// Renders the details, with as many alerts as fit into `room` bytes. If the details can't be made to fit, returns
    /// a note that they are left out.
    fn details(&self, render: &mut Renderer<'_>, room: usize) -> Json {
        let fitting = [1, 2, 4, 16].into_iter().find_map(|share| {
            render.tentatively(|render| {
                let details = self.details.render(render, Limit::Bytes(room * 49 / 50 / share));
                (details.to_string().len() <= room).then_some(details)
            })
        });
        fitting.unwrap_or_else(|| {
            let note = format!("`details` are left out, since an event may have {MAX_EVENT_BYTES} bytes");
            render.warn(note.clone());
            json!({"error": note})
        })
    }
}

impl KeysOfV2 {
    fn read(keys: &mut Keys<'_>, client: &Text) -> KeysOfV2 {
        let mut given = |name| keys.optional_template(name).filter(|text| !text.is_empty());
        KeysOfV2 {
            severity: given("severity")
                .unwrap_or_else(|| Text::built_in("severity", "error"))
                .with_default("error"),
            source: given("source")
                .unwrap_or_else(|| client.clone())
                .with_default(r#"{{ template "pagerduty.default.client" . }}"#),
            class: keys.template("class", ""),
            component: keys.template("component", ""),
            group: keys.template("group", ""),
            images: keys.list("images", |keys| {
                ["src", "alt", "href"].map(|name| keys.template(name, ""))
            }),
            links: keys.list("links", |keys| {
                ["href", "text"].map(|name| keys.template(name, ""))
            }),
        }
    }

    fn render(&self, render: &mut Renderer<'_>, summary: &str) -> Json {
        // Images without a source and links without a target are left out, because PagerDuty refuses them.
        let images = self.images.iter().filter_map(|image| {
            let [src, alt, href] = image.each_ref().map(|text| render.value(text));
            (!src.is_empty()).then(|| json!({"src": src, "alt": alt, "href": href}))
        });
        let images: Json = images.collect();
        let links = self.links.iter().filter_map(|link| {
            let [href, text] = link.each_ref().map(|text| render.value(text));
            (!href.is_empty()).then(|| json!({"href": href, "text": text}))
        });
        let links: Json = links.collect();
        let payload = with_optional(
            json!({"summary": summary, "source": render.value(&self.source), "severity": render.value(&self.severity)}),
            json!({
                "class": render.value(&self.class),
                "component": render.value(&self.component),
                "group": render.value(&self.group),
            }),
        );
        json!({"payload": payload, "images": images, "links": links})
    }
}
