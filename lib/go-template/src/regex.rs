//! The functions `match` and `reReplaceAll`. A search can't be interrupted, so its cost is estimated and charged before
//! it begins.
//!
//! The size of an expression is measured in *positions*: the number of its literal characters and character classes,
//! after counted repetitions such as `a{3}` are expanded.

use std::collections::VecDeque;
use std::sync::Arc;

use quorate_series::regex::Search;

use crate::budget::Budget;
use crate::error::ExecError;
use crate::value::Value;

/// The maximum number of compiled expressions that a run caches. It is large because templates that escape Markdown use
/// a separate short expression for each special character.
const KEPT: usize = 128;
/// The maximum number of cached expressions that have more than [`SHORT_POSITIONS`] positions. The regex engine may
/// build an internal cache of about a mebibyte for each such expression.
const KEPT_LONG: usize = 16;
const SHORT_POSITIONS: usize = 6;
/// The cost of compiling the smallest expression, in steps. Each position adds `COMPILE_STEPS_A_POSITION`.
const COMPILE_STEPS: usize = 100;
const COMPILE_STEPS_A_POSITION: usize = 2;
/// The memory of one position in all automata of an expression. Each group adds `GROUP_BYTES` per position.
const POSITION_BYTES: usize = 512;
const GROUP_BYTES: usize = 96;
/// The number of positions that a Unicode class such as `\pL` counts as. Its compiled form is about as large as this
/// many literal characters.
const UNICODE_CLASS_POSITIONS: usize = 200;
/// A search is charged one additional pass over the text for every this many positions. This is a compromise: a search
/// usually reads each byte once, but at worst once for each position.
const POSITIONS_A_BYTE: usize = 8;
/// With some expressions, each match can make the search read the rest of the text again. A replacement with such an
/// expression is charged one additional pass for every this many bytes of text.
const BYTES_A_RESTART: usize = 32;
/// The threshold for counting matches. `replace_all` first assumes the worst case, in which the expression matches
/// everywhere. If the replacements would then have at most this many bytes, it charges for that worst case. Otherwise
/// it counts the real matches, and charges for those.
const UNMEASURED_BYTES: usize = 4 << 10;

/// What the text of an expression reveals about its cost.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    /// The number of literal characters and character classes after counted repetitions are expanded.
    positions: usize,
    groups: usize,
    nesting: usize,
    /// Whether a search may read far beyond the match that it then reports, as with `.*x|a`.
    looks_ahead: bool,
}

struct Compiled {
    pattern: Arc<str>,
    size: Size,
    search: Search,
}

/// A cache of the compiled expressions that templates have used, the most recent first. A caller may keep it from one
/// run to the next.
#[derive(Default)]
pub struct Searches(VecDeque<Compiled>);

impl Searches {
    pub(crate) fn is_match(
        &mut self,
        pattern: &Arc<str>,
        text: &str,
        budget: &mut Budget,
    ) -> Result<Value, ExecError> {
        let compiled = self.compiled(pattern, budget)?;
        budget.work(compiled.size.work_of(text))?;
        Ok(Value::Bool(compiled.search.is_match(text)))
    }

    /// Replaces every match of `pattern` in `text`, as Go's `ReplaceAllString` does.
    pub fn replace_all(
        &mut self,
        pattern: &Arc<str>,
        replacement: &str,
        text: &Arc<str>,
        budget: &mut Budget,
    ) -> Result<Value, ExecError> {
        let Compiled { size, search, .. } = self.compiled(pattern, budget)?;
        budget.work(size.work_of(text))?;
        if !search.is_match(text) {
            return Ok(Value::Text(text.clone()));
        }
        let restarts = if size.looks_ahead {
            text.len() / BYTES_A_RESTART
        } else {
            0
        };
        let pass = size.work_of(text).saturating_mul(1 + restarts);
        let mut matches = text.len() + 1;
        let mut matched_bytes = text.len();
        if matches.saturating_mul(replacement.len()) > UNMEASURED_BYTES {
            budget.work(pass.saturating_mul(2))?;
            budget.room_for(2 * text.len())?;
            let unmatched_bytes = search.replace_all(text, "").len();
            matches = search.replace_all(text, "-").len() - unmatched_bytes;
            matched_bytes -= unmatched_bytes;
        }
        // Matches don't overlap, so each `$` in the replacement adds at most the total size of all matches.
        let referred_bytes = matched_bytes.saturating_mul(replacement.matches('$').count());
        let replaced_bytes = matches.saturating_mul(replacement.len());
        budget.work(pass)?;
        budget.work(replaced_bytes.saturating_mul(1 + size.groups / POSITIONS_A_BYTE))?;
        budget.room_for(
            text.len()
                .saturating_add(replaced_bytes)
                .saturating_add(referred_bytes),
        )?;
        Ok(search.replace_all(text, replacement).into())
    }

    fn compiled(&mut self, pattern: &Arc<str>, budget: &mut Budget) -> Result<&Compiled, ExecError> {
        budget.work(pattern.len())?;
        let known = self.0.iter().position(|known| known.pattern == *pattern);
        budget.work(known.unwrap_or(self.0.len()) * pattern.len())?;
        let compiled = match known.and_then(|at| self.0.remove(at)) {
            Some(compiled) => compiled,
            None => {
                let size = Size::of(pattern);
                // The regex compiler recurses for each nested group, with stack frames that are larger than this
                // crate's. So each level counts twice.
                budget.room_below(2 * size.nesting)?;
                budget.steps(COMPILE_STEPS + pattern.len())?;
                budget.steps(size.positions.saturating_mul(COMPILE_STEPS_A_POSITION))?;
                self.make_room();
                let kept = self.0.iter().map(|known| known.size.bytes());
                budget.room_for(kept.fold(size.bytes(), usize::saturating_add))?;
                Compiled {
                    search: Search::new(pattern).map_err(|error| ExecError::Regex(Box::new(error)))?,
                    pattern: pattern.clone(),
                    size,
                }
            }
        };
        self.0.push_front(compiled);
        Ok(&self.0[0])
    }

    fn make_room(&mut self) {
        let mut long = 0;
        self.0.truncate(KEPT - 1);
        self.0.retain(|known| {
            let is_long = known.size.positions > SHORT_POSITIONS;
            long += usize::from(is_long);
            !is_long || long < KEPT_LONG
        });
    }
}

impl Size {
    /// Estimates the size of an expression. The syntax isn't checked: an invalid expression is refused when it is
    /// compiled.
    fn of(pattern: &str) -> Size {
        let mut size = Size::default();
        let mut repeats = false;
        let mut branches = false;
        // For each group that is still open, `open` has the number of positions before it. `last` is the number of
        // positions of the latest item, to which a following repetition would apply.
        let mut open = Vec::new();
        let mut last: usize = 0;
        let mut rest = pattern;
        while let Some(next) = rest.chars().next() {
            rest = &rest[next.len_utf8()..];
            let added = match next {
                '(' => {
                    open.push(size.positions);
                    size.groups += usize::from(!rest.starts_with("?:"));
                    size.nesting = size.nesting.max(open.len());
                    1
                }
                ')' => {
                    branches |= rest.starts_with(['?', '*', '+', '{']);
                    last = size.positions - open.pop().unwrap_or_default();
                    continue;
                }
                '*' | '+' | '?' => {
                    repeats |= next != '?';
                    continue;
                }
                '{' => {
                    let counts = rest
                        .split(|c: char| !c.is_ascii_digit() && c != ',')
                        .next()
                        .unwrap_or_default();
                    repeats |= counts.ends_with(',');
                    let max = counts
                        .split(',')
                        .filter_map(|count| count.parse::<usize>().ok())
                        .max();
                    last.saturating_mul(max.unwrap_or(1).max(1))
                }
                '[' => class(&mut rest),
                '\\' => escape(&mut rest),
                _ => {
                    branches |= next == '|';
                    1
                }
            };
            last = added;
            size.positions = size.positions.saturating_add(added);
        }
        size.looks_ahead = repeats && branches;
        size
    }

    fn bytes(&self) -> usize {
        self.positions
            .saturating_mul(POSITION_BYTES + self.groups * GROUP_BYTES)
    }

    /// Returns the estimated work of one search through `text`.
    fn work_of(&self, text: &str) -> usize {
        let a_byte =
            (1 + self.positions / POSITIONS_A_BYTE).saturating_mul(1 + self.groups / POSITIONS_A_BYTE);
        a_byte.saturating_mul(text.len() + 1)
    }
}

/// Skips the escape sequence after a backslash, and returns how many positions it counts as.
fn escape(rest: &mut &str) -> usize {
    let Some(next) = rest.chars().next() else { return 1 };
    *rest = &rest[next.len_utf8()..];
    match next {
        'Q' => {
            let (quoted, after) = rest.split_once("\\E").unwrap_or((rest, ""));
            *rest = after;
            quoted.len()
        }
        'p' | 'P' | 'x' => {
            *rest = match rest.strip_prefix('{') {
                Some(name) => name.split_once('}').map_or("", |(_, after)| after),
                None if next == 'x' => rest.get(2..).unwrap_or(rest),
                None => rest.get(1..).unwrap_or(rest),
            };
            if next == 'x' { 1 } else { UNICODE_CLASS_POSITIONS }
        }
        _ => 1,
    }
}

/// Skips the rest of a character class, and returns how many positions it counts as.
fn class(rest: &mut &str) -> usize {
    *rest = rest.strip_prefix('^').unwrap_or(rest);
    *rest = rest.strip_prefix(']').unwrap_or(rest);
    let mut positions = 1;
    while let Some(next) = rest.chars().next() {
        *rest = &rest[next.len_utf8()..];
        match next {
            ']' => break,
            // The `]` of a name such as `[:alpha:]` doesn't end the class.
            '[' if rest.starts_with(':') => {
                let after = rest[1..].trim_start_matches(|c: char| c.is_ascii_lowercase() || c == '^');
                *rest = after.strip_prefix(":]").unwrap_or(rest);
            }
            '\\' => positions += escape(rest),
            _ => positions += usize::from(!next.is_ascii()),
        }
    }
    positions
}
