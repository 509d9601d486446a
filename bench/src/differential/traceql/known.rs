//! The known differences from Tempo, which `docs/reference/traceql.md` lists.
//!
//! A difference is never accepted just because the query uses a certain feature. Instead, the known cause is removed
//! from the query or the answers, and the answers must then be equal.

use std::collections::BTreeSet;

use super::generate::{Query, STRUCTURAL};
use Remedy::{Equivalent, Narrower, Without};

/// How the cause of a known difference is removed. A remedy changes only queries that the cause can affect.
#[derive(Clone, Copy)]
pub(super) enum Remedy {
    /// Rewrites the query to an equivalent query. Only Tempo is asked again, so the difference is accepted only if
    /// Tempo contradicts its own first answer.
    Equivalent(fn(&Query) -> Query),
    /// Rewrites the query so that it avoids the spans or the stage that the cause affects. Both servers are asked
    /// again.
    Narrower(fn(&Query) -> Query),
    /// Leaves some attributes of TraceQL's `compare()` out of the comparison of the answers. The predicate that selects
    /// them gets the part of the query before `compare()`, the attribute, and the name of the series.
    Without(fn(&str, &str, &str) -> bool),
    /// If Tempo has returned a series of zeros, both servers are asked again for a range that begins before the first
    /// span.
    Earlier,
}

/// A cause of different answers, and how it is removed.
pub(super) type Known = (&'static str, Remedy);

pub(super) const ITEMS: &str = "spans without exactly one event or link are misjudged";
const OWN_COLUMN: &str = "a missing attribute is \"nil\" in a dedicated column";

/// The known causes, in the order in which their remedies are applied.
pub(super) const KNOWN: [Known; 15] = [
    (
        "the operands of ^ are swapped",
        Equivalent(|query| replace_test(query, "^ 3", |name| format!("{name} * {name} * {name}"))),
    ),
    ("&>> and &<< miss spans", Equivalent(without_unions)),
    (
        "stages after select() see no attributes",
        Equivalent(|query| without_stage(query, "select(", |_| true)),
    ),
    (
        "a structural operator mixes the sets of by()",
        Narrower(|query| without_stage(query, "by(", is_structural)),
    ),
    (
        "sum_over_time restarts at a missing value",
        Equivalent(|query| with_operands(query, "sum_over_time( ", "!= nil")),
    ),
    (
        "avg() of a negative sum is huge",
        Narrower(|query| with_operands(query, "avg( ", ">= 0")),
    ),
    (
        OWN_COLUMN,
        Narrower(|query| map_texts(query, &|text| text.replace("http.method", "http.verb"))),
    ),
    (
        "= nil misses spans, or makes a value \"nil\"",
        Equivalent(
            |query| match replace_test(query, "= nil", |name| format!("!( {name} != nil )")) {
                same if same == *query => same,
                negated => reading_all_values(&negated),
            },
        ),
    ),
    (
        "only the values that pass a comparison are read",
        Equivalent(reading_all_values),
    ),
    (ITEMS, Narrower(with_single_items)),
    (
        "spans below a missing parent have no relatives",
        Narrower(with_rooted_spans),
    ),
    (
        OWN_COLUMN,
        Without(|_, key, _| {
            let dedicated = ["resource.k8s.", "span.http.", "span.server.", "span.url."];
            key != "span.http.verb" && dedicated.iter().any(|prefix| key.starts_with(prefix))
        }),
    ),
    (
        "an array is the label \"nil\"",
        Without(|_, key, series| {
            let is_array =
                !series.contains("_total") && (series.contains(":\"[") || series.contains("\"nil\""));
            is_array && ["span.tags", "span.codes"].contains(&key)
        }),
    ),
    (
        "compare() counts what the query names once more",
        Without(|query, key, _| query.split(' ').any(|word| is_name_of(word, key))),
    ),
    (
        "spans of the step before the first make series of zeros",
        Remedy::Earlier,
    ),
];

fn is_name_of(word: &str, key: &str) -> bool {
    let aliases = [("span:name", "name"), ("trace:rootService", "rootServiceName")];
    word == key || (word.starts_with('.') && key.ends_with(word)) || aliases.contains(&(word, key))
}

/// Removes each stage that starts with `beginning`, if a later stage passes `test`.
fn without_stage(query: &Query, beginning: &str, test: fn(&Query) -> bool) -> Query {
    let Query::Pipeline(stages) = query else {
        return query.clone();
    };
    let is_kept =
        |at: &usize| !(stages[*at].to_string().starts_with(beginning) && stages[at + 1..].iter().any(test));
    Query::Pipeline(
        (0..stages.len())
            .filter(is_kept)
            .map(|at| stages[at].clone())
            .collect(),
    )
}

/// Before each call of a function, inserts a filter that applies `test` to the operand. Operands that are always
/// present and never negative get no filter.
fn with_operands(query: &Query, call: &str, test: &str) -> Query {
    map(query, &|leaf| {
        let text = leaf.to_string();
        match text.strip_prefix(call).and_then(|rest| rest.split(' ').next()) {
            Some(name) if name.contains('.') => {
                Query::Pipeline(vec![Query::Filter(format!("{name} {test}")), leaf.clone()])
            }
            _ => leaf.clone(),
        }
    })
}

fn with_rooted_spans(query: &Query) -> Query {
    let text = query.to_string();
    // `compare()` is affected too, because it counts the values of `span:childCount`.
    if is_structural(query)
        || ["nestedSetLeft", "childCount", "compare("]
            .iter()
            .any(|name| text.contains(name))
    {
        restricted(query, "span.rooted = true")
    } else {
        query.clone()
    }
}

/// Applies `change` to each leaf of the query, which is a filter or another stage.
fn map(query: &Query, change: &dyn Fn(&Query) -> Query) -> Query {
    match query {
        Query::Binary(left, operator, right) => {
            Query::Binary(map(left, change).into(), operator, map(right, change).into())
        }
        Query::Pipeline(stages) => Query::Pipeline(stages.iter().map(|stage| map(stage, change)).collect()),
        leaf => change(leaf),
    }
}

fn map_texts(query: &Query, change: &dyn Fn(&str) -> String) -> Query {
    map(query, &|leaf| match leaf {
        Query::Filter(condition) => Query::Filter(change(condition)),
        stage => Query::Stage(change(&stage.to_string())),
    })
}

/// Replaces each occurrence of a name followed by `ending` with the text that `by` returns for that name.
fn replace_test(query: &Query, ending: &str, by: fn(&str) -> String) -> Query {
    map_texts(query, &|text| {
        let mut text = text.to_owned();
        while let Some((before, after)) = text.split_once(&format!(" {ending}")) {
            let (before, name) = before.split_at(before.rfind(' ').map_or(0, |space| space + 1));
            text = format!("{before}{}{after}", by(name));
        }
        text
    })
}

/// Adds a condition to each filter.
fn restricted(query: &Query, more: &str) -> Query {
    map(query, &|leaf| match leaf {
        Query::Filter(condition) => Query::Filter(format!("( {condition} ) && {more}")),
        stage => stage.clone(),
    })
}

/// Adds an always-true condition to each filter. The condition forces Tempo to read every span, and every value of the
/// properties in the filter.
pub(super) fn reading_all_values(query: &Query) -> Query {
    map(query, &|leaf| {
        let Query::Filter(condition) = leaf else {
            return leaf.clone();
        };
        let read = |word: &str| {
            let attributes = [".", "span.", "resource.", "event.", "link.", "instrumentation."];
            let intrinsics = ["name", "kind", "status", "duration", "trace", "root", "nestedSet"];
            if attributes.iter().any(|scope| word.starts_with(scope)) {
                Some(format!("( {word} || true ) || "))
            } else {
                let is_intrinsic = word.contains(':') || intrinsics.iter().any(|name| word.starts_with(name));
                is_intrinsic.then(|| format!("{word} = {word} || "))
            }
        };
        let reads = String::from_iter(BTreeSet::from_iter(condition.split(' ').filter_map(read)));
        Query::Filter(format!(
            "( {condition} ) && ( {reads}duration = duration || true )"
        ))
    })
}

/// Whether the query is a single filter that joins its conditions only by `&&`. Tempo then looks at every event and
/// link, so the known difference [`ITEMS`] doesn't apply.
pub(super) fn is_plain(query: &Query) -> bool {
    let text = query.to_string();
    let others = ["||", "!(", " .", "by(", "count()", "avg(", "min(", "max(", "sum("];
    text.matches('{').count() == 1 && !others.iter().any(|part| text.contains(part))
}

fn with_single_items(query: &Query) -> Query {
    let text = query.to_string();
    let named = ["event", "link"].into_iter();
    let named = named.filter(|item| {
        [':', '.']
            .iter()
            .any(|end| text.contains(&format!(" {item}{end}")))
    });
    named.fold(query.clone(), |query, item| {
        restricted(&query, &format!("span.{item}s = 1"))
    })
}

fn is_structural(query: &Query) -> bool {
    match query {
        Query::Binary(left, operator, right) => {
            STRUCTURAL.contains(operator) || is_structural(left) || is_structural(right)
        }
        Query::Pipeline(stages) => stages.iter().any(is_structural),
        _ => false,
    }
}

/// Rewrites the union operators. For example, `A &>> B` becomes `(A >> B) || (B << A)`.
fn without_unions(query: &Query) -> Query {
    match query {
        Query::Binary(left, operator, right) => {
            let left = Box::new(without_unions(left));
            let right = Box::new(without_unions(right));
            let (forth, back) = match *operator {
                "&>>" => (">>", "<<"),
                "&<<" => ("<<", ">>"),
                _ => return Query::Binary(left, operator, right),
            };
            let forth = Query::Binary(left.clone(), forth, right.clone());
            Query::Binary(forth.into(), "||", Query::Binary(right, back, left).into())
        }
        Query::Pipeline(stages) => Query::Pipeline(stages.iter().map(without_unions).collect()),
        leaf => leaf.clone(),
    }
}
