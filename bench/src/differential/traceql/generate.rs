//! Generates random TraceQL queries. Spaces surround every name and operator, so that a query can be rewritten word by
//! word.
//!
//! The queries avoid features that Quorate or Tempo refuses according to the reference. They also don't depend on the
//! exact values of `nestedSetLeft` and `nestedSetRight`, which vary with the order in which sibling spans are stored.

use super::data::{EDGE_S, EVENTS, FLOATS, INTEGERS, LENGTH_S, LINKED_SPAN, METHODS, NAMES, SERVICES, WORDS};
use crate::differential::tempo_api::{Request, Route};
use crate::random::Random;
use crate::spans::trace_id;

pub(super) const STRUCTURAL: [&str; 15] = [
    ">", ">>", "<", "<<", "~", "!>", "!>>", "!<", "!<<", "!~", "&>", "&>>", "&<", "&<<", "&~",
];
const ORDERS: [&str; 6] = ["=", "!=", "<", "<=", ">", ">="];
const PATTERNS: [&str; 6] = ["gr.*", "re", ".*e", "(?i)get.*", "red|blue|shop", "[a-cP].+"];
const DURATIONS: [&str; 7] = ["0s", "1ms", "100ms", "0.25s", "1s", "4s", "1m"];
/// The properties that are strings, with their values.
const TEXTS: [(&str, &[&str]); 15] = [
    ("name", &NAMES),
    ("span:name", &NAMES),
    ("rootName", &NAMES),
    ("resource.service.name", &SERVICES),
    (".service.name", &SERVICES),
    ("trace:rootService", &SERVICES),
    ("statusMessage", &WORDS),
    ("span.color", &WORDS),
    ("span.tags", &WORDS),
    ("span.mixed", &WORDS),
    (".shared", &WORDS),
    ("resource.zone", &WORDS),
    ("instrumentation:name", &WORDS),
    ("instrumentation.flavor", &WORDS),
    ("span.http.method", &METHODS),
];
const WHOLE_NUMBERS: [&str; 4] = ["span.size", "span.tries", "resource.cores", ".size"];
const OPERANDS: [&str; 7] = [
    "duration",
    "duration",
    "span.size",
    "span.ratio",
    "resource.cores",
    ".tries",
    "span:childCount",
];
const GROUPINGS: [&str; 16] = [
    "event:name",
    "traceDuration",
    "resource.service.name",
    "name",
    "status",
    "kind",
    "span.color",
    "span.size",
    "span.ratio",
    "span.cached",
    "span.mixed",
    ".shared",
    "resource.zone",
    "rootServiceName",
    "instrumentation:version",
    "span.http.method",
];
const OPTIONAL: [&str; 8] = [
    "span.color",
    "span.size",
    "span.tags",
    ".shared",
    "resource.zone",
    "instrumentation.flavor",
    "span.http.method",
    "span.absent",
];

/// A query, or a part of one.
#[derive(Debug, Clone, PartialEq)]
pub(super) enum Query {
    /// The condition between braces.
    Filter(String),
    /// Two span sets, or two pipelines, with an operator.
    Binary(Box<Query>, &'static str, Box<Query>),
    Pipeline(Vec<Query>),
    /// Any other stage.
    Stage(String),
}

impl std::fmt::Display for Query {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let operand = |query: &Query| match query {
            Query::Filter(_) => query.to_string(),
            _ => format!("( {query} )"),
        };
        match self {
            Query::Filter(condition) => write!(out, "{{ {condition} }}"),
            Query::Binary(left, operator, right) => {
                write!(out, "{} {operator} {}", operand(left), operand(right))
            }
            Query::Pipeline(stages) => {
                out.write_str(&Vec::from_iter(stages.iter().map(Query::to_string)).join(" | "))
            }
            Query::Stage(text) => out.write_str(text),
        }
    }
}

pub(super) struct Generator {
    random: Random,
    /// When the first traces begin.
    start_s: u64,
}

impl Generator {
    pub(super) fn new(seed: u64, start_s: u64) -> Generator {
        let random = Random::new(seed ^ 0x7ace);
        Generator { random, start_s }
    }

    fn pick(&mut self, from: &[&'static str]) -> &'static str {
        self.random.pick::<&str>(from)
    }

    pub(super) fn search(&mut self) -> (Query, Request) {
        let query = if self.random.percent(5) {
            let side =
                |this: &mut Generator| Box::new(Query::Pipeline(vec![this.filter(), this.aggregate()]));
            Query::Binary(side(self), self.operator(), side(self))
        } else {
            Query::Pipeline(self.stages(40))
        };
        (query, self.request(Route::Search))
    }

    pub(super) fn metrics(&mut self) -> (Query, Request) {
        let step_s = *self
            .random
            .pick(&[None, Some(7), Some(15), Some(30), Some(60), Some(300)]);
        let is_instant = self.random.percent(25);
        let request = self.request(if is_instant {
            Route::Instant
        } else {
            Route::Range(step_s)
        });
        let mut stages = self.stages(10);
        if self.random.percent(10) {
            let start_ns = (self.start_s + 120) * 1_000_000_000;
            let end_ns = (self.start_s + 420) * 1_000_000_000;
            let more = [
                String::new(),
                ", 20".to_owned(),
                format!(", 10, {start_ns}, {end_ns}"),
            ];
            let selection = self.span_test();
            let more = self.random.pick(&more);
            stages.push(Query::Stage(format!("compare( {{ {selection} }}{more} )")));
            return (Query::Pipeline(stages), request);
        }
        let operand = self.pick(&OPERANDS);
        let mut function = match self.random.below(8) {
            0 => "rate()".to_owned(),
            1 => "count_over_time()".to_owned(),
            2 => format!(
                "quantile_over_time( {operand} , {} )",
                self.pick(&["0.5", "0.9, 0.99", "0, 1"])
            ),
            3 => format!("histogram_over_time( {operand} )"),
            _ => format!(
                "{}_over_time( {operand} )",
                self.pick(&["sum", "min", "max", "avg"])
            ),
        };
        let at = self.random.below(GROUPINGS.len() as u64 - 1) as usize;
        match self.random.below(4) {
            0 => {}
            1 => function += &format!(" by ( {} )", GROUPINGS[at..at + 2].join(" , ")),
            _ => function += &format!(" by ( {} )", self.pick(&GROUPINGS)),
        }
        match self.random.below(8) {
            0 | 1 => {
                function += &format!(
                    " | {}( {} )",
                    self.pick(&["topk", "bottomk"]),
                    1 + self.random.below(3)
                )
            }
            2 => function += &format!(" {} {}", self.pick(&ORDERS), self.pick(&["0", "2", "0.3"])),
            _ => {}
        }
        stages.push(Query::Stage(function));
        (Query::Pipeline(stages), request)
    }

    fn request(&mut self, route: Route) -> Request {
        let unit_s = *self.random.pick(&[1, EDGE_S, EDGE_S]);
        let start_s = self.start_s + self.random.below(LENGTH_S / 2 / unit_s) * unit_s;
        let end_s = start_s + (1 + self.random.below(LENGTH_S / unit_s)) * unit_s;
        Request {
            route,
            start_s,
            end_s,
        }
    }

    /// Returns a pipeline that begins with span sets. Each further stage is added with a probability of `percent`.
    fn stages(&mut self, percent: u64) -> Vec<Query> {
        let mut stages = vec![self.span_sets(2)];
        while stages.len() < 5 && self.random.percent(percent) {
            stages.push(match self.random.below(10) {
                0..4 => self.aggregate(),
                4..6 => Query::Stage(format!("by( {} )", self.pick(&GROUPINGS))),
                6 => Query::Stage("coalesce()".to_owned()),
                7 => Query::Stage(format!(
                    "select( {} , {} )",
                    self.pick(&GROUPINGS),
                    self.pick(&OPTIONAL)
                )),
                _ => self.span_sets(1),
            });
        }
        stages
    }

    fn aggregate(&mut self) -> Query {
        let function = self.pick(&["avg", "min", "max", "sum"]);
        let operand = self.pick(&OPERANDS);
        let (value, bound) = match operand {
            _ if self.random.percent(40) => ("count()".to_owned(), self.pick(&["1", "2", "3"])),
            "duration" => (format!("{function}( {operand} )"), self.pick(&DURATIONS)),
            _ => (
                format!("{function}( {operand} )"),
                self.pick(&["0", "1.5", "2", "7"]),
            ),
        };
        Query::Stage(format!("{value} {} {bound}", self.pick(&ORDERS)))
    }

    fn operator(&mut self) -> &'static str {
        let is_structural = self.random.percent(75);
        self.pick(if is_structural { &STRUCTURAL } else { &["&&", "||"] })
    }

    fn span_sets(&mut self, depth: u32) -> Query {
        if depth == 0 || !self.random.percent(15 * u64::from(depth)) {
            return self.filter();
        }
        let left = Box::new(self.span_sets(depth - 1));
        Query::Binary(left, self.operator(), Box::new(self.span_sets(depth - 1)))
    }

    fn filter(&mut self) -> Query {
        Query::Filter(match self.random.below(20) {
            0..3 => "true".to_owned(),
            3 => format!("{} && {}", self.item_test(), self.item_test()),
            _ => self.condition(2),
        })
    }

    fn condition(&mut self, depth: u32) -> String {
        match self.random.below(if depth == 0 { 12 } else { 18 }) {
            0 => self.item_test(),
            1 => self.tree_test(),
            2..12 => self.span_test(),
            12 => format!("!( {} )", self.condition(depth - 1)),
            13 => format!(
                "( {} || {} )",
                self.condition(depth - 1),
                self.condition(depth - 1)
            ),
            _ => {
                let left = self.condition(depth - 1);
                format!(
                    "{left} {} {}",
                    self.pick(&["&&", "&&", "||"]),
                    self.condition(depth - 1)
                )
            }
        }
    }

    fn text_test(&mut self, name: &str, values: &[&'static str]) -> String {
        match self.random.below(8) {
            0..3 => format!("{name} = \"{}\"", self.pick(values)),
            3..6 => format!("{name} {} \"{}\"", self.pick(&ORDERS[1..]), self.pick(values)),
            _ => format!("{name} {} \"{}\"", self.pick(&["=~", "!~"]), self.pick(&PATTERNS)),
        }
    }

    fn span_test(&mut self) -> String {
        let order = self.pick(&ORDERS);
        let equality = self.pick(&ORDERS[..2]);
        let whole = self.pick(&WHOLE_NUMBERS);
        let number = *self.random.pick(&INTEGERS);
        let any = self.pick(&["span.size", "span.ratio", "span.mixed", "span.codes"]);
        let float = *self.random.pick(&FLOATS);
        match self.random.below(24) {
            0..8 => {
                let (name, values) = *self.random.pick(&TEXTS);
                self.text_test(name, values)
            }
            8 | 9 => format!("{whole} {order} {number}"),
            10 => format!("span.ratio {order} {float:?}"),
            11 => format!("{any} {order} {number}"),
            12 => format!("{any} {order} {float:?}"),
            13 => format!("{number} {order} {whole}"),
            14 => format!(
                "{whole} {} 3 {order} {number}",
                self.pick(&["+", "-", "*", "/", "%", "^"])
            ),
            15 => format!("{any} {order} {}", self.pick(&["span.tries", "resource.cores"])),
            16 | 17 => format!(
                "{} {order} {}",
                self.pick(&["duration", "traceDuration"]),
                self.pick(&DURATIONS)
            ),
            18 => format!("status {equality} {}", self.pick(&["error", "ok", "unset"])),
            19 => format!(
                "kind {equality} {}",
                self.pick(&["server", "client", "consumer", "unspecified"])
            ),
            20 => format!(
                "{} {equality} {}",
                self.pick(&["span.cached", "span.mixed"]),
                self.pick(&["true", "false"])
            ),
            21 => format!("- span.events * 2 {order} {number}"),
            _ => format!("{} {equality} nil", self.pick(&OPTIONAL)),
        }
    }

    fn tree_test(&mut self) -> String {
        let order = self.pick(&ORDERS);
        let equality = self.pick(&ORDERS[..2]);
        let trace = self.random.below(60);
        match self.random.below(8) {
            0..3 => format!("span:childCount {order} {}", self.random.below(4)),
            3 => "nestedSetParent < 0".to_owned(),
            4 => format!("nestedSetRight - nestedSetLeft {order} 3"),
            5 => format!("trace:id {equality} \"{:032x}\"", trace_id(trace)),
            _ => format!(
                "{} {equality} \"{:016x}\"",
                self.pick(&["span:id", "span:parentID"]),
                trace * 256 + 1
            ),
        }
    }

    fn item_test(&mut self) -> String {
        let order = self.pick(&ORDERS);
        let equality = self.pick(&ORDERS[..2]);
        let target = self.random.below(4);
        match self.random.below(10) {
            0..3 => self.text_test("event:name", &EVENTS),
            3 => self.text_test("event.level", &WORDS),
            4 => format!("event.attempt {order} {}", self.random.pick(&INTEGERS)),
            5 => format!("event:timeSinceStart {order} {}", self.pick(&DURATIONS)),
            6 => format!("{} {equality} nil", self.pick(&["event.level", "link.reason"])),
            7 => self.text_test("link.reason", &WORDS),
            8 => format!("link:traceID {equality} \"{:032x}\"", trace_id(target)),
            _ => format!("link:spanID {equality} \"{:016x}\"", LINKED_SPAN + target),
        }
    }
}
