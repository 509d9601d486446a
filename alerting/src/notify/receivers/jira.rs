//! Jira: each group has one issue, which is found again by a label.

use std::sync::Arc;
use std::time::Duration;

use quorate_http_config::HttpConfig;
use quorate_sorting::Order as _;
use quorate_yaml::Value;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value as Json, json};

use super::json::JsonTemplate;
use super::{Globals, Keys, Method, Receiver, Request, Sending, Verdict};
use crate::notify::exchange::join_url;
use crate::notify::render::{Limit, Text};
use crate::text::escape_path;

const SUMMARY: Limit = Limit::Chars(255);
/// The limit for the description and for every other text field.
const FIELD: Limit = Limit::Chars(32_767);
const MAX_LABEL_CHARS: usize = 255;

pub(super) struct Jira {
    http: Arc<HttpConfig>,
    api_url: String,
    search_url: String,
    project: Text,
    issue_type: Text,
    summary: Field,
    description: Field,
    labels: Vec<Text>,
    priority: Text,
    fields: Option<JsonTemplate>,
    reopen_transition: Option<String>,
    resolve_transition: Option<String>,
    wont_fix_resolution: Option<String>,
    reopen_minutes: u64,
}

/// A text field of an issue. Updates of the field can be turned off, because people may want to edit it in Jira.
struct Field {
    text: Text,
    is_updated: bool,
}

#[derive(Deserialize)]
struct SearchResponse {
    issues: Vec<Issue>,
}

#[derive(Deserialize)]
struct Issue {
    key: String,
    #[serde(default)]
    fields: Json,
}

#[derive(Deserialize)]
struct Transitions {
    transitions: Vec<Transition>,
}

#[derive(Deserialize)]
struct Transition {
    id: String,
    name: String,
}

impl Receiver for Jira {
    const KIND: &'static str = "jira";
    const SEND_RESOLVED: bool = true;
    const SECRET_KEYS: &'static [&'static str] = &[];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let api_url = keys.url("api_url").or(globals.jira_api_url.clone());
        let api_url = keys.require(api_url, "api_url", "jira_api_url");
        let jira = Jira {
            http: keys.http_config(globals),
            search_url: search_url(keys, &api_url),
            project: keys.required_template("project"),
            issue_type: keys.required_template("issue_type"),
            summary: Field::read(keys, "summary", r#"{{ template "jira.default.summary" . }}"#),
            description: Field::read(
                keys,
                "description",
                r#"{{ template "jira.default.description" . }}"#,
            ),
            labels: keys.templates("labels"),
            priority: keys.template("priority", r#"{{ template "jira.default.priority" . }}"#),
            fields: keys.json("fields"),
            reopen_transition: keys.string("reopen_transition"),
            resolve_transition: keys.string("resolve_transition"),
            wont_fix_resolution: keys.string("wont_fix_resolution"),
            reopen_minutes: keys
                .duration("reopen_duration")
                .as_ref()
                .map_or(0, Duration::as_secs)
                / 60,
            api_url,
        };
        if !matches!(jira.fields, None | Some(JsonTemplate::Map(_))) {
            keys.error("`fields` takes a mapping from the ids of fields to their values");
        }
        if jira.reopen_transition.is_some() != (jira.reopen_minutes > 0) {
            keys.warn("issues are reopened only with both `reopen_transition` and a `reopen_duration` of at least 1m");
        }
        jira
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let project = sending.required(&self.project)?;
        let label = format!("ALERT{{{}}}", sending.group_hash());
        let search = json!({"jql": self.query(&project, &label, sending.is_firing()), "maxResults": 2, "fields": ["status"]});
        let search = Request::json(Method::Post, &self.search_url, &search);
        let found: SearchResponse = self.look_up(sending, "searching for the issue", search).await?;
        let issue = found.issues.into_iter().next();
        if issue.is_none() && !sending.is_firing() {
            return Ok(());
        }
        let body = json!({"fields": self.issue_fields(sending, project, label, issue.is_none())?});
        let Some(issue) = issue else {
            let request = Request::json(Method::Post, join_url(&self.api_url, "issue"), &body);
            return self
                .request(sending, "creating the issue", request)
                .await
                .map(drop);
        };
        let url = join_url(&self.api_url, &format!("issue/{}", escape_path(&issue.key)));
        let step = format!("updating {}", issue.key);
        self.request(sending, &step, Request::json(Method::Put, url, &body))
            .await?;
        let transition = match issue.fields["status"]["statusCategory"]["key"].as_str() {
            Some("done") if sending.is_firing() => &self.reopen_transition,
            Some(category) if category != "done" && !sending.is_firing() => &self.resolve_transition,
            _ => &None,
        };
        match transition {
            Some(name) => self.transition(sending, &issue.key, name).await,
            None => Ok(()),
        }
    }
}

impl Jira {
    /// Returns the JQL query that finds the group's issue: an open one, or one that may be reopened.
    fn query(&self, project: &str, label: &str, is_firing: bool) -> String {
        // JQL escapes texts as JSON does.
        let quoted = |text: &str| Json::from(text).to_string();
        let mut conditions = Vec::new();
        if let Some(resolution) = &self.wont_fix_resolution {
            conditions.push(format!(
                "(resolution is EMPTY or resolution != {})",
                quoted(resolution)
            ));
        }
        conditions.push(
            if is_firing && self.reopen_transition.is_some() && self.reopen_minutes > 0 {
                format!(
                    "(resolutiondate is EMPTY OR resolutiondate >= -{}m)",
                    self.reopen_minutes
                )
            } else {
                "statusCategory != Done".to_owned()
            },
        );
        conditions.push(format!("project={}", quoted(project)));
        conditions.push(format!("labels={}", quoted(label)));
        conditions.join(" and ") + " order by status ASC,resolutiondate DESC"
    }

    fn issue_fields(
        &self,
        sending: &mut Sending<'_>,
        project: String,
        label: String,
        is_new: bool,
    ) -> Result<Map<String, Json>, Verdict> {
        // These texts are sanitised, because Jira refuses the whole issue if a label is empty or has a space, or if the
        // summary has a line break.
        let own = self.labels.iter().map(|text| {
            let label = sending
                .render
                .value(text)
                .trim()
                .replace(char::is_whitespace, "_");
            label.chars().take(MAX_LABEL_CHARS).collect::<String>()
        });
        let mut labels: Vec<String> = own.filter(|label| !label.is_empty()).chain([label]).collect();
        labels.order();
        let mut fields = Map::new();
        let mut set = |name: &str, value: Json| fields.insert(name.to_owned(), value);
        set("project", json!({"key": project}));
        set("issuetype", json!({"name": sending.required(&self.issue_type)?}));
        set("labels", labels.into());
        if is_new || self.summary.is_updated {
            let summary = sending.render.cut(&self.summary.text, SUMMARY);
            set("summary", summary.replace(['\r', '\n'], " ").into());
        }
        if (is_new || self.description.is_updated)
            && let Some(description) = self.description(sending)
        {
            set("description", description);
        }
        let priority = sending.render.value(&self.priority);
        if !priority.is_empty() {
            set("priority", json!({"name": priority}));
        }
        if let Some(Json::Object(own)) = self
            .fields
            .as_ref()
            .map(|own| own.render(&mut sending.render, FIELD))
        {
            fields.extend(own);
        }
        Ok(fields)
    }

    /// Renders the description, or returns `None` if it is empty. Version 3 of the API accepts only Atlassian's
    /// document format, so for that version a text that isn't a JSON object is wrapped in such a document.
    fn description(&self, sending: &mut Sending<'_>) -> Option<Json> {
        let text = &self.description.text;
        if !self.api_url.trim_end_matches('/').ends_with("/3") {
            return Some(sending.render.cut(text, FIELD))
                .filter(|text| !text.is_empty())
                .map(Json::from);
        }
        let text = sending
            .render
            .data(text, FIELD)
            .unwrap_or_else(|fallback| fallback.0);
        let text = Some(text.trim()).filter(|text| !text.is_empty())?;
        let document = serde_json::from_str(text).ok().filter(Json::is_object);
        Some(document.unwrap_or_else(|| {
            let paragraph = json!({"type": "paragraph", "content": [{"type": "text", "text": text}]});
            json!({"type": "doc", "version": 1, "content": [paragraph]})
        }))
    }

    async fn transition(&self, sending: &Sending<'_>, key: &str, name: &str) -> Result<(), Verdict> {
        let url = join_url(&self.api_url, &format!("issue/{}/transitions", escape_path(key)));
        let step = format!("the transition {name:?} of {key}");
        let list = Request::new(Method::Get, &url).header("Content-Type", "application/json");
        let Transitions { transitions } = self.look_up(sending, &step, list).await?;
        let Some(transition) = transitions.iter().find(|transition| transition.name == name) else {
            let names: Vec<_> = transitions.iter().map(|transition| &transition.name).collect();
            return Err(Verdict::Never(format!(
                "{key} has no transition {name:?}, only {names:?}"
            )));
        };
        let request = Request::json(Method::Post, url, &json!({"transition": {"id": transition.id}}));
        self.request(sending, &step, request).await.map(drop)
    }

    /// Makes a read-only request and parses its response. A lost response is a temporary failure, not an unknown
    /// outcome, because the request changes nothing.
    async fn look_up<T: DeserializeOwned>(
        &self,
        sending: &Sending<'_>,
        step: &str,
        request: Request,
    ) -> Result<T, Verdict> {
        let body = self
            .request(sending, step, request)
            .await
            .map_err(|verdict| match verdict {
                Verdict::Unknown(why) => Verdict::Later(why),
                other => other,
            })?;
        serde_json::from_str(&body).map_err(|error| {
            Verdict::Later(format!(
                "{step}: the answer is not Jira's ({error}); `api_url` ends in /rest/api/2 or /rest/api/3"
            ))
        })
    }

    /// Makes a request and returns the body of the response. An error names `step`.
    async fn request(&self, sending: &Sending<'_>, step: &str, request: Request) -> Result<String, Verdict> {
        // Ask for English, because the names of transitions depend on the language.
        let response = sending
            .deliver(&self.http, request.header("Accept-Language", "en"))
            .await;
        response.map(|response| response.body).map_err(|mut verdict| {
            if let Some(why) = verdict.why_mut() {
                *why = format!("{step}: {why}");
            }
            verdict
        })
    }
}

/// Returns the URL for searches. Jira Cloud supports searches only at a newer URL, which Jira Data Center doesn't have.
fn search_url(keys: &mut Keys<'_>, api_url: &str) -> String {
    let is_cloud = match keys.string("api_type").as_deref() {
        Some("cloud") => true,
        Some("datacenter") => false,
        Some("auto") | None => api_url
            .split('/')
            .nth(2)
            .is_some_and(|host| host.ends_with("atlassian.net")),
        Some(other) => {
            keys.error(format!(
                "`api_type` takes auto, cloud or datacenter, found {other:?}"
            ));
            false
        }
    };
    if is_cloud {
        join_url(api_url, "search/jql").replacen("/rest/api/2/", "/rest/api/3/", 1)
    } else {
        join_url(api_url, "search")
    }
}

impl Field {
    /// Reads a template, or a mapping with `template` and `enable_update`.
    fn read(keys: &mut Keys<'_>, name: &'static str, default: &'static str) -> Field {
        let is_mapping = matches!(&keys.fields.node.value, Value::Mapping(all)
            if all.iter().any(|(key, node)| key.name == name && matches!(node.value, Value::Mapping(_))));
        let read = |keys: &mut Keys<'_>| Field {
            text: keys.template("template", default),
            is_updated: keys.flag("enable_update").unwrap_or(true),
        };
        let section = if is_mapping {
            keys.section(name, read)
        } else {
            None
        };
        section.unwrap_or_else(|| Field {
            text: keys.template(name, default),
            is_updated: true,
        })
    }
}
