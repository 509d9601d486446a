//! What a query of a dashboard or a template may read.
//!
//! Such a query isn't valid PromQL until its variables are filled in, and it may have an error that its author will
//! correct. It is therefore only tokenized, not parsed. The result may include more than the query reads, but never
//! less.

use std::collections::BTreeSet;

use quorate_query::parse::quote;
use quorate_query::parse_duration;
use quorate_series::MatchOp;

use super::tokens::{Token, is_quote, tokens};
use super::variables::{ANY, Piece, Variables, has_reference, pieces};
use crate::advise::run::NAME;

/// The results of these functions depend on the number or the times of samples.
pub(in crate::advise) const COUNTING: [&str; 5] = [
    "count_over_time",
    "sum_over_time",
    "changes",
    "resets",
    "timestamp",
];
/// The functions that commute with a sum: `sum(f(x))` equals `f` applied to the sum of the series.
const ADDITIVE: [&str; 3] = ["rate", "irate", "increase"];
/// The keywords that may be followed by a list of labels.
const GROUPING: [&str; 6] = ["by", "without", "on", "ignoring", "group_left", "group_right"];
/// The keywords that are followed by an operand.
const OPERATORS: [&str; 5] = ["and", "or", "unless", "bool", "atan2"];

/// The metrics that a selector may read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Selection {
    Name(String),
    /// The metrics whose whole name matches this regular expression.
    Pattern(String),
    /// The metrics that have a series matching this selector, which names no metric.
    Selector(String),
    /// The metrics can't be determined from the query.
    Unknown,
}

#[derive(Debug, Default)]
pub(super) struct Reading {
    /// The query's selections. The flag is true if the query only sums a selection's series, and so needs no labels
    /// other than `labels`.
    pub selections: BTreeSet<(Selection, bool)>,
    /// The labels by which the query filters or groups. [`ANY`] stands for all labels.
    pub labels: BTreeSet<String>,
    /// The query's shortest fixed range, or 0 if it needs every sample.
    pub shortest_range_ms: Option<i64>,
}

/// A matcher as it is written.
struct Condition<'t> {
    label: &'t str,
    op: MatchOp,
    value: &'t str,
}

impl Reading {
    pub(super) fn of(query: &str, variables: &Variables<'_>) -> Reading {
        let mut reading = Reading::default();
        reading.scan(query, variables, true);
        reading
    }

    fn scan(&mut self, query: &str, variables: &Variables<'_>, is_whole: bool) {
        let tokens = tokens(query);
        let has_stray_quote = tokens.contains(&Token::StrayQuote);
        if has_stray_quote {
            self.scan(&query.replace(is_quote, " "), variables, false);
        }
        let may_sum = is_whole && !has_stray_quote && !tokens.iter().any(|one| is_among(one, &["without"]));
        let mut at = 0;
        while let Some(token) = tokens.get(at) {
            let next = tokens.get(at + 1);
            at = match token {
                _ if is_among(token, &GROUPING) => self.grouping(&tokens, at + 1, variables),
                _ if is_among(token, &OPERATORS) => at + 1,
                _ if is_among(token, &["offset"]) && matches!(next, Some(Token::Word(_))) => at + 2,
                Token::Word(_) | Token::Sign('{') => self.selector(&tokens, at, variables, may_sum),
                Token::Range(range) => {
                    self.range(range, variables);
                    at + 1
                }
                _ => at + 1,
            };
        }
    }

    fn range(&mut self, range: &str, variables: &Variables<'_>) {
        for range in variables.expand(range) {
            let range = range.split(':').next().unwrap_or_default().trim();
            if let Some(range_ms) = parse_duration(range).ok().filter(|range_ms| *range_ms > 0) {
                self.shorten(range_ms);
            }
        }
    }

    fn shorten(&mut self, range_ms: i64) {
        self.shortest_range_ms = Some(range_ms.min(self.shortest_range_ms.unwrap_or(range_ms)));
    }

    /// Reads the list of labels that begins at `at`, if there is one, and returns the index of the next token to read.
    fn grouping(&mut self, tokens: &[Token<'_>], at: usize, variables: &Variables<'_>) -> usize {
        if tokens.get(at) != Some(&Token::Sign('(')) {
            return at;
        }
        let list = &tokens[at + 1..];
        let list = &list[..list.iter().take_while(|token| is_in_list(token)).count()];
        for label in list.iter().filter_map(text_of) {
            self.label(label, variables);
        }
        let end = at + 1 + list.len();
        // If the closing parenthesis is missing, the list's tokens are read again, because one of them may be the name
        // of a metric.
        if tokens.get(end) == Some(&Token::Sign(')')) {
            end
        } else {
            at
        }
    }

    pub(super) fn label(&mut self, written: &str, variables: &Variables<'_>) {
        for label in variables.expand(written) {
            if label.contains(ANY) {
                self.labels.insert(ANY.into());
            } else if has_reference(written) {
                // The expanded text is tokenized, because a variable may hold several labels, or whole matchers.
                self.labels
                    .extend(tokens(&label).iter().filter_map(text_of).map(str::to_owned));
            }
            self.labels.insert(label);
        }
    }

    /// Reads the word or the braces at `start`, and returns the index of the token that follows them.
    fn selector(
        &mut self,
        tokens: &[Token<'_>],
        start: usize,
        variables: &Variables<'_>,
        may_sum: bool,
    ) -> usize {
        let mut found = Vec::new();
        let mut conditions = Vec::new();
        let mut at = start;
        if let Token::Word(word) = tokens[at] {
            at += 1;
            let is_called = tokens
                .get(at)
                .is_some_and(|next| *next == Token::Sign('(') || is_among(next, &GROUPING[..2]));
            found = self.word(word, variables);
            if is_called {
                found.retain(|one| matches!(one, Selection::Name(_)));
            }
        }
        if tokens.get(at) == Some(&Token::Sign('{')) {
            let mut loose = Vec::new();
            at = braces(tokens, at + 1, &mut conditions, &mut loose);
            for condition in &conditions {
                self.label(condition.label, variables);
            }
            let is_named = !found.is_empty() && !found.contains(&Selection::Unknown);
            for token in loose {
                found.extend(self.loose(token, is_named, variables));
            }
            found.extend(names(&conditions, variables));
            if found.is_empty() {
                found.push(Selection::Unknown);
            }
        }
        if found.contains(&Selection::Unknown) {
            found.retain(|one| *one != Selection::Unknown);
            found.extend(without_name(&conditions, variables));
        }
        let is_summed = may_sum && is_summed(&tokens[..start], &tokens[at..]);
        self.selections
            .extend(found.into_iter().map(|one| (one, is_summed)));
        at
    }

    /// Returns the metrics that a word may name. Functions and numbers count as names too, which is harmless.
    fn word(&mut self, word: &str, variables: &Variables<'_>) -> Vec<Selection> {
        let mut found = Vec::new();
        for text in variables.expand(word) {
            if COUNTING.contains(&text.as_str()) {
                self.shorten(0);
            }
            if has_reference(word) && tokens(&text) != [Token::Word(&text)] {
                self.scan(&text, &Variables::new(&[]), false);
            } else {
                found.push(selection(&text, MatchOp::Eq));
            }
        }
        // In `metric[[range]]`, the double brackets look like a variable, but may be a mistyped range. So `metric`
        // counts as a name too.
        if let Some(Piece::Literal(name)) = pieces(word).next().filter(|_| word.contains("[[")) {
            found.push(Selection::Name(name.to_owned()));
        }
        found
    }

    /// Reads an item in braces that has no operator: a quoted name, or a variable that holds matchers.
    fn loose(&mut self, token: &Token<'_>, is_named: bool, variables: &Variables<'_>) -> Vec<Selection> {
        let written = text_of(token).unwrap_or_default();
        if matches!(token, Token::Text(_)) || !has_reference(written) {
            let names = variables.expand(written);
            return names.iter().map(|name| selection(name, MatchOp::Eq)).collect();
        }
        self.label(written, variables);
        if !is_named {
            for matchers in variables.expand(written) {
                self.scan(&format!("{{{matchers}}}"), &Variables::new(&[]), false);
            }
        }
        Vec::new()
    }
}

fn is_among(token: &Token<'_>, words: &[&str]) -> bool {
    matches!(token, Token::Word(word) if words.iter().any(|one| one.eq_ignore_ascii_case(word)))
}

fn is_in_list(token: &Token<'_>) -> bool {
    matches!(token, Token::Word(_) | Token::Text(_) | Token::Sign(','))
}

fn text_of<'t>(token: &'t Token<'_>) -> Option<&'t str> {
    match token {
        Token::Word(word) => Some(word),
        Token::Text(text) => Some(text),
        _ => None,
    }
}

/// Reads the inside of braces from `at` on. Matchers go to `conditions`, and items without an operator to `loose`.
/// Returns the index of the next token to read.
fn braces<'t, 'q>(
    tokens: &'t [Token<'q>],
    mut at: usize,
    conditions: &mut Vec<Condition<'t>>,
    loose: &mut Vec<&'t Token<'q>>,
) -> usize {
    while let Some(token) = tokens.get(at).filter(|token| is_in_list(token)) {
        at += 1;
        let Some(label) = text_of(token) else { continue };
        if let (Some(&Token::Match(op)), Some(value)) = (tokens.get(at), tokens.get(at + 1).and_then(text_of))
        {
            conditions.push(Condition { label, op, value });
            at += 2;
        } else {
            loose.push(token);
        }
    }
    at + usize::from(tokens.get(at) == Some(&Token::Sign('}')))
}

fn is_positive(op: MatchOp) -> bool {
    matches!(op, MatchOp::Eq | MatchOp::Re)
}

/// Returns the regular expression for the value of an `=` or `=~` matcher. Returns `None` if the value has no letter or
/// digit, and so says nothing about the name.
fn pattern(value: &str, op: MatchOp) -> Option<String> {
    let parts = value.split(ANY).map(|part| match op {
        MatchOp::Eq => regex_syntax::escape(part),
        _ => part.to_owned(),
    });
    value
        .contains(char::is_alphanumeric)
        .then(|| Vec::from_iter(parts).join("(?:.*)"))
}

fn selection(name: &str, op: MatchOp) -> Selection {
    if op == MatchOp::Eq && !name.contains(ANY) {
        return Selection::Name(name.to_owned());
    }
    pattern(name, op).map_or(Selection::Unknown, Selection::Pattern)
}

/// Returns the metrics that the `=` and `=~` matchers of `__name__` select.
fn names(conditions: &[Condition<'_>], variables: &Variables<'_>) -> Vec<Selection> {
    let mut found = Vec::new();
    for Condition { op, value, .. } in conditions
        .iter()
        .filter(|one| one.label == NAME && is_positive(one.op))
    {
        found.extend(variables.expand(value).iter().map(|name| selection(name, *op)));
    }
    found
}

/// Returns what a selector may read if its metric name is absent or unknown. If the selector's only restriction is a
/// variable of unknown value, the result has two parts. The first is the metrics that match the values of the variable
/// that are saved in the dashboard's file. The second is `Selection::Unknown`.
fn without_name(conditions: &[Condition<'_>], variables: &Variables<'_>) -> Vec<Selection> {
    let mut certain = Vec::new();
    let mut saved = Vec::new();
    let mut negative = Vec::new();
    let mut has_unknown = false;
    for &Condition { label, op, value } in conditions {
        let matcher = |op: MatchOp, value: &str| {
            format!(
                "{}{}{}",
                quote(label.as_bytes()),
                op.as_str(),
                quote(value.as_bytes())
            )
        };
        let is_literal = |text: &str| !has_reference(text) && !text.contains(ANY);
        if !is_literal(label) || (!is_positive(op) && !is_literal(value)) {
            has_unknown = true;
        } else if !is_positive(op) {
            negative.extend((label != NAME || !value.is_empty()).then(|| matcher(op, value)));
        } else if label != NAME {
            let values = variables.expand(value);
            let patterns: Vec<String> = values.iter().filter_map(|value| pattern(value, op)).collect();
            let is_certain = patterns.len() == values.len();
            has_unknown |= !is_certain;
            let list = if is_certain { &mut certain } else { &mut saved };
            list.extend((!patterns.is_empty()).then(|| matcher(MatchOp::Re, &patterns.join("|"))));
        }
    }
    let selector =
        |matchers: &[String]| Selection::Selector(format!("{{{},{NAME}!=\"\"}}", matchers.join(",")));
    if !certain.is_empty() || (!has_unknown && !negative.is_empty()) {
        certain.extend(negative);
        return vec![selector(&certain)];
    }
    let of_saved = (!saved.is_empty()).then(|| selector(&saved));
    of_saved.into_iter().chain([Selection::Unknown]).collect()
}

/// Whether the selector between `before` and `after` is the whole argument of a `sum`, either directly or inside a
/// function such as `rate`.
fn is_summed(mut before: &[Token<'_>], mut after: &[Token<'_>]) -> bool {
    if let ([earlier @ .., function, Token::Sign('(')], [Token::Range(_), Token::Sign(')'), later @ ..]) =
        (before, after)
        && is_among(function, &ADDITIVE)
    {
        before = earlier;
        after = later;
    }
    let ([earlier @ .., Token::Sign('(')], [Token::Sign(')'), ..]) = (before, after) else {
        return false;
    };
    before = earlier;
    if let [list @ .., Token::Sign(')')] = before {
        let labels = list.iter().rev().take_while(|token| is_in_list(token)).count();
        if let [earlier @ .., _by, Token::Sign('(')] = &list[..list.len() - labels] {
            before = earlier;
        }
    }
    before.last().is_some_and(|token| is_among(token, &["sum"]))
}
