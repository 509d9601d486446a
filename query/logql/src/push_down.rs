//! Translates as much of a query as possible into a filter, which the store can evaluate with the help of its index.

use quorate_attribute::Filter;
use quorate_attribute::{Comparison, Test};
use quorate_line::{EXTRACTED, LineField, LineFilter};
use quorate_series::{GoRegex, Matcher};
use regex_syntax::hir::{Class, Hir, HirKind};

use crate::error::QueryError;
use crate::syntax::tree::{
    Anywhere, Condition, ERROR, ERROR_DETAILS, Selection, Stage, TextFilter, TextTest, Written,
};

/// The maximum number of tests into which a regular expression is translated. More tests would be slower than running
/// the regular expression.
const MAX_TESTS: usize = 32;
/// The minimum length of a literal that is searched for separately. A shorter literal excludes too few lines to be
/// worth the search.
const MIN_LITERAL_BYTES: usize = 3;
const EVERY_LINE: LineFilter = Filter::All(Vec::new());

fn negated_if(is_negated: bool, filter: LineFilter) -> LineFilter {
    match filter {
        _ if !is_negated => filter,
        Filter::Not(inner) => *inner,
        _ => Filter::Not(Box::new(filter)),
    }
}

fn contains(part: &str) -> LineFilter {
    if part.is_empty() {
        EVERY_LINE
    } else {
        Filter::Test(LineField::Text, Test::Contains(part.into()))
    }
}

fn anchored(pattern: &str) -> Result<GoRegex, QueryError> {
    GoRegex::new_anchored(pattern).map_err(|error| QueryError::Invalid(error.to_string()))
}

/// Translates a matcher. `test` builds a filter that requires the label to exist and its value to pass a test.
///
/// A matcher treats a missing label as empty, but such a filter rejects it. So a matcher that accepts the empty value
/// is translated to "not (the label exists and doesn't match)".
fn of_matcher(matcher: &Matcher, test: impl Fn(Test) -> LineFilter) -> Result<LineFilter, QueryError> {
    let listed = matcher
        .positive_values()
        .filter(|values| values.count() <= MAX_TESTS);
    let compare = |comparison, value: &str| test(Test::Compare(comparison, value.into()));
    let positive = match (listed, matcher.positive_matches("")) {
        (Some(values), false) => Filter::any(values.iter().map(|value| compare(Comparison::Equal, value))),
        (Some(values), true) if values.count() == 1 => negated_if(true, compare(Comparison::NotEqual, "")),
        (_, true) if matcher.value() == ".*" => EVERY_LINE,
        (_, true) => negated_if(true, test(Test::DoesNotMatch(anchored(matcher.value())?))),
        (None, false) => test(Test::Matches(anchored(matcher.value())?)),
    };
    Ok(negated_if(matcher.is_negative(), positive))
}

fn of_selector(matchers: &[Matcher]) -> Result<Vec<LineFilter>, QueryError> {
    let of = |matcher: &Matcher| {
        of_matcher(matcher, |test| {
            Filter::Test(LineField::Label(matcher.name().into()), test)
        })
    };
    matchers.iter().map(of).collect()
}

/// Whether a label of this name can be looked up in the store. That is not so for the error labels and for names that
/// end in `_extracted`, which arise only when the query runs.
fn is_stored(name: &str) -> bool {
    !matches!(name, ERROR | ERROR_DETAILS) && !name.ends_with(EXTRACTED)
}

/// A necessary condition for a test: every line that passes the test also passes the filter.
struct Necessary {
    filter: LineFilter,
    /// Whether the filter is also sufficient, so that no other line passes it.
    is_exact: bool,
}

impl Necessary {
    fn inexact(filter: LineFilter) -> Necessary {
        Necessary {
            filter,
            is_exact: false,
        }
    }

    fn any(alternatives: impl Iterator<Item = Necessary>) -> Necessary {
        let mut is_exact = true;
        let filter = Filter::any(alternatives.map(|alternative| {
            is_exact &= alternative.is_exact;
            alternative.filter
        }));
        Necessary { filter, is_exact }
    }
}

/// Returns the letter of a class such as `[Ee]`. The case-insensitive classes of `k` and `s` don't qualify, because
/// each also contains a non-ASCII character.
fn letter_in_both_cases(hir: &Hir) -> Option<char> {
    let HirKind::Class(Class::Unicode(class)) = hir.kind() else {
        return None;
    };
    let [upper, lower] = class.ranges() else {
        return None;
    };
    let is_pair = upper.len() == 1 && lower.len() == 1 && upper.start().to_ascii_lowercase() == lower.start();
    is_pair.then_some(lower.start())
}

/// If a piece of a regular expression is a literal, returns its text and whether it ignores case.
fn literal(hir: &Hir) -> Option<(String, bool)> {
    match hir.kind() {
        HirKind::Literal(literal) => Some((str::from_utf8(&literal.0).ok()?.to_owned(), false)),
        _ => letter_in_both_cases(hir).map(|letter| (letter.into(), true)),
    }
}

fn add_pieces<'h>(hir: &'h Hir, pieces: &mut Vec<&'h Hir>) {
    match hir.kind() {
        HirKind::Empty => {}
        HirKind::Capture(capture) => add_pieces(&capture.sub, pieces),
        HirKind::Concat(inner) => inner.iter().for_each(|piece| add_pieces(piece, pieces)),
        _ => pieces.push(hir),
    }
}

/// Returns a condition that holds for every line in which the regular expression finds a match.
fn of_regex(hir: &Hir) -> Necessary {
    let mut pieces = Vec::new();
    add_pieces(hir, &mut pieces);
    // A piece at either end that may be empty, such as `.*`, doesn't affect whether a line matches.
    let matters =
        |piece: &&Hir| !matches!(piece.kind(), HirKind::Repetition(repetition) if repetition.min == 0);
    let end = pieces.iter().rposition(matters).map_or(0, |last| last + 1);
    let pieces = &pieces[pieces.iter().position(matters).unwrap_or(0)..end];
    let runs: Vec<_> = pieces
        .chunk_by(|one, next| literal(one).and(literal(next)).is_some())
        .collect();
    let of_run = |run: &[&Hir]| {
        let parts: Vec<_> = run.iter().filter_map(|piece| literal(piece)).collect();
        let text: String = parts.iter().map(|(text, _)| text.as_str()).collect();
        match run[0].kind() {
            HirKind::Alternation(alternatives) => Necessary::any(alternatives.iter().map(of_regex)),
            HirKind::Repetition(repetition) if repetition.min > 0 => {
                Necessary::inexact(of_regex(&repetition.sub).filter)
            }
            _ if text.is_empty() || text.len() < MIN_LITERAL_BYTES && runs.len() > 1 => {
                Necessary::inexact(EVERY_LINE)
            }
            _ if parts.iter().all(|(_, ignores_case)| !ignores_case) => Necessary {
                filter: contains(&text),
                is_exact: true,
            },
            _ => Necessary {
                filter: Filter::Test(LineField::Text, Test::ContainsIgnoringCase(text.into())),
                is_exact: parts.iter().all(|(text, ignores_case)| {
                    *ignores_case || !text.bytes().any(|byte| byte.is_ascii_alphabetic())
                }),
            },
        }
    };
    match runs.as_slice() {
        [] => Necessary {
            filter: EVERY_LINE,
            is_exact: true,
        },
        [only] => of_run(only),
        _ => Necessary::inexact(Filter::all(runs.iter().map(|run| of_run(run).filter))),
    }
}

fn count_tests(filter: &LineFilter) -> usize {
    match filter {
        Filter::All(inner) | Filter::Any(inner) => inner.iter().map(count_tests).sum(),
        Filter::Test(..) | Filter::Not(_) => 1,
    }
}

fn of_text_test(test: &Written<TextTest>) -> Necessary {
    match &test.compiled {
        TextTest::Contains(_) => Necessary {
            filter: contains(&test.source),
            is_exact: true,
        },
        TextTest::Regex(regex) => Some(of_regex(&regex.1))
            .filter(|necessary| count_tests(&necessary.filter) <= MAX_TESTS)
            .unwrap_or(Necessary::inexact(EVERY_LINE)),
        TextTest::Pattern(pattern) => {
            let literals = pattern
                .literals()
                .filter(|literal| literal.len() >= MIN_LITERAL_BYTES);
            Necessary::inexact(Filter::all(literals.take(MAX_TESTS).map(contains)))
        }
        TextTest::Ip(_) => Necessary::inexact(EVERY_LINE),
    }
}

fn of_text_filter(text_filter: &TextFilter) -> Necessary {
    let Necessary { filter, is_exact } = Necessary::any(text_filter.tests.iter().map(of_text_test));
    if text_filter.is_negated() && !is_exact {
        return Necessary::inexact(EVERY_LINE);
    }
    let filter = negated_if(text_filter.is_negated(), filter);
    Necessary { filter, is_exact }
}

fn of_anywhere(Anywhere { is_negated, text }: &Anywhere) -> Result<LineFilter, QueryError> {
    let has_case = |letter: char| letter.is_lowercase() || letter.is_uppercase();
    let test = if text.chars().any(|letter| !letter.is_ascii() && has_case(letter)) {
        let literal = text
            .chars()
            .map(|letter| format!("\\x{{{:x}}}", u32::from(letter)));
        Test::Matches(anchored(&format!("(?i).*{}.*", String::from_iter(literal)))?)
    } else {
        Test::ContainsIgnoringCase(text.as_str().into())
    };
    let tests = [LineField::Text, LineField::AnyValue].map(|field| Filter::Test(field, test.clone()));
    Ok(negated_if(*is_negated, Filter::any(tests)))
}

/// Returns a filter that passes every stored line that meets `condition`. It is valid only for a condition that comes
/// before any stage that creates labels.
fn of_condition(condition: &Condition) -> Result<LineFilter, QueryError> {
    Ok(match condition {
        Condition::Text(matcher)
            if is_stored(matcher.name()) && !matcher.matches_empty() && !matcher.is_negative() =>
        {
            let fields = [LineField::Label, LineField::Metadata].map(|field| field(matcher.name().into()));
            of_matcher(matcher, |test| {
                Filter::any(fields.clone().map(|field| Filter::Test(field, test.clone())))
            })?
        }
        Condition::And(both) => Filter::all([of_condition(&both[0])?, of_condition(&both[1])?]),
        Condition::Or(both) => Filter::any([of_condition(&both[0])?, of_condition(&both[1])?]),
        _ => EVERY_LINE,
    })
}

/// Splits a query into the filter that the store checks, and the stages that are left to run on the lines that pass it.
pub(crate) fn split(selection: &Selection) -> Result<(LineFilter, Vec<Stage>), QueryError> {
    let mut filters = of_selector(&selection.matchers)?;
    let mut stages = Vec::new();
    let mut has_stored_text = true;
    let mut has_stored_labels = true;
    for stage in &selection.stages {
        match stage {
            Stage::TextFilter(filter) if has_stored_text => {
                let necessary = of_text_filter(filter);
                filters.push(necessary.filter);
                if necessary.is_exact {
                    continue;
                }
            }
            Stage::Anywhere(filter) => {
                filters.push(of_anywhere(filter)?);
                continue;
            }
            Stage::LabelFilter(condition) if has_stored_labels => filters.push(of_condition(condition)?),
            _ => {}
        }
        has_stored_text &= !stage.changes_text();
        has_stored_labels &= !stage.makes_labels();
        stages.push(stage.clone());
    }
    Ok((Filter::all(filters), stages))
}

/// Translates the whole query into a filter, for a deletion. Fails if a stage can't be expressed exactly as a filter.
pub(crate) fn exact(selection: &Selection) -> Result<LineFilter, QueryError> {
    let mut filters = of_selector(&selection.matchers)?;
    for stage in &selection.stages {
        let refusal = QueryError::Invalid(format!(
            "a deletion can't have the stage `{stage}`; it takes a selector, the line filters |=, !=, |~ and !~, and \
             filters that compare labels or structured metadata with strings"
        ));
        filters.push(match stage {
            Stage::TextFilter(filter) => {
                let tests = filter.tests.iter().map(|test| exact_text_test(test, &refusal));
                negated_if(
                    filter.is_negated(),
                    Filter::any(tests.collect::<Result<Vec<_>, _>>()?),
                )
            }
            Stage::LabelFilter(condition) => exact_condition(condition, &refusal)?,
            _ => return Err(refusal),
        });
    }
    Ok(Filter::all(filters))
}

fn exact_text_test(test: &Written<TextTest>, refusal: &QueryError) -> Result<LineFilter, QueryError> {
    let necessary = of_text_test(test);
    match test.compiled {
        _ if necessary.is_exact => Ok(necessary.filter),
        TextTest::Regex(_) => {
            let whole = Test::Matches(anchored(&format!(".*(?-s:{}).*", test.source))?);
            Ok(Filter::all([
                necessary.filter,
                Filter::Test(LineField::Text, whole),
            ]))
        }
        _ => Err(refusal.clone()),
    }
}

fn exact_condition(condition: &Condition, refusal: &QueryError) -> Result<LineFilter, QueryError> {
    let each = |both: &[Condition; 2]| {
        Ok([
            exact_condition(&both[0], refusal)?,
            exact_condition(&both[1], refusal)?,
        ])
    };
    match condition {
        Condition::Text(matcher) if is_stored(matcher.name()) => of_matcher(matcher, |test| {
            let label = |test| Filter::Test(LineField::Label(matcher.name().into()), test);
            let metadata = Filter::Test(LineField::Metadata(matcher.name().into()), test.clone());
            Filter::any([
                label(test),
                Filter::all([negated_if(true, label(Test::Exists)), metadata]),
            ])
        }),
        Condition::And(both) => each(both).map(Filter::all),
        Condition::Or(both) => each(both).map(Filter::any),
        _ => Err(refusal.clone()),
    }
}
