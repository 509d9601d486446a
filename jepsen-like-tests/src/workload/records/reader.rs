//! A client of one node that records what it reads.

use std::time::Duration;

use anyhow::{Result, ensure};
use serde_json::Value;

use crate::cluster::Node;
use crate::history::{Action, Level, RecordCall, RecordOperation, Recorder, Signal, Stage};
use crate::http::Http;

/// How long one read of a healed cluster may take.
pub(super) const SETTLED_TIMEOUT: Duration = Duration::from_secs(30);

pub(super) struct Reader {
    pub(super) signal: Signal,
    node: u64,
    http: Http,
    pub(super) recorder: Recorder,
}

impl Reader {
    pub(super) fn new(signal: Signal, node: &Node, timeout: Duration, recorder: &Recorder) -> Reader {
        Reader {
            signal,
            node: node.id,
            http: node.http_client(timeout),
            recorder: recorder.clone(),
        }
    }

    pub(super) fn record(&self, began_us: u64, call: RecordCall) {
        let operation = RecordOperation {
            signal: self.signal,
            node: self.node,
            began_us,
            call,
            error: None,
        };
        self.recorder
            .record(Stage::Ok, Action::Records(Box::new(operation)));
    }

    /// Gets a path and returns its JSON, or `Null` for the status 404. Fails if the response says that it is
    /// incomplete.
    pub(super) fn get(
        &self,
        tenant: &str,
        level: Level,
        path: &str,
        parameters: &[(&str, String)],
    ) -> Result<Value> {
        let level = if level == Level::Local {
            "local"
        } else {
            "linearizable"
        };
        let mut query = form_urlencoded::Serializer::new(String::new());
        let query = query.extend_pairs(parameters).append_pair("read", level).finish();
        let path = format!("{path}?{query}");
        let response = self.http.get_with(&path, &[("x-scope-orgid", tenant)])?;
        if response.status == 404 {
            return Ok(Value::Null);
        }
        ensure!(
            response.status == 200,
            "{path}: {} {}",
            response.status,
            response.text()
        );
        let warning = response
            .headers
            .iter()
            .find(|(name, _)| name == "quorate-warning");
        ensure!(warning.is_none(), "{path}: {warning:?}");
        let json: Value = serde_json::from_slice(&response.body)?;
        let warnings = &json["warnings"];
        ensure!(items(warnings).is_empty(), "{path}: {warnings}");
        Ok(json)
    }
}

pub(super) fn items(list: &Value) -> &[Value] {
    list.as_array().map_or(&[], Vec::as_slice)
}
