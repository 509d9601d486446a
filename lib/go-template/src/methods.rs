//! Methods that templates may call on labels and lists.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use crate::budget::{Budget, shown};
use crate::error::{ExecError, check_no_arguments};
use crate::library::join;
use crate::times;
use crate::value::{List, ListKind, Map, MapKind, PAIR, Value, field};

/// The maximum number of results of `Firing` and `Resolved` that a run caches.
const REMEMBERED: usize = 8;

/// Calls methods for one run.
#[derive(Default)]
pub(crate) struct Methods {
    /// A cache of filtered alerts, the most recently used first. Each entry has a list of alerts, a status, and the
    /// alerts with that status. It helps loops over alerts that evaluate `$.Alerts.Firing` repeatedly.
    by_status: VecDeque<(Arc<List>, &'static str, Value)>,
}

impl Methods {
    /// Calls a method. Returns `None` if the value has no method of this name.
    pub(crate) fn call(
        &mut self,
        value: &Value,
        name: &str,
        arguments: &[Value],
        budget: &mut Budget,
    ) -> Option<Result<Value, ExecError>> {
        let is_labels = matches!(value, Value::Map(map) if map.kind == MapKind::Labels);
        let kind = match value {
            Value::List(list) => Some(list.kind),
            _ => None,
        };
        let called = match (value, kind, name) {
            (Value::Map(map), _, "Remove") if is_labels => return Some(remove(map, arguments, budget)),
            (Value::Map(map), _, "SortedPairs" | "Names" | "Values") if is_labels => {
                of_labels(map, name, budget)
            }
            (Value::Map(_), _, "String") if is_labels => shown(value, budget).map(Value::from),
            (_, Some(ListKind::Pairs), "String") => shown(value, budget).map(Value::from),
            (Value::List(list), Some(ListKind::Pairs), "Names") => Ok(of_pairs(list, "Name")),
            (Value::List(list), Some(ListKind::Pairs), "Values") => Ok(of_pairs(list, "Value")),
            (Value::List(list), Some(ListKind::Alerts), "Firing") => self.with_status(list, "firing", budget),
            (Value::List(list), Some(ListKind::Alerts), "Resolved") => {
                self.with_status(list, "resolved", budget)
            }
            (Value::List(list), Some(ListKind::Strings), "Join") => {
                return Some(match arguments {
                    [Value::Text(between)] => join(between, list, budget),
                    _ => Err(ExecError::Expected("a separator")),
                });
            }
            _ => return times::call(value, name, arguments, budget),
        };
        Some(check_no_arguments(arguments).and(called))
    }

    fn with_status(
        &mut self,
        alerts: &Arc<List>,
        status: &'static str,
        budget: &mut Budget,
    ) -> Result<Value, ExecError> {
        let mut known = self.by_status.iter();
        let at = known.position(|(known, wanted, _)| Arc::ptr_eq(known, alerts) && *wanted == status);
        let found = match at.and_then(|at| self.by_status.remove(at)) {
            Some((.., found)) => found,
            None => {
                budget.items(2 * alerts.items.len())?;
                budget.room_for_items(alerts.items.len())?;
                let has_it = |alert: &&Value| field(alert, "Status").and_then(Value::as_text) == Some(status);
                let found = alerts.items.iter().filter(has_it).cloned().collect();
                budget.adopt(Value::list(ListKind::Alerts, found))?
            }
        };
        self.by_status.truncate(REMEMBERED - 1);
        self.by_status.push_front((alerts.clone(), status, found.clone()));
        Ok(found)
    }
}

fn of_labels(labels: &Map, method: &str, budget: &mut Budget) -> Result<Value, ExecError> {
    let count = labels.entries.len();
    budget.room_for_maps(count, 2 * count, labels.entries.keys().map(String::len).sum())?;
    let pairs = labels.sorted_pairs();
    Ok(match method {
        "Names" => Value::list(ListKind::Strings, pairs.map(|(name, _)| name.into()).collect()),
        "Values" => Value::list(ListKind::Strings, pairs.map(|(_, value)| value.clone()).collect()),
        _ => {
            let pairs = pairs.map(|(name, value)| Value::structure(PAIR, [name.into(), value.clone()]));
            Value::list(ListKind::Pairs, pairs.collect())
        }
    })
}

fn of_pairs(pairs: &List, part: &str) -> Value {
    let parts = pairs.items.iter().filter_map(|pair| field(pair, part).cloned());
    Value::list(ListKind::Strings, parts.collect())
}

fn remove(labels: &Map, arguments: &[Value], budget: &mut Budget) -> Result<Value, ExecError> {
    let [Value::List(removed)] = arguments else {
        return Err(ExecError::Expected("a list of names"));
    };
    let names = || removed.items.iter().filter_map(Value::as_text);
    let own_bytes: usize = labels.entries.keys().map(String::len).sum();
    budget.items(2 * removed.items.len() + labels.entries.len())?;
    budget.work(own_bytes + names().map(str::len).sum::<usize>())?;
    budget.room_for_maps(1, labels.entries.len(), own_bytes)?;
    let removed: BTreeSet<&str> = names().collect();
    let kept = labels
        .entries
        .iter()
        .filter(|(name, _)| !removed.contains(name.as_str()));
    Ok(Value::Map(Arc::new(Map {
        kind: MapKind::Labels,
        entries: kept.map(|(name, value)| (name.clone(), value.clone())).collect(),
    })))
}
