//! Formats a tree as Loki's `format_query` does. `Display` writes one line, and `pretty` splits a long query into
//! several. The output differs from Loki's only where Loki's would change the meaning, for example by rounding a size.

use std::fmt::{self, Display, Formatter};

use quorate_go_template::go::format_duration_ns;
use quorate_promql::parse::format_duration;
use quorate_series::Matcher;
use quorate_series::number::format_number;
use quorate_series::quote::quote;

use super::tree::{
    Binary, Choice, Condition, Expr, Grouping, LabelParser, NewLabel, Quantity, Range, Selection, Stage,
    TextFilter, TextTest, Unwrap,
};
use crate::text::units;

/// An expression that is longer than this is split into several lines.
const LINE_BYTES: usize = 100;

fn quoted(text: &str) -> String {
    quote(text.as_bytes())
}

fn joined<T>(items: &[T], between: &str, show: impl Fn(&T) -> String) -> String {
    items.iter().map(show).collect::<Vec<_>>().join(between)
}

fn matcher(matcher: &Matcher) -> String {
    format!(
        "{}{}{}",
        matcher.name(),
        matcher.op().as_str(),
        quoted(matcher.value())
    )
}

fn size(bytes: u64) -> String {
    let power = bytes.max(1).ilog10() / 3;
    let count = bytes as f64 / 1000_u64.pow(power) as f64;
    let unit = ["B", "kB", "MB", "GB", "TB", "PB", "EB"][power as usize];
    let short = format!("{count:.*}{unit}", usize::from(power > 0 && count < 10.0));
    if units::bytes(&short).is_ok_and(|read| read == bytes) {
        short
    } else {
        format!("{bytes}B")
    }
}

impl Display for Condition {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Condition::Text(text) => out.write_str(&matcher(text)),
            Condition::Compare(name, op, quantity) => {
                let quantity = match *quantity {
                    Quantity::Number(value) => value.to_string(),
                    Quantity::DurationNs(value) => format_duration_ns(value),
                    Quantity::Bytes(value) => size(value),
                };
                write!(out, "{name}{}{quantity}", op.as_str())
            }
            Condition::Ip {
                name,
                is_negated,
                range,
            } => {
                let op = if *is_negated { "!=" } else { "=" };
                write!(out, "{name}{op}ip({})", quoted(&range.source))
            }
            Condition::And(both) => write!(out, "( {} , {} )", both[0], both[1]),
            Condition::Or(both) => write!(out, "( {} or {} )", both[0], both[1]),
        }
    }
}

impl Display for TextFilter {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let between = if self.is_negated() { self.operator } else { "or" };
        let tests = joined(&self.tests, &format!(" {between} "), |test| match test.compiled {
            TextTest::Ip(_) => format!("ip({})", quoted(&test.source)),
            _ => quoted(&test.source),
        });
        write!(out, "{} {tests}", self.operator)
    }
}

impl Display for LabelParser {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            LabelParser::Json => out.write_str("json"),
            LabelParser::JsonPaths(paths) => {
                let paths = joined(paths, ",", |(name, path)| {
                    format!("{name}={}", quoted(&path.source))
                });
                write!(out, "json {paths}")
            }
            LabelParser::Logfmt {
                is_strict,
                keeps_empty,
                keys,
            } => {
                let strict = if *is_strict { " --strict" } else { "" };
                let keep_empty = if *keeps_empty { " --keep-empty" } else { "" };
                let keys = joined(keys, ",", |(name, key)| format!("{name}={}", quoted(key)));
                out.write_str(format!("logfmt{strict}{keep_empty} {keys}").trim_end())
            }
            LabelParser::Pattern(pattern) => write!(out, "pattern {}", quoted(&pattern.source)),
            LabelParser::Regexp(regex) => write!(out, "regexp {}", quoted(&regex.source)),
        }
    }
}

impl Display for Stage {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let choice = |choice: &Choice| match choice {
            Choice::Name(name) => name.clone(),
            Choice::Matching(matching) => matcher(matching),
        };
        match self {
            Stage::TextFilter(filter) => filter.fmt(out),
            Stage::Anywhere(filter) => {
                let operator = if filter.is_negated { "!=" } else { "|=" };
                write!(out, "{operator} anywhere({})", quoted(&filter.text))
            }
            Stage::LabelFilter(condition) => write!(out, "| {condition}"),
            Stage::Parser(parser) => write!(out, "| {parser}"),
            Stage::Unpack => out.write_str("| unpack"),
            Stage::Decolorize => out.write_str("| decolorize"),
            Stage::LineFormat(format) => write!(out, "| line_format {}", quoted(&format.source)),
            Stage::LabelFormat(labels) => {
                let labels = joined(labels, ",", |(name, new)| match new {
                    NewLabel::Renamed(old) => format!("{name}={old}"),
                    NewLabel::Formatted(format) => format!("{name}={}", quoted(&format.source)),
                });
                write!(out, "| label_format {labels}")
            }
            Stage::Drop(choices) => write!(out, "| drop {}", joined(choices, ",", choice)),
            Stage::Keep(choices) => write!(out, "| keep {}", joined(choices, ",", choice)),
        }
    }
}

fn indent(level: usize) -> String {
    "  ".repeat(level)
}

impl Selection {
    fn selector(&self) -> String {
        format!("{{{}}}", joined(&self.matchers, ", ", matcher))
    }

    pub(crate) fn pretty(&self, level: usize) -> String {
        let whole = self.to_string();
        if whole.len() <= LINE_BYTES {
            return indent(level) + &whole;
        }
        let mut text = indent(level) + &self.selector();
        let are_filters =
            |one: &Stage, next: &Stage| matches!((one, next), (Stage::TextFilter(_), Stage::TextFilter(_)));
        for stages in self.stages.chunk_by(are_filters) {
            let start = format!("\n{}", indent(level + 1));
            let together = joined(stages, " ", Stage::to_string);
            text += &start;
            text += &if together.len() <= LINE_BYTES {
                together
            } else {
                joined(stages, &start, Stage::to_string)
            };
        }
        text
    }
}

impl Display for Selection {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        out.write_str(&self.selector())?;
        self.stages.iter().try_for_each(|stage| write!(out, " {stage}"))
    }
}

impl Unwrap {
    /// Formats `unwrap` and its filters, with `start` before each stage.
    fn show(&self, start: &str) -> String {
        let value = match self.conversion {
            Some((conversion, _)) => format!("{conversion}({})", self.name),
            None => self.name.clone(),
        };
        let filters = joined(&self.filters, "", |filter| format!("{start}| {filter}"));
        format!("{start}| unwrap {value}{filters}")
    }
}

impl Grouping {
    fn show(&self, comma: &str) -> String {
        let keyword = if self.is_without { "without" } else { "by" };
        format!(" {keyword} ({})", self.names.join(comma))
    }

    /// Formats the grouping. Returns an empty string for `by ()`, which is the default grouping of a vector
    /// aggregation.
    fn show_unless_default(&self, comma: &str) -> String {
        if self.is_without || !self.names.is_empty() {
            self.show(comma)
        } else {
            String::new()
        }
    }
}

impl Binary {
    fn operator(&self, comma: &str) -> String {
        let mut text = self.op.as_str().to_owned() + if self.returns_bool { " bool" } else { "" };
        if let Some(matching) = &self.matching {
            text += &format!(" {} ({}) ", matching.keyword, matching.names.join(comma));
            // The label list of `group_left` or `group_right` is written even if it is empty. Otherwise a right operand
            // in parentheses would be parsed as that list.
            if let Some((side, names)) = &matching.group {
                text += &format!("{side} ({})", names.join(comma));
            }
        }
        text
    }
}

impl Range {
    fn pretty(&self, level: usize) -> String {
        let start = format!("\n{}", indent(level + 1));
        let quantile = self
            .quantile
            .map(|quantile| format!("{start}{quantile},"))
            .unwrap_or_default();
        let unwrap = self
            .unwrap
            .as_ref()
            .map(|unwrap| unwrap.show(&format!("{start}  ")))
            .unwrap_or_default();
        let offset = match self.offset_ns {
            0 => String::new(),
            offset_ns if offset_ns > 0 && offset_ns % 1_000_000 == 0 => {
                format!(" offset {}", format_duration(offset_ns / 1_000_000))
            }
            offset_ns => format!(" offset {}", format_duration_ns(offset_ns)),
        };
        let grouping = self
            .grouping
            .as_ref()
            .map(|grouping| grouping.show(", "))
            .unwrap_or_default();
        let selection = self.selection.pretty(level + 1);
        let range = format_duration(self.range_ms);
        format!(
            "{}({quantile}\n{selection}{unwrap} [{range}]{offset}\n{}){grouping}",
            self.name,
            indent(level)
        )
    }
}

impl Display for Range {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        let quantile = self
            .quantile
            .map(|quantile| format!("{quantile},"))
            .unwrap_or_default();
        let unwrap = self
            .unwrap
            .as_ref()
            .map(|unwrap| unwrap.show(" "))
            .unwrap_or_default();
        write!(
            out,
            "{}({quantile}{}{unwrap}[{}]",
            self.name,
            self.selection,
            format_duration(self.range_ms)
        )?;
        if self.offset_ns != 0 {
            write!(out, " offset {}", format_duration_ns(self.offset_ns))?;
        }
        write!(
            out,
            "){}",
            self.grouping
                .as_ref()
                .map(|grouping| grouping.show(","))
                .unwrap_or_default()
        )
    }
}

impl Display for Expr {
    fn fmt(&self, out: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Expr::Number(value) => out.write_str(&format_number(*value)),
            Expr::Vector(value) if format!("{value:.6}").parse() == Ok(*value) => {
                write!(out, "vector({value:.6})")
            }
            Expr::Vector(value) => write!(out, "vector({value})"),
            Expr::Range(range) => range.fmt(out),
            Expr::Aggregation(it) => {
                let count = it.count.map(|count| format!("{count},")).unwrap_or_default();
                write!(
                    out,
                    "{}{}({count}{})",
                    it.name,
                    it.grouping.show_unless_default(","),
                    it.inner
                )
            }
            Expr::Binary(it) => match self.constant().filter(|value| value.is_finite()) {
                Some(value) => out.write_str(&format_number(value)),
                None => write!(out, "({} {} {})", it.left, it.operator(","), it.right),
            },
            Expr::LabelReplace(it) => {
                write!(
                    out,
                    "label_replace({},{})",
                    it.inner,
                    joined(&it.arguments, ",", |text| quoted(text))
                )
            }
        }
    }
}

impl Expr {
    pub(crate) fn pretty(&self, level: usize) -> String {
        let outer = indent(level);
        let inner = indent(level + 1);
        let whole = self.to_string();
        match self {
            Expr::Number(_) | Expr::Vector(_) => outer + &whole,
            _ if whole.len() <= LINE_BYTES => outer + &whole,
            Expr::Range(range) => outer + &range.pretty(level),
            Expr::Aggregation(it) => {
                let count = it
                    .count
                    .map(|count| format!("{inner}{count},\n"))
                    .unwrap_or_default();
                let grouping = it.grouping.show_unless_default(", ");
                format!(
                    "{outer}{}{grouping}(\n{count}{}\n{outer})",
                    it.name,
                    it.inner.pretty(level + 1)
                )
            }
            Expr::Binary(it) => {
                let side = |side: &Expr, is_chain: bool| match side {
                    Expr::Binary(_) if !is_chain && side.to_string().len() > LINE_BYTES => {
                        format!("{inner}(\n{}\n{inner})", side.pretty(level + 2))
                    }
                    _ => side.pretty(level + 1),
                };
                let is_chain =
                    matches!(&it.left, Expr::Binary(left) if left.op == it.op && it.op.as_str() != "^");
                format!(
                    "{}\n{outer}{}\n{}",
                    side(&it.left, is_chain),
                    it.operator(", "),
                    side(&it.right, false)
                )
            }
            Expr::LabelReplace(it) => {
                let arguments = joined(&it.arguments, "", |text| format!(",\n{inner}{}", quoted(text)));
                format!(
                    "{outer}label_replace(\n{}{arguments}\n{outer})",
                    it.inner.pretty(level + 1)
                )
            }
        }
    }
}
