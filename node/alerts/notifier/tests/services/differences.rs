//! How requests may differ from those of Alertmanager 0.25. docs/reference/receivers.md has the same list.

use serde_json::{Value as Json, json};

/// What Alertmanager and Quorate have sent for one notification.
#[derive(Clone, PartialEq)]
pub(crate) struct Pair {
    pub(crate) ours: Json,
    pub(crate) theirs: Json,
}

pub(crate) struct Difference {
    /// The mocks to which the difference applies, given as prefixes of their `way`, the name that identifies a mock.
    pub(crate) ways: &'static [&'static str],
    pub(crate) what: &'static str,
    /// Removes this difference, and no other, from a pair.
    pub(crate) remove: fn(&mut Pair),
}

pub(crate) const DIFFERENCES: &[Difference] = &[
    Difference {
        ways: &["webhook"],
        what: "0.34 has `notification_reason` and `routeLabels` in a webhook",
        remove: |pair| {
            let reason = if pair.theirs["body"]["status"] == "firing" {
                "first notification"
            } else {
                "all alerts resolved"
            };
            pair.theirs["body"]["notification_reason"] = reason.into();
            pair.theirs["body"]["routeLabels"] = json!({});
        },
    },
    Difference {
        ways: &["pagerduty", "events.pagerduty.com"],
        what: "0.34 has numbers and lists in PagerDuty's details, 0.25 has texts",
        remove: |pair| {
            for details in ["/body/details", "/body/payload/custom_details"] {
                for key in ["firing", "resolved", "num_firing", "num_resolved"] {
                    if let Some(value) = pair.ours.pointer_mut(&format!("{details}/{key}")) {
                        *value = as_text(value).into();
                    }
                }
            }
        },
    },
    Difference {
        ways: &["discord"],
        what: "0.34 cuts Discord's message at 4,096 characters",
        remove: |pair| {
            change(&mut pair.theirs, "/body/embeds/0/description", |text| {
                cut(text, 4_096)
            });
        },
    },
    Difference {
        ways: &["telegram"],
        what: "0.34 doesn't cut Telegram's HTML inside its markup; Quorate sends fewer alerts",
        remove: |pair| {
            if pair.theirs["body"]["parse_mode"] == "HTML" {
                pair.shortened("/body/text", |text| text.chars().count(), 4_096);
            }
        },
    },
    Difference {
        ways: &["sns"],
        what: "the AWS library of 0.25 names a charset, and sends an empty list of attributes",
        remove: |pair| {
            change(&mut pair.theirs, "/content_type", |kind| {
                kind.replace("; charset=utf-8", "")
            });
            pair.theirs["body"]
                .as_object_mut()
                .unwrap()
                .remove("MessageAttributes");
        },
    },
    Difference {
        ways: &["sns"],
        what: "an SMS is cut before a character, not inside it",
        remove: |pair| {
            change(&mut pair.theirs, "/body/Message", |text| {
                text.trim_end_matches(char::REPLACEMENT_CHARACTER).to_owned()
            });
        },
    },
    Difference {
        ways: &["email", "sns"],
        what: "a subject has a space for a line break, and for SNS at most 99 characters",
        remove: |pair| {
            change(&mut pair.theirs, "/headers/Subject", |text| {
                text.replace('\n', " ")
            });
            change(&mut pair.theirs, "/body/Subject", |text| {
                cut(text, 99).replace(['\n', '\t'], " ")
            });
        },
    },
    Difference {
        ways: &["email"],
        what: "the built-in mail looks different, and has a plain part",
        remove: |pair| {
            if pair.ours["way"] == "email" {
                pair.theirs["parts"] = pair.ours["parts"].clone();
            }
        },
    },
    Difference {
        ways: &["api.pushover.net"],
        what: "Pushover gets its parameters in the body, not in the address",
        remove: |pair| {
            pair.theirs["body"] = std::mem::replace(&mut pair.theirs["query"], json!({}));
            pair.theirs["content_type"] = "application/x-www-form-urlencoded".into();
            // Quorate sends this key, as Alertmanager 0.34 does. Version 0.25 doesn't, so the key is added to its
            // request.
            pair.theirs["body"]["device"] = "".into();
        },
    },
    Difference {
        ways: &["opsgenie", "wechat", "api.pushover.net"],
        what: "a text past the limit of OpsGenie, WeChat or Pushover's HTML has fewer alerts",
        remove: |pair| {
            pair.shortened("/body/description", |text| text.chars().count(), 15_000);
            pair.shortened("/body/text/content", str::len, 2_048);
            pair.shortened("/body/markdown/content", str::len, 2_048);
            if pair.theirs["body"]["html"] == "1" {
                pair.shortened("/body/message", |text| text.chars().count(), 1_024);
            }
        },
    },
];

impl Pair {
    /// Treats the two texts at the JSON pointer `pointer` as equal if both were truncated. That is, Alertmanager's text
    /// has reached `limit`, and ours is within `limit` and is marked as shortened.
    fn shortened(&mut self, pointer: &str, size: fn(&str) -> usize, limit: usize) {
        let Some(ours) = self.ours.pointer(pointer).and_then(Json::as_str) else {
            return;
        };
        let is_marked = ["…", "more alert", "more alerts"]
            .iter()
            .any(|end| ours.ends_with(end));
        change(&mut self.theirs, pointer, |theirs| {
            let is_accepted = size(theirs) >= limit && size(ours) <= limit && is_marked;
            if is_accepted { ours } else { theirs }.to_owned()
        });
    }
}

fn change(request: &mut Json, pointer: &str, change: impl Fn(&str) -> String) {
    if let Some(Json::String(text)) = request.pointer_mut(pointer) {
        *text = change(text);
    }
}

fn cut(text: &str, max_chars: usize) -> String {
    if text.chars().count() <= max_chars {
        return text.to_owned();
    }
    text.chars().take(max_chars - 1).chain(['…']).collect()
}

/// Formats a number or a list of alerts as Alertmanager 0.25 does in PagerDuty's details.
fn as_text(value: &Json) -> String {
    let pairs = |pairs: &Json| -> String {
        let mut pairs: Vec<_> = pairs.as_object().unwrap().iter().collect();
        pairs.sort_by_key(|(name, _)| (*name != "alertname", *name));
        pairs
            .iter()
            .map(|(name, value)| format!(" - {name} = {}\n", as_text(value)))
            .collect()
    };
    let alert = |alert: &Json| {
        let labels = pairs(&alert["labels"]);
        let annotations = pairs(&alert["annotations"]);
        format!(
            "Labels:\n{labels}Annotations:\n{annotations}Source: {}\n",
            as_text(&alert["generatorURL"])
        )
    };
    match value {
        Json::String(text) => text.clone(),
        Json::Array(alerts) => alerts.iter().map(alert).collect(),
        other => other.to_string(),
    }
}
