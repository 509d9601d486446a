//! Draws a trace: a row for each span, with a bar on a common time axis.
//!
//! Names come last in a row, so that the bars stay aligned whatever the width of their characters.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use quorate_attribute::find;
use quorate_sorting::Order as _;
use quorate_span::{Span, Status};

use super::tree::{Root, Tree};
use crate::print::counted;
use crate::print::one_line;
use crate::time_range::{show_duration_ns, show_time_ns};

/// The minimum number of siblings with the same service and name that are folded. Folding shows the longest of these
/// spans as usual, and all others in one shared row.
const MIN_FOLDED: usize = 5;
/// The maximum number of indentation levels. Deeper spans are not indented further, and show their depth as a number.
const MAX_INDENTED_LEVELS: usize = 10;
/// How many failed spans are listed with their messages.
const MAX_LISTED_ERRORS: usize = 5;
/// The width of a duration, in characters. `MARK_WIDTH` is the width of an error mark with the spaces around it.
const DURATION_WIDTH: usize = 8;
const MARK_WIDTH: usize = 3;

/// How a trace is drawn.
#[derive(Debug, Clone, Copy)]
pub(super) struct Style {
    /// The width of a line, in characters.
    pub(super) width: usize,
    pub(super) color: bool,
    /// Whether to show everything, without folding spans or shortening texts.
    pub(super) all: bool,
}

/// What a row shows.
enum Row {
    Span(usize),
    /// Siblings with the same service and name, without their descendants.
    Folded(Vec<usize>),
}

struct Waterfall<'a> {
    spans: &'a [Span],
    tree: Tree,
    style: Style,
    start_ns: u64,
    duration_ns: u64,
    bar_width: usize,
}

/// Draws the lines of a trace. Text from users is escaped.
pub(super) fn draw(spans: &[Span], style: Style) -> String {
    let Some(first) = spans.iter().min_by_key(|span| span.start_ns) else {
        return "no spans\n".to_owned();
    };
    let waterfall = Waterfall {
        spans,
        tree: Tree::new(spans),
        style,
        start_ns: first.start_ns,
        duration_ns: spans
            .iter()
            .map(|span| span.end_ns() - first.start_ns)
            .max()
            .unwrap_or(0),
        bar_width: (style.width * 3 / 10).clamp(16, 80),
    };
    let mut failed: Vec<_> = spans.iter().filter(|span| span.status == Status::Error).collect();
    // A failure propagates to the callers, which end later. So the failed span that ends first is closest to the cause.
    failed.order_by_key(|span| (span.end_ns(), Reverse(span.start_ns)));
    let services: HashSet<_> = spans.iter().map(Span::service).collect();
    let mut out = format!(
        "Trace {} at {}\n{}, {}, {}\n\n{}\n",
        first.trace_id,
        show_time_ns(first.start_ns),
        counted(spans.len() as u64, "span"),
        counted(services.len() as u64, "service"),
        counted(failed.len() as u64, "error"),
        waterfall.axis(),
    );
    let has_folded = waterfall.push_rows(&mut out);
    out += "\n█ critical path   ░ other spans   ✗ error\n";
    if has_folded {
        out += "Alike spans share a row; --all shows each.\n";
    }
    waterfall.push_errors(&mut out, &failed);
    out
}

impl Waterfall<'_> {
    fn axis(&self) -> String {
        let end = format!(" {}", show_duration_ns(self.duration_ns));
        let width = self.bar_width - 2;
        format!("0 {end:─>width$} {:>DURATION_WIDTH$}   service: span", "duration")
    }

    /// Returns the rows for a list of siblings. Spans with errors in their subtree are folded separately from spans
    /// without errors.
    fn rows(&self, siblings: &[usize]) -> Vec<Row> {
        if self.style.all || siblings.len() < MIN_FOLDED {
            return siblings.iter().copied().map(Row::Span).collect();
        }
        let key = |at: usize| {
            let span = &self.spans[at];
            (
                span.service(),
                &*span.name,
                self.tree.has_error[at],
                self.tree.root_kind[at],
            )
        };
        let mut groups: HashMap<_, Vec<usize>> = HashMap::new();
        for &at in siblings {
            groups.entry(key(at)).or_default().push(at);
        }
        let mut rows = Vec::new();
        for &at in siblings {
            if groups.get(&key(at)).is_some_and(|group| group.len() < MIN_FOLDED) {
                rows.push(Row::Span(at));
            } else if let Some(mut group) = groups.remove(&key(at)) {
                let longest = group
                    .iter()
                    .copied()
                    .min_by_key(|at| Reverse(self.spans[*at].duration_ns));
                group.retain(|at| Some(*at) != longest);
                rows.extend(longest.map(Row::Span));
                rows.push(Row::Folded(group));
            }
        }
        rows
    }

    /// Appends all rows to `out`, and returns whether any row is folded.
    fn push_rows(&self, out: &mut String) -> bool {
        let mut has_folded = false;
        // For each level, the rows that are still to come.
        let mut levels = vec![self.rows(&self.tree.roots).into_iter()];
        while let Some(level) = levels.last_mut() {
            let Some(row) = level.next() else {
                levels.pop();
                continue;
            };
            let depth = levels.len() - 1;
            let mut guides = String::new();
            for (at, level) in levels.iter().enumerate().skip(1).take(MAX_INDENTED_LEVELS) {
                guides += match (at == depth, level.len() > 0) {
                    (true, true) => "├ ",
                    (true, false) => "└ ",
                    (false, true) => "│ ",
                    (false, false) => "  ",
                };
            }
            if depth > MAX_INDENTED_LEVELS {
                guides += &format!("[depth {depth}] ");
            }
            match row {
                Row::Span(at) => {
                    *out += &self.line(&[at], &guides);
                    levels.push(self.rows(&self.tree.children[at]).into_iter());
                }
                Row::Folded(group) => {
                    *out += &self.line(&group, &format!("{guides}{} more × ", group.len()));
                    has_folded = true;
                }
            }
        }
        has_folded
    }

    /// Formats the row of one span, or of several folded spans with the longest of their durations.
    fn line(&self, members: &[usize], prefix: &str) -> String {
        let at = members[0];
        let span = &self.spans[at];
        let longest_ns = members
            .iter()
            .map(|at| self.spans[*at].duration_ns)
            .max()
            .unwrap_or(0);
        let (bound, has_failed) = match members.len() {
            1 => ("", span.status == Status::Error),
            _ => ("≤", self.tree.has_error[at]),
        };
        let note = match self.tree.root_kind[at] {
            Some(Root::MissingParent) => "(parent missing) ",
            Some(Root::Cycle) => "(cycle of parents) ",
            Some(Root::Real) | None => "",
        };
        let text = format!("{prefix}{note}{}: {}", span.service(), span.name);
        let room = self
            .style
            .width
            .saturating_sub(self.bar_width + 1 + DURATION_WIDTH + MARK_WIDTH);
        let line = format!(
            "{} {:>DURATION_WIDTH$} {} {}",
            self.bar(members),
            format!("{bound}{}", show_duration_ns(longest_ns)),
            if has_failed { '✗' } else { ' ' },
            self.fitted(&text, room),
        );
        if has_failed && self.style.color {
            format!("\x1b[31m{line}\x1b[0m\n")
        } else {
            line + "\n"
        }
    }

    /// Draws the bar of the spans in `members`. Each span covers at least one cell.
    fn bar(&self, members: &[usize]) -> String {
        let width = self.bar_width as u128;
        let all_ns = u128::from(self.duration_ns.max(1));
        let scaled = |time_ns: u64| u128::from(time_ns - self.start_ns) * width;
        let mut cells = vec![' '; self.bar_width];
        for &at in members {
            let first = (scaled(self.spans[at].start_ns) / all_ns).min(width - 1);
            let end = scaled(self.spans[at].end_ns()).div_ceil(all_ns).max(first + 1);
            for cell in &mut cells[first as usize..end as usize] {
                *cell = if self.tree.is_critical[at] || *cell == '█' {
                    '█'
                } else {
                    '░'
                };
            }
        }
        cells.into_iter().collect()
    }

    /// Escapes a text. Unless `style.all` is set, also shortens the text to `room` characters.
    fn fitted(&self, text: &str, room: usize) -> String {
        // Enforce a minimum width. In a narrow terminal, a wrapped line is better than a line without a name.
        let room = room.max(2 * MAX_INDENTED_LEVELS + 30);
        let text = one_line(text);
        if self.style.all || text.chars().count() <= room {
            text
        } else {
            text.chars().take(room - 1).chain(['…']).collect()
        }
    }

    fn push_errors(&self, out: &mut String, failed: &[&Span]) {
        if failed.is_empty() {
            return;
        }
        *out += "\nErrors, by the end of their spans:\n";
        let listed = if self.style.all {
            failed.len()
        } else {
            MAX_LISTED_ERRORS
        };
        for span in failed.iter().take(listed) {
            let time = show_duration_ns(span.end_ns() - self.start_ns);
            let reason = reason(span);
            let colon = if reason.is_empty() { "" } else { ": " };
            let text = format!(
                "{time:>DURATION_WIDTH$}  {}  {}: {}{colon}{reason}",
                span.span_id,
                span.service(),
                span.name
            );
            *out += &(self.fitted(&text, 2 * self.style.width) + "\n");
        }
        if failed.len() > listed {
            *out += &format!("and {} more\n", failed.len() - listed);
        }
    }
}

/// Returns why a span has failed: its status message if it has one, otherwise its last exception, and otherwise its
/// HTTP status. The result is empty if the span has none of them.
fn reason(span: &Span) -> String {
    if !span.status_message.is_empty() {
        return span.status_message.to_string();
    }
    let exception = span.events.iter().rfind(|event| &*event.name == "exception");
    let parts = ["exception.type", "exception.message"].into_iter();
    let parts = parts.filter_map(|key| Some(find(&exception?.attributes, key)?.to_string()));
    let parts: Vec<_> = parts.filter(|part| !part.is_empty()).collect();
    let mut keys = ["http.response.status_code", "http.status_code"].into_iter();
    match keys.find_map(|key| find(&span.attributes, key)) {
        Some(code) if parts.is_empty() => format!("HTTP {code}"),
        _ => parts.join(": "),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use quorate_attribute::{Attribute, SERVICE_NAME, Stream};
    use quorate_span::{Event, SpanId};

    use super::*;

    const STYLE: Style = Style {
        width: 100,
        color: false,
        all: false,
    };

    /// Builds a span from a text of the form `service: name`. A `parent` of 0 means no parent.
    fn span(id: u64, parent: u64, text: &str, start_ms: u64, duration_ms: u64) -> Span {
        let (service, name) = text.split_once(": ").unwrap();
        Span {
            stream: Arc::new(Stream {
                resource: vec![Attribute::new(SERVICE_NAME, service)],
                ..Stream::default()
            }),
            span_id: SpanId(id),
            parent_id: (parent > 0).then_some(SpanId(parent)),
            name: name.into(),
            start_ns: start_ms * 1_000_000,
            duration_ns: duration_ms * 1_000_000,
            ..Span::default()
        }
    }

    fn failed(span: Span, message: &str) -> Span {
        Span {
            status: Status::Error,
            status_message: message.into(),
            ..span
        }
    }

    #[test]
    fn it_shows_the_tree_the_critical_path_errors_and_folded_siblings() {
        let mut spans = vec![
            failed(span(1, 0, "shop: POST /checkout", 0, 300), ""),
            span(2, 1, "cart: load", 10, 130),
            span(3, 1, "ads: suggest", 20, 60),
            failed(span(4, 1, "pay: charge", 150, 140), "card declined"),
            span(5, 1, "mail: send", 300, 0),
        ];
        spans.extend((0..6).map(|n| span(10 + n, 2, "db: SELECT", 10 + 20 * n, 10 + u64::from(n == 2) * 10)));
        let text = draw(&spans, STYLE);
        let expected = "\
11 spans, 6 services, 2 errors

0 ────────────────────── 300ms duration   service: span
██████████████████████████████    300ms ✗ shop: POST /checkout
 █████████████                    130ms   ├ cart: load
     ██                            20ms   │ ├ db: SELECT
 █ █   █ █ █                      ≤10ms   │ └ 5 more × db: SELECT
  ░░░░░░                           60ms   ├ ads: suggest
               ██████████████     140ms ✗ ├ pay: charge
                             ░      0ns   └ mail: send

█ critical path   ░ other spans   ✗ error
Alike spans share a row; --all shows each.

Errors, by the end of their spans:
   290ms  0000000000000004  pay: charge: card declined
   300ms  0000000000000001  shop: POST /checkout
";
        assert_eq!(text.split_once('\n').unwrap().1, expected, "\n{text}");
        assert_eq!(
            draw(&spans, Style { all: true, ..STYLE })
                .matches("db: SELECT")
                .count(),
            6
        );
    }

    #[test]
    fn an_error_without_a_message_gives_its_exception_or_its_http_status() {
        let mut spans = [failed(span(1, 0, "s: get", 0, 1), "")];
        for key in ["http.status_code", "http.response.status_code"] {
            spans[0].attributes = vec![Attribute::new(key, 502)];
            assert!(draw(&spans, STYLE).ends_with("s: get: HTTP 502\n"));
        }
        spans[0].events.push(Event {
            time_ns: 0,
            name: "exception".into(),
            attributes: vec![
                Attribute::new("exception.message", "no\nkey"),
                Attribute::new("exception.type", "KeyError"),
            ],
            dropped_attributes: 0,
        });
        assert!(draw(&spans, STYLE).ends_with("s: get: KeyError: no\\nkey\n"));
        spans[0].status_message = "declined".into();
        assert!(draw(&spans, STYLE).ends_with("s: get: declined\n"));
    }

    #[test]
    fn a_sibling_with_an_error_below_it_is_not_folded_with_the_others() {
        let mut spans = vec![
            span(1, 0, "a: root", 0, 9),
            failed(span(2, 13, "c: cause", 0, 1), ""),
        ];
        spans.extend((10..16).map(|id| span(id, 1, "b: call", 0, 1)));
        let text = draw(&spans, STYLE);
        assert!(
            text.contains("4 more × b: call") && text.contains("✗   └ c: cause"),
            "{text}"
        );
        // Four similar siblings are not folded.
        assert!(!draw(&spans[..7], STYLE).contains("more ×"));
    }

    #[test]
    fn each_span_is_shown_once_despite_missing_parents_and_cycles() {
        let spans = [
            span(1, 99, "s: orphan", 0, 1),
            span(2, 2, "s: own parent", 1, 1),
            span(3, 4, "s: tail", 2, 1),
            span(4, 5, "s: first", 3, 1),
            span(5, 4, "s: second", 4, 1),
            span(1, 0, "s: same id", 5, 1),
        ];
        let text = draw(&spans, STYLE);
        let rows = text.lines().skip(4).take_while(|line| !line.is_empty());
        let names: Vec<String> = rows.map(|line| line.chars().skip(42).collect()).collect();
        let expected = [
            "s: same id",
            "(parent missing) s: orphan",
            "(cycle of parents) s: own parent",
            "(cycle of parents) s: first",
            "├ s: tail",
            "└ s: second",
        ];
        assert_eq!(names, expected, "{text}");
    }

    #[test]
    fn a_chain_of_ten_thousand_spans_keeps_its_lines_short() {
        let spans: Vec<_> = (1..=10_000)
            .map(|id| failed(span(id, id - 1, "s: step", 0, 1), ""))
            .collect();
        let text = draw(&spans, STYLE);
        assert!(text.contains("[depth 9999] s: step") && text.ends_with("and 9995 more\n"));
        assert!(text.lines().all(|line| line.chars().count() <= STYLE.width));
    }

    #[test]
    fn text_is_escaped_and_shortened_and_extreme_times_are_drawn() {
        let late = Span {
            start_ns: u64::MAX,
            duration_ns: u64::MAX,
            ..span(2, 1, &format!("s: {}", "é".repeat(500)), 0, 0)
        };
        let spans = [failed(span(1, 0, "\x1b[2J: a\nb", 0, 0), "\u{202e}\r"), late];
        let text = draw(&spans, Style { width: 40, ..STYLE });
        assert!(
            text.contains(r"\u001b[2J: a\nb: \u202e\u000d") && text.contains("é…\n"),
            "{text}"
        );
        assert!(!text.contains('\x1b'));
        assert!(draw(&spans[..1], Style { color: true, ..STYLE }).contains("\x1b[31m█"));
    }
}
