//! Generates random LogQL queries whose results are deterministic.
//!
//! Only `env="dev"` has lines with equal timestamps, so a query excludes that environment if the order of such lines
//! would affect the result. `topk` is applied only to values that are all different, and comparison operators are
//! applied to two vectors only if their values are whole numbers.

use super::data::LENGTH_S;
use super::stages::{
    ADDRESSES, GROUPINGS, INVALID, LABEL_CHANGES, LABEL_FILTERS, PATTERNS, REGEXES, SELECTORS, TEMPLATES,
    TEXTS, UNWRAPPED,
};
use crate::differential::loki_api::Request;
use crate::random::Random;

/// A limit above the number of lines. It is the largest that Loki allows by default.
pub(super) const ALL_LINES: u64 = 5_000;
const RANGES: [&str; 6] = ["20500ms", "1m", "1m30s", "5m", "5m", "10m"];
const OF_LINES: [&str; 6] = [
    "count_over_time",
    "count_over_time",
    "rate",
    "bytes_over_time",
    "bytes_rate",
    "absent_over_time",
];
/// The range aggregations over unwrapped values. The ones listed before `avg_over_time` accept no grouping.
/// `rate_counter` is left out, because Loki's results for it are too low.
const OF_VALUES: [&str; 11] = [
    "rate",
    "sum_over_time",
    "absent_over_time",
    "avg_over_time",
    "min_over_time",
    "max_over_time",
    "first_over_time",
    "last_over_time",
    "stddev_over_time",
    "stdvar_over_time",
    "quantile_over_time",
];
const AGGREGATIONS: [&str; 9] = [
    "sum", "sum", "sum", "avg", "min", "max", "count", "stddev", "stdvar",
];
const ARITHMETIC: [&str; 6] = ["+", "-", "*", "/", "%", "^"];
const COMPARISONS: [&str; 8] = [">", "<", ">=", "<=", "==", "!=", "> bool", "== bool"];

/// A piece of a query.
#[derive(Debug, Clone)]
pub(super) enum Query {
    Text(String),
    /// A sequence of pieces, with the name of the feature that they use. The name may be empty.
    Row(String, Vec<Query>),
    /// A piece, and a simpler one that can replace it.
    Or(Box<Query>, Box<Query>),
}

impl Query {
    /// Returns the variants of this query in which one piece is simplified.
    pub(super) fn simpler(&self) -> Vec<Query> {
        match self {
            Query::Text(_) => Vec::new(),
            Query::Or(piece, simpler) => {
                let inside = piece
                    .simpler()
                    .into_iter()
                    .map(|piece| Query::Or(piece.into(), simpler.clone()));
                std::iter::once(Query::clone(simpler)).chain(inside).collect()
            }
            Query::Row(name, pieces) => {
                let with = |at: usize, piece| {
                    Query::Row(
                        name.clone(),
                        [&pieces[..at], &[piece], &pieces[at + 1..]].concat(),
                    )
                };
                let each = |at: usize| pieces[at].simpler().into_iter().map(move |piece| with(at, piece));
                (0..pieces.len()).flat_map(each).collect()
            }
        }
    }

    /// Returns the names of the features that the query uses.
    pub(super) fn names(&self) -> Vec<&str> {
        match self {
            Query::Text(_) => Vec::new(),
            Query::Or(piece, _) => piece.names(),
            Query::Row(name, pieces) => {
                let own = Some(name.as_str()).filter(|name| !name.is_empty());
                own.into_iter()
                    .chain(pieces.iter().flat_map(Query::names))
                    .collect()
            }
        }
    }

    fn or(self, simpler: Query) -> Query {
        Query::Or(self.into(), simpler.into())
    }

    /// Wraps the query in `before` and `after`, which simplification can remove again.
    fn inside(self, name: &str, before: &str, after: &str) -> Query {
        Query::Row(name.to_owned(), vec![text(before), self.clone(), text(after)]).or(self)
    }
}

impl std::fmt::Display for Query {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Query::Text(text) => out.write_str(text),
            Query::Row(_, pieces) => pieces.iter().try_for_each(|piece| piece.fmt(out)),
            Query::Or(piece, _) => piece.fmt(out),
        }
    }
}

fn text(text: impl Into<String>) -> Query {
    Query::Text(text.into())
}

/// A piece that can be left out.
fn optional(name: &str, piece: String) -> Query {
    Query::Row(name.to_owned(), vec![text(piece)]).or(text(""))
}

/// Returns an optional pipeline stage. The stage's first word is the name of its feature.
fn stage(stage: &str) -> Query {
    let name = match stage.split(' ').next().unwrap_or_default() {
        "logfmt" if stage.contains(',') => "named logfmt",
        word => word,
    };
    optional(name, format!(" | {stage}"))
}

pub(super) struct Generator {
    random: Random,
    start_s: u64,
}

impl Generator {
    pub(super) fn new(seed: u64, start_s: u64) -> Generator {
        Generator {
            random: Random::new(!seed),
            start_s,
        }
    }

    /// Returns the next query and a request for it. The caller must put the query's text into the request's first
    /// parameter.
    pub(super) fn next(&mut self) -> (Query, Request) {
        let from_s = self.start_s + self.random.below(LENGTH_S) - 20;
        match self.random.below(100) {
            0 => (text(self.pick(INVALID)), Request::range("", from_s, from_s + 60)),
            1..48 => {
                let limit = *self.random.pick(&[1, 7, 40, ALL_LINES, ALL_LINES]);
                let request = Request::range("", from_s, from_s + 100 + self.random.below(400));
                let mut request = request
                    .with("limit", limit)
                    .with("direction", self.pick(&["forward", "backward"]));
                request.categorizes = self.random.percent(30);
                (self.pipeline(limit < ALL_LINES, 85), request)
            }
            48..70 => {
                let query = self.metric();
                let sort = self.pick(&["sort", "sort_desc"]);
                // Queries with an operator are not sorted, because a division may return NaN, and Loki doesn't define
                // where NaN sorts.
                let sorts = self.random.percent(10) && !query.names().contains(&"operator");
                (
                    if sorts {
                        query.inside(sort, &format!("{sort}("), ")")
                    } else {
                        query
                    },
                    Request::instant("", from_s),
                )
            }
            _ => {
                let step_s = *self.random.pick(&[1, 15, 30, 60, 77]);
                // Align the start with the step, because Loki's frontend would do so anyway.
                let from_s = from_s / step_s * step_s;
                let request = Request::range("", from_s, from_s + step_s * (1 + self.random.below(8)));
                (self.metric(), request.with("step", step_s))
            }
        }
    }

    fn pick(&mut self, from: &[&'static str]) -> &'static str {
        self.random.pick::<&str>(from)
    }

    fn pipeline(&mut self, needs_order: bool, parser_percent: u64) -> Query {
        let selectors = if self.random.percent(parser_percent - 30) {
            &SELECTORS[..7]
        } else {
            &SELECTORS
        };
        let (matchers, parsers) = *self.random.pick(selectors);
        let mut stages = Vec::new();
        while self.random.percent(22) {
            stages.push(self.line_filter());
        }
        if self.random.percent(parser_percent) {
            stages.extend(self.pick(parsers).split(" | ").map(stage));
        }
        while self.random.percent(50) {
            stages.push(match self.random.below(20) {
                0..7 => optional("label filter", format!(" | {}", self.label_filter())),
                7..11 => stage(self.pick(LABEL_CHANGES)),
                11..16 => stage(&format!("line_format `{}`", self.pick(TEMPLATES))),
                16 => stage(&format!("label_format made=`{}`", self.pick(TEMPLATES))),
                17 => stage(self.pick(&["decolorize", "logfmt"])),
                _ => self.line_filter(),
            });
        }
        // With `line_format`, lines with equal timestamps must be excluded too. Loki drops one of two such lines if
        // they are formatted to the same text.
        let needs_order = needs_order || stages.iter().any(|stage| stage.names() == ["line_format"]);
        let more = if needs_order { r#", env!="dev""# } else { "" };
        stages.insert(0, text(format!("{{{matchers}{more}}}")));
        Query::Row(String::new(), stages)
    }

    fn line_filter(&mut self) -> Query {
        let kinds = [
            (["|=", "!="], TEXTS),
            (["|=", "!="], TEXTS),
            (["|~", "!~"], REGEXES),
            (["|>", "!>"], PATTERNS),
        ];
        let (operators, operands) = *self.random.pick(&kinds);
        let operator = self.pick(&operators);
        if operands == TEXTS && self.random.percent(5) {
            return optional("ip", format!(" {operator} {}", self.pick(ADDRESSES)));
        }
        let first = self.pick(operands);
        let mut pieces = vec![text(format!(" {operator} {first}"))];
        while self.random.percent(20) {
            let other = self.pick(operands);
            // Loki ignores an `or` alternative that matches every line, so none is generated.
            if [first, other]
                .iter()
                .all(|operand| ![r#""""#, r#"".*""#].contains(operand))
            {
                pieces.push(optional("or", format!(" or {other}")));
            }
        }
        Query::Row(operator.to_owned(), pieces).or(text(""))
    }

    fn label_filter(&mut self) -> String {
        let [a, b, c] = [(); 3].map(|()| self.pick(LABEL_FILTERS));
        match self.random.below(14) {
            0 => format!("{a} and {b}"),
            1 => format!("{a}, {b}"),
            2 => format!("{a} or {b}"),
            3 => format!("{a} or {b} and {c}"),
            4 => format!("({a} or {b}) {c}"),
            _ => a.to_owned(),
        }
    }

    fn window(&mut self) -> Query {
        let mut pieces = vec![text(format!(" [{}]", self.pick(&RANGES)))];
        if self.random.percent(12) {
            pieces.push(optional(
                "offset",
                format!(" offset {}", self.pick(&["7s", "1m"])),
            ));
        }
        Query::Row(String::new(), pieces)
    }

    /// Usually returns a stage that drops lines with errors, because a single such line makes a metric query fail. In
    /// the other cases, returns an empty piece.
    fn without_errors(&mut self) -> Query {
        if self.random.percent(90) {
            optional("", r#" | __error__="""#.to_owned())
        } else {
            text("")
        }
    }

    fn of_lines(&mut self, function: &str) -> Query {
        let pieces = vec![
            text(format!("{function}(")),
            self.pipeline(false, 65),
            self.without_errors(),
            self.window(),
            text(")"),
        ];
        Query::Row(function.to_owned(), pieces)
    }

    fn of_values(&mut self) -> Query {
        let at = self.random.below(OF_VALUES.len() as u64) as usize;
        let function = OF_VALUES[at];
        let quantile = if function.starts_with("quantile") {
            self.pick(&["0, ", "0.5, ", "0.99, ", "1, "])
        } else {
            ""
        };
        let needs_order = ["first", "last"].iter().any(|name| function.starts_with(name));
        let mut pieces = vec![
            text(format!("{function}({quantile}")),
            self.pipeline(needs_order, 100),
        ];
        let operand = self.pick(UNWRAPPED);
        // Use `ratio` instead of bytes here, because the variance of large and nearly equal numbers depends on the
        // order of the additions.
        let operand = if function.starts_with("std") && operand.starts_with("bytes") {
            "ratio"
        } else {
            operand
        };
        pieces.extend([
            text(format!(" | unwrap {operand}")),
            self.without_errors(),
            self.window(),
            text(")"),
        ]);
        if at >= 3 && self.random.percent(70) {
            pieces.push(optional("grouping", format!(" {}", self.pick(GROUPINGS))));
        }
        Query::Row(format!("{function} of values"), pieces)
    }

    fn aggregated(&mut self) -> Query {
        let function = self.pick(&OF_LINES);
        let mut query = if self.random.percent(50) {
            self.of_lines(function)
        } else {
            self.of_values()
        };
        for percent in [70, 15] {
            if self.random.percent(percent) {
                let name = self.pick(&AGGREGATIONS);
                let grouping = self.pick(GROUPINGS);
                query = match self.random.below(4) {
                    0 => query.inside(name, &format!("{name}("), ")"),
                    1 => query.inside(name, &format!("{name}("), &format!(") {grouping}")),
                    _ => query.inside(name, &format!("{name} {grouping} ("), ")"),
                };
            }
        }
        query
    }

    fn metric(&mut self) -> Query {
        match self.random.below(20) {
            0 => self.ranked(),
            1..4 => self.of_two_vectors(),
            4..6 => {
                // The constants in `number` are far enough from every possible sum that a rounding error in a sum can't
                // change the result of a comparison.
                let operator = self.pick(&["+", "-", "*", "/", ">", "<=", "> bool", "!="]);
                let number = self.pick(&["0.01371", "2.000137", "-1.37e2"]);
                if self.random.percent(70) {
                    self.aggregated()
                        .inside("operator", "", &format!(" {operator} {number}"))
                } else {
                    self.aggregated()
                        .inside("operator", &format!("{number} {operator} "), "")
                }
            }
            6 => {
                let arguments = [
                    r#""tier", "$1-x", "env", "(pr|st).*""#,
                    r#""made", "${1}", "level", "(.*)""#,
                    r#""made", "a", "absent", """#,
                ];
                self.aggregated().inside(
                    "label_replace",
                    "label_replace(",
                    &format!(", {})", self.pick(&arguments)),
                )
            }
            7 => self.aggregated().inside("vector", "", " or vector(0)"),
            8 if self.random.percent(30) => text(self.pick(&[
                "vector(1)+vector(1)",
                "vector(1) + 2 * 3",
                "2 ^ 3 ^ 2 - vector(7) % 4",
            ])),
            _ => self.aggregated(),
        }
    }

    fn ranked(&mut self) -> Query {
        let name = self.pick(&["topk", "bottomk"]);
        let count = 1 + self.random.below(4);
        let grouping = self.pick(&["", " by (env)", " without (level, pod)"]);
        let source = self.pick(&[r#"{app="api"} | json"#, r#"{app="worker"} | logfmt"#]);
        let before =
            format!(r#"{name}{grouping} ({count}, max_over_time({source} | unwrap ratio | __error__="""#);
        Query::Row(
            name.to_owned(),
            vec![text(before), self.window(), text(") by (env, pod, level))")],
        )
    }

    fn of_two_vectors(&mut self) -> Query {
        let (left, right, matching) = *self.random.pick(&[
            ("env", "env", ""),
            ("", "", ""),
            ("env, app", "env", " on (env)"),
            ("env, app", "env, app", " ignoring (app)"),
            (
                "env, detected_level",
                "env, namespace",
                " on (env) group_left (namespace)",
            ),
            ("env", "env, pod", " ignoring (pod) group_right ()"),
            ("pod", "", " on () group_left ()"),
        ]);
        let operator = match self.random.below(3) {
            0 if !matching.contains("group") => self.pick(&["and", "or", "unless"]),
            1 => self.pick(&COMPARISONS),
            _ => self.pick(&ARITHMETIC),
        };
        let [left, right] = [left, right].map(|labels| {
            let counts = self.of_lines("count_over_time");
            Query::Row(
                String::new(),
                vec![text(format!("sum by ({labels}) (")), counts, text(")")],
            )
        });
        let pieces = vec![
            left.clone(),
            text(format!(" {operator}{matching} ")),
            right.clone(),
        ];
        Query::Row("operator".to_owned(), pieces).or(right).or(left)
    }
}
