//! The response of `_bulk`. It can be many times as large as its request, so it is written while the sender reads it.

use std::time::Duration;

use quorate_api::ResponseCharge;
use quorate_ingest::lines::{BulkAction, BulkItem};
use schemars::JsonSchema;
use serde::Serialize;

use super::filter_path::Filter;

const UPDATE: &str = "Quorate stores log lines, which never change; send the action index or create";
const DELETE: &str = "Quorate deletes log lines by a LogQL query, not by their id; use `quorate logs delete`";

/// The outcome of one item of the request. `filter_path` may leave out any field.
#[derive(Serialize, JsonSchema)]
#[serde(rename = "BulkItem")]
pub(super) struct Outcome<'a> {
    /// The index, as it was sent.
    #[serde(rename = "_index", skip_serializing_if = "Option::is_none")]
    index: Option<&'a str>,
    /// The id, if one was sent.
    #[serde(rename = "_id", skip_serializing_if = "Option::is_none")]
    id: Option<&'a str>,
    /// 201 for `index` and `create`, also if the line was stored before. 400 for `update` and `delete`.
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<u16>,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<Refusal>,
}

/// Why an item is refused.
#[derive(Serialize, JsonSchema)]
#[schemars(inline)]
struct Refusal {
    #[serde(rename = "type", skip_serializing_if = "Option::is_none")]
    kind: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'static str>,
}

/// The fields that `filter_path` keeps in the items of an action.
#[derive(Clone, Copy)]
struct Kept {
    index: bool,
    id: bool,
    status: bool,
    kind: bool,
    reason: bool,
}

impl Kept {
    fn of(filter: &Filter, action: BulkAction) -> Kept {
        let keeps = |path: &[&str]| filter.keeps(&[&["items", action.name()], path].concat());
        Kept {
            index: keeps(&["_index"]),
            id: keeps(&["_id"]),
            status: keeps(&["status"]),
            kind: !action.is_stored() && keeps(&["error", "type"]),
            reason: !action.is_stored() && keeps(&["error", "reason"]),
        }
    }

    /// Returns `None` if `filter_path` keeps none of the item's fields. As in Elasticsearch, such an item is left out.
    fn outcome(self, item: &BulkItem) -> Option<Outcome<'_>> {
        let is_update = item.action == BulkAction::Update;
        let outcome = Outcome {
            index: self.index.then_some(&*item.index),
            id: item.id.as_deref().filter(|_| self.id),
            status: self
                .status
                .then_some(if item.action.is_stored() { 201 } else { 400 }),
            error: (self.kind || self.reason).then(|| Refusal {
                kind: self.kind.then_some("illegal_argument_exception"),
                reason: self.reason.then_some(if is_update { UPDATE } else { DELETE }),
            }),
        };
        (self.index || self.status || outcome.id.is_some() || outcome.error.is_some()).then_some(outcome)
    }
}

/// The text of a response.
pub(super) struct Pieces {
    /// The start of the next piece, or `None` after the last.
    next: Option<String>,
    items: std::vec::IntoIter<BulkItem>,
    kept: [Kept; BulkAction::ALL.len()],
    /// The text that precedes the first item. It is `None` after it has been written.
    opening: Option<&'static str>,
    _charge: ResponseCharge,
}

impl Pieces {
    /// The target size of a piece. A piece ends after the first item that makes it at least this long.
    pub(super) const BYTES: usize = 32 << 10;

    pub(super) fn new(
        items: Vec<BulkItem>,
        took: Duration,
        filter: &Filter,
        charge: ResponseCharge,
    ) -> Pieces {
        let has_errors = items.iter().any(|item| !item.action.is_stored());
        // Fluent Bit reads only the start of a long response, and looks for `"errors":false,"items":[` in it.
        let fields = [
            ("took", took.as_millis().to_string()),
            ("errors", has_errors.to_string()),
        ];
        let fields = fields.iter().filter(|(name, _)| filter.keeps(&[name]));
        let mut fields = Vec::from_iter(fields.map(|(name, value)| format!(r#""{name}":{value}"#)));
        if items.is_empty() && filter.keeps(&["items"]) {
            fields.push(r#""items":[]"#.into());
        }
        Pieces {
            next: Some(format!("{{{}", fields.join(","))),
            items: items.into_iter(),
            kept: BulkAction::ALL.map(|action| Kept::of(filter, action)),
            opening: Some(if fields.is_empty() {
                r#""items":["#
            } else {
                r#","items":["#
            }),
            _charge: charge,
        }
    }
}

impl Iterator for Pieces {
    type Item = String;

    fn next(&mut self) -> Option<String> {
        let mut piece = self.next.take()?;
        for item in self.items.by_ref() {
            if let Some(outcome) = self.kept[item.action as usize].outcome(&item) {
                let outcome = serde_json::to_string(&outcome).expect("texts and numbers are valid JSON");
                let before = self.opening.take().unwrap_or(",");
                piece.extend([before, "{\"", item.action.name(), "\":", &outcome, "}"]);
            }
            if piece.len() >= Self::BYTES {
                self.next = Some(String::new());
                return Some(piece);
            }
        }
        piece.push_str(if self.opening.is_some() { "}" } else { "]}" });
        Some(piece)
    }
}
