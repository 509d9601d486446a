//! The functions of Prometheus and Alertmanager that need the budget, because their cost isn't proportional to the size
//! of their arguments. A template may call such a function only if [`Functions`](crate::Functions) says that it knows
//! the name.

use std::collections::BTreeMap;

use crate::budget::{Budget, Writer};
use crate::error::ExecError;
use crate::regex::Searches;
use crate::value::{List, ListKind, Map, MapKind, Value};
use crate::{json, times};

/// The steps that are charged for looking up a time zone, which may read a file.
const ZONE_STEPS: usize = 10;

/// Calls the library functions during one run of a template.
#[derive(Default)]
pub(crate) struct Library {
    searches: Searches,
}

impl Library {
    /// Calls a library function. Returns `None` if there is none of this name.
    pub(crate) fn call(
        &mut self,
        name: &str,
        arguments: &[Value],
        budget: &mut Budget,
    ) -> Option<Result<Value, ExecError>> {
        use Value::{Text, Time};
        Some(match (name, arguments) {
            ("match", [Text(pattern), Text(text)]) => self.searches.is_match(pattern, text, budget),
            ("match", _) => Err(ExecError::Expected("a regular expression and a text")),
            ("reReplaceAll", [Text(pattern), Text(replacement), Text(text)]) => {
                self.searches.replace_all(pattern, replacement, text, budget)
            }
            ("reReplaceAll", _) => Err(ExecError::Expected(
                "a regular expression, a replacement and a text",
            )),
            ("list", items) => list(ListKind::Plain, &[], items, budget),
            ("stringSlice", items) => list(ListKind::Strings, &[], items, budget),
            ("append", [Value::List(old), more @ ..]) => list(ListKind::Plain, &old.items, more, budget),
            ("append", _) => Err(ExecError::Expected("a list and its new items")),
            ("dict", pairs) => dict(pairs, budget),
            ("join", [Text(between), Value::List(list)]) => join(between, list, budget),
            ("join", _) => Err(ExecError::Expected("a separator and a list")),
            ("toJson", [value]) => json::to_json(value, budget).map(Value::from),
            ("toJson", _) => Err(ExecError::Expected("one value")),
            ("date", [Text(layout), Time(time)]) => times::format(time, layout, budget),
            ("date", _) => Err(ExecError::Expected("a layout and a time")),
            ("tz", [Text(name), Time(time)]) => budget
                .steps(ZONE_STEPS)
                .and_then(|()| times::zone(name))
                .map(|zone| time.with_time_zone(zone).into()),
            ("tz", _) => Err(ExecError::Expected("the name of a time zone and a time")),
            _ => return None,
        })
    }
}

fn list(kind: ListKind, old: &[Value], more: &[Value], budget: &mut Budget) -> Result<Value, ExecError> {
    budget.room_for_items(old.len() + more.len())?;
    Ok(Value::list(kind, [old, more].concat()))
}

fn dict(arguments: &[Value], budget: &mut Budget) -> Result<Value, ExecError> {
    let (pairs, []) = arguments.as_chunks::<2>() else {
        return Err(ExecError::OddDictArguments);
    };
    let mut entries = BTreeMap::new();
    let mut name_bytes = 0;
    for [name, value] in pairs {
        let name = name.as_text().ok_or(ExecError::DictKey)?;
        name_bytes += name.len();
        budget.work(name.len())?;
        budget.room_for_maps(1, entries.len() + 1, name_bytes)?;
        entries.insert(name.to_owned(), value.clone());
    }
    let kind = MapKind::Any;
    Ok(Value::Map(Map { kind, entries }.into()))
}

pub(crate) fn join(between: &str, list: &List, budget: &mut Budget) -> Result<Value, ExecError> {
    let mut out = Writer::new(budget);
    for (at, item) in list.items.iter().enumerate() {
        out.push(if at == 0 { "" } else { between })?;
        out.show(item)?;
    }
    Ok(out.finish().into())
}
