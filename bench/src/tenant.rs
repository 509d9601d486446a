//! One tenant's requests to the HTTP API of a cluster, or to an Alertmanager.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::load::post_with;
use crate::servers::MAX_ANSWER;

const TIMEOUT: Duration = Duration::from_secs(60);
/// The end time of silences and posted alerts.
pub const FAR_AHEAD: &str = "2100-01-01T00:00:00Z";

/// A tenant's client. It sends its requests to one target, and moves on to the next target when a request gets no
/// response.
#[derive(Debug)]
pub struct Tenant {
    name: String,
    targets: Vec<String>,
    failures: AtomicUsize,
    agent: ureq::Agent,
}

impl Tenant {
    /// Creates a client for the tenant `name`. Each target is `host:port`, optionally followed by a path prefix.
    pub fn new(name: &str, targets: Vec<String>) -> Tenant {
        let config = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .timeout_global(Some(TIMEOUT));
        Tenant {
            name: name.to_owned(),
            targets,
            failures: AtomicUsize::new(0),
            agent: config.build().into(),
        }
    }

    /// Sends a request, and returns the body of the response. Fails for a status other than 2xx.
    pub fn ask(&self, method: &str, path: &str, body: &str) -> Result<String> {
        let failures = self.failures.load(Ordering::Relaxed);
        let target = self.targets.iter().cycle().nth(failures).context("no target")?;
        let mut request = ureq::http::Request::builder()
            .method(method)
            .uri(format!("http://{target}{path}"))
            .header("x-scope-orgid", &self.name);
        if body.starts_with(['{', '[']) {
            request = request.header("content-type", "application/json");
        }
        let mut answer = self.agent.run(request.body(body)?).inspect_err(|_| {
            self.failures.fetch_max(failures + 1, Ordering::Relaxed);
        })?;
        let status = answer.status();
        let text = answer
            .body_mut()
            .with_config()
            .limit(MAX_ANSWER)
            .read_to_string()?;
        ensure!(status.is_success(), "{method} {path}: {status}: {text}");
        Ok(text)
    }

    /// The `data` of the response to a GET below `/api/v1/`.
    pub fn get<T: DeserializeOwned>(&self, path: &str, parameters: &[(&str, &str)]) -> Result<T> {
        #[derive(serde::Deserialize)]
        struct Envelope<T> {
            data: T,
        }
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(parameters)
            .finish();
        let text = self.ask("GET", &format!("/api/v1/{path}?{form}"), "")?;
        let envelope: Envelope<T> =
            serde_json::from_str(&text).with_context(|| format!("the response of {path}"))?;
        Ok(envelope.data)
    }

    /// Compresses a `WriteRequest`, and sends it to the first target until it is acknowledged.
    pub fn write(&self, request: &[u8]) -> Result<()> {
        let url = format!(
            "http://{}/api/v1/write",
            self.targets.first().context("no target")?
        );
        let headers = [("content-encoding", "snappy"), ("x-scope-orgid", &self.name)];
        post_with(
            &self.agent,
            &url,
            &headers,
            &snap::raw::Encoder::new().compress_vec(request)?,
        )?;
        Ok(())
    }

    /// Posts a body to the first target until it is acknowledged.
    pub fn push(&self, path: &str, body: &[u8]) -> Result<()> {
        let url = format!("http://{}{path}", self.targets.first().context("no target")?);
        post_with(&self.agent, &url, &[("x-scope-orgid", &self.name)], body)?;
        Ok(())
    }

    /// Applies an `alertmanager.yml`.
    pub fn configure_notifications(&self, config: &Value) -> Result<()> {
        let body = json!({"alertmanager_config": config.to_string()});
        self.ask("POST", "/alertmanager/api/v1/alerts", &body.to_string())?;
        Ok(())
    }

    /// Adds or replaces a rule group.
    pub fn put_rules(&self, namespace: &str, group: &Value) -> Result<()> {
        self.ask(
            "POST",
            &format!("/config/v1/rules/{namespace}"),
            &group.to_string(),
        )?;
        Ok(())
    }

    /// Deletes the rule groups of a namespace. Also succeeds if an earlier attempt has already deleted them.
    pub fn delete_rules(&self, namespace: &str) -> Result<()> {
        match self.ask("DELETE", &format!("/config/v1/rules/{namespace}"), "") {
            Err(error) if !error.to_string().contains("404 Not Found") => Err(error),
            _ => Ok(()),
        }
    }
}

/// Returns the body of a request that creates a silence. Each matcher is a label's name, an operator such as `=~`, and
/// a value.
pub fn silence(matchers: &[(&str, &str, String)]) -> String {
    let matchers = matchers.iter().map(|(name, operator, value)| {
        let is_regex = operator.ends_with('~');
        let is_equal = operator.starts_with('=');
        json!({"name": name, "value": value, "isRegex": is_regex, "isEqual": is_equal})
    });
    let silence = json!({
        "matchers": matchers.collect::<Vec<_>>(),
        "startsAt": "2020-01-01T00:00:00Z",
        "endsAt": FAR_AHEAD,
        "createdBy": "bench",
        "comment": "Maintenance",
    });
    silence.to_string()
}
