//! One line of StatsD, in any of its dialects.

use std::borrow::Cow;

use smallvec::SmallVec;

use crate::push::datadog::{NEGATIVE_COUNT, NO_VALUE, joined, split_tag};
use crate::push::labels::LabelSet;
use crate::push::scan::{integer, ms_by_size, number, split_once};

/// The maximum combined size of a name and its tags.
const MAX_SERIES_BYTES: usize = 8 << 10;
const MALFORMED: &str = "expected name:value|type";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Counter,
    Gauge,
    Set,
    Timer,
}

/// A parsed line whose values have all been validated.
pub(super) struct Line<'a> {
    pub(super) name: Cow<'a, [u8]>,
    pub(super) labels: LabelSet,
    /// The time from DogStatsD's `|T`, if there is one.
    pub(super) time_ms: Option<i64>,
    pub(super) parts: SmallVec<ValueGroup<'a>, 1>,
}

/// Values that share a type and a rate. `a:1|c:20:30|ms|@0.5` has two groups.
pub(super) struct ValueGroup<'a> {
    pub(super) kind: Kind,
    /// The number of events that each value stands for.
    pub(super) weight: f64,
    values: &'a [u8],
}

impl<'a> Line<'a> {
    pub(super) fn parse(line: &'a [u8]) -> Result<Line<'a>, &'static str> {
        let mut sections = line.split(|byte| *byte == b'|');
        let head = sections.next().and_then(|head| split_once(head, b':'));
        let (head, values) = head.ok_or(MALFORMED)?;
        let mut tags = LabelSet::default();
        let name = without_tags(head, &mut tags);
        if name.is_empty() {
            return Err(MALFORMED);
        }
        let has_tags_in_name = name.len() < head.len();
        let mut parts = SmallVec::<ValueGroup<'a>, 1>::new();
        let mut time_ms = None;
        // `waiting` holds the values whose type has not been read yet. After a type or a rate, a colon begins the next
        // group of values.
        let mut waiting = Some(values);
        for section in sections {
            let (word, next) = split_once(section, b':').map_or((section, None), |(a, b)| (a, Some(b)));
            match (waiting, section, parts.last_mut()) {
                (Some(values), ..) => {
                    parts.push(ValueGroup::new(word, values)?);
                    waiting = next;
                }
                (None, [b'@', ..], Some(part)) => {
                    let rate = number(&word[1..]).filter(|rate| (1e-12..=1.0).contains(rate));
                    part.weight = 1.0 / rate.ok_or("expected a rate above 0 and up to 1")?;
                    waiting = next;
                }
                (None, [b'#', list @ ..], _) => list
                    .split(|byte| *byte == b',')
                    .map(|tag| split_tag(tag.strip_prefix(b"#").unwrap_or(tag)))
                    .for_each(|(name, value)| tags.push(name, value)),
                (None, [b'T', time @ ..], _) => {
                    time_ms = integer(time).filter(|time| *time > 0).map(ms_by_size).or(time_ms);
                }
                // Ignore unknown sections. Datadog's agent does the same, so Datadog's clients feel free to add new
                // sections.
                _ => {}
            }
        }
        if waiting.is_some() {
            return Err(MALFORMED);
        }
        // In `a,host=b:80:1|c`, 80 is a port and not a value. To avoid misreading such a line, a line with tags in its
        // name may have several values only if it is a timer.
        if has_tags_in_name && parts[0].kind != Kind::Timer && parts[0].values.contains(&b':') {
            return Err("a tag in the name can't have a colon");
        }
        parts.iter().try_for_each(ValueGroup::check)?;
        let labels = joined(&tags)?;
        if name.len() + labels.bytes().len() > MAX_SERIES_BYTES {
            return Err("its name and tags have more than 8 KiB");
        }
        Ok(Line {
            name,
            labels,
            time_ms,
            parts,
        })
    }
}

impl<'a> ValueGroup<'a> {
    fn new(kind: &[u8], values: &'a [u8]) -> Result<ValueGroup<'a>, &'static str> {
        let kind = match kind {
            b"c" => Kind::Counter,
            b"g" => Kind::Gauge,
            b"s" => Kind::Set,
            b"ms" | b"h" | b"d" => Kind::Timer,
            _ => return Err("expected the type c, g, s, ms, h or d"),
        };
        Ok(ValueGroup {
            kind,
            weight: 1.0,
            values,
        })
    }

    /// Returns the values. For a set, the whole text is one member, which may contain colons or be empty. For the other
    /// types, empty values are skipped.
    pub(super) fn values(&self) -> impl Iterator<Item = &'a [u8]> {
        self.values
            .split(|byte| *byte == b':' && self.kind != Kind::Set)
            .filter(|value| !value.is_empty() || self.kind == Kind::Set)
    }

    fn check(&self) -> Result<(), &'static str> {
        self.values().next().ok_or(MALFORMED)?;
        let finite = |text| number(text).filter(|value| (value * self.weight).is_finite());
        self.values()
            .try_for_each(|text| match (self.kind, finite(text)) {
                (Kind::Set, _) => Ok(()),
                (_, None) => Err("a value is not a finite number"),
                (Kind::Counter, Some(count)) if count < 0.0 => Err(NEGATIVE_COUNT),
                _ => Ok(()),
            })
    }
}

/// Adds the tags that are embedded in a name to `tags`, and returns the remaining name. The forms are `a.[k=v,l=w]b`
/// (SignalFx), `a,k=v,l=w` (Telegraf), `a;k=v;l=w` (Graphite) and `a#k=v,l=w` (Librato). Names such as `Users#show`,
/// `get(a,b)` and `cell[1,2]` have no tags, since they lack `=`.
fn without_tags<'a>(head: &'a [u8], tags: &mut LabelSet) -> Cow<'a, [u8]> {
    let before_equals = split_once(head, b'=').map_or(&[][..], |(before, _)| before);
    let in_brackets = memchr::memrchr2(b'[', b']', before_equals)
        .filter(|at| head[*at] == b'[')
        .and_then(|at| Some((&head[..at], split_once(&head[at + 1..], b']')?)));
    let Some((before, (list, behind))) = in_brackets else {
        return without_last_tags(head, tags).into();
    };
    push_tags(list, b',', tags);
    let before = match behind {
        [] | [b'.', ..] => before.strip_suffix(b".").unwrap_or(before),
        _ => before,
    };
    [before, without_last_tags(behind, tags)].concat().into()
}

fn without_last_tags<'a>(head: &'a [u8], tags: &mut LabelSet) -> &'a [u8] {
    let before_equals = split_once(head, b'=').map_or(&[][..], |(before, _)| before);
    let from = memchr::memrchr(b']', before_equals).unwrap_or(0);
    let start = b",;#"
        .iter()
        .find_map(|sign| Some(from + memchr::memchr(*sign, &before_equals[from..])?));
    let Some(start) = start else { return head };
    push_tags(
        &head[start + 1..],
        if head[start] == b';' { b';' } else { b',' },
        tags,
    );
    &head[..start]
}

fn push_tags(list: &[u8], separator: u8, tags: &mut LabelSet) {
    for tag in list.split(|byte| *byte == separator) {
        let (name, value) = split_once(tag, b'=').unwrap_or((tag, NO_VALUE));
        tags.push(name, value);
    }
}
