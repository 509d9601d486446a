//! The receivers of an AlertmanagerConfig. Most fields have Alertmanager's names, in camel case.

use serde_json::Value;

use crate::spec::{Fields, Keys, References, put, snake_case};

/// The fields that name a Secret, as (kind of integration, field, Alertmanager's key for the Secret's value).
const SECRETS: [(&str, &str, &str); 17] = [
    ("discord", "apiURL", "webhook_url"),
    ("email", "authPassword", "auth_password"),
    ("email", "authSecret", "auth_secret"),
    ("msteams", "webhookUrl", "webhook_url"),
    ("msteamsv2", "webhookURL", "webhook_url"),
    ("opsgenie", "apiKey", "api_key"),
    ("pagerduty", "routingKey", "routing_key"),
    ("pagerduty", "serviceKey", "service_key"),
    ("pushover", "token", "token"),
    ("pushover", "userKey", "user_key"),
    ("rocketchat", "token", "token"),
    ("rocketchat", "tokenID", "token_id"),
    ("slack", "apiURL", "api_url"),
    ("telegram", "botToken", "bot_token"),
    ("victorops", "apiKey", "api_key"),
    ("webhook", "urlSecret", "url"),
    ("wechat", "apiSecret", "api_secret"),
];
/// The fields that are lists of `key` and `value` pairs here, but mappings in Alertmanager.
const PAIRS: [&str; 3] = ["details", "headers", "customFields"];
/// The fields that are only renamed, each with its key in Alertmanager. Their values stay as they are.
const RENAMED: [(&str, &str); 3] = [
    ("attributes", "attributes"),
    ("pagerDutyImageConfigs", "images"),
    ("useAWSHTTPClient", "use_aws_http_client"),
];

pub(super) fn read(name: String, mut fields: Fields<'_>, references: &mut References<'_>) -> Value {
    let mut receiver = Keys::from_iter([("name".to_owned(), name.into())]);
    for field in fields.keys() {
        if let Some(kind) = field.strip_suffix("Configs") {
            let all = fields.sections(&field).into_iter();
            let all = all.map(|one| integration(kind, one, references));
            receiver.insert(snake_case(&field), all.collect());
        }
    }
    fields.finish();
    receiver.into()
}

fn integration(kind: &str, mut fields: Fields<'_>, references: &mut References<'_>) -> Value {
    let mut keys = Keys::new();
    fields.rename(&RENAMED, &mut keys);
    if let Some(mut client) = fields.section("httpConfig") {
        let mut http = Keys::new();
        references.http(&mut client, &mut http);
        client.rename(&[("proxyURL", "proxy_url")], &mut http);
        client.finish();
        keys.insert("http_config".into(), http.into());
    }
    for field in PAIRS {
        let pairs = fields.sections(field).into_iter().map(|mut pair| {
            let key = pair.text("key");
            let value = pair.text("value");
            pair.finish();
            (key.unwrap_or_default(), value.unwrap_or_default().into())
        });
        let pairs = Some(Keys::from_iter(pairs)).filter(|pairs| !pairs.is_empty());
        put(&mut keys, &snake_case(field), pairs);
    }
    match kind {
        "email" => email(&mut fields, &mut keys, references),
        "pagerduty" => put(&mut keys, "links", pagerduty_links(&mut fields)),
        "sns" => {
            let signature = fields.section("sigv4").map(|fields| sigv4(fields, references));
            put(&mut keys, "sigv4", signature);
        }
        _ => {}
    }
    let mut secrets = Keys::new();
    for (_, field, key) in SECRETS.into_iter().filter(|(of, ..)| *of == kind) {
        let value = references.secret(&mut fields, field);
        // URLs are trimmed, because a Secret that was made with `echo` ends in a line feed.
        let value = value.map(|value| {
            if key.ends_with("url") {
                value.trim().to_owned()
            } else {
                value
            }
        });
        put(&mut secrets, key, value);
    }
    fields.finish_into(&mut keys);
    // `urlSecret` overrides `url`.
    keys.extend(secrets);
    keys.into()
}

fn email(fields: &mut Fields<'_>, keys: &mut Keys, references: &mut References<'_>) {
    references.connection(fields, keys);
    // An empty `html` is kept, because it turns the default template off.
    put(keys, "html", fields.take_exactly("html"));
    if let Some(mut threading) = fields.section("threading") {
        let mut own = Keys::from_iter([("enabled".to_owned(), true.into())]);
        let by_date = threading.text("threadByDate");
        put(
            &mut own,
            "thread_by_date",
            by_date.map(|word| word.to_lowercase()),
        );
        threading.finish();
        keys.insert("threading".into(), own.into());
    }
}

fn pagerduty_links(fields: &mut Fields<'_>) -> Option<Vec<Keys>> {
    let links = fields
        .sections("pagerDutyLinkConfigs")
        .into_iter()
        .map(|mut link| {
            let mut keys = Keys::new();
            link.rename(&[("href", "href"), ("alt", "text")], &mut keys);
            link.finish();
            keys
        });
    Some(Vec::from_iter(links)).filter(|links| !links.is_empty())
}

fn sigv4(mut fields: Fields<'_>, references: &mut References<'_>) -> Keys {
    let mut keys = Keys::new();
    for field in ["accessKey", "secretKey"] {
        put(
            &mut keys,
            &snake_case(field),
            references.secret(&mut fields, field),
        );
    }
    fields.rename(&[("useFIPSSTSEndpoint", "use_fips_sts_endpoint")], &mut keys);
    fields.finish_into(&mut keys);
    keys
}
