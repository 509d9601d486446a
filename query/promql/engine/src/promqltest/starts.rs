//! Start timestamps in scripts. A line `metric{…}@st -1m -2m _` before the line of a series says when the counter
//! began, relative to each sample: `-1m` is a minute before the sample, and `1m` a minute after.

use super::error::{Context as _, Result, bail};
use crate::parse::parse_duration;
use crate::parse::series::{MAX_SERIES_VALUES, SeriesDescription, parse_series};

/// Separates the series from its start timestamps.
const MARK: &str = "@st";

/// The start timestamps of a series' samples.
#[derive(Clone, Debug)]
pub(super) struct Starts {
    /// The series, without values.
    pub(super) series: SeriesDescription,
    /// For each sample, the offset of its start timestamp in milliseconds, or `None` if that is left out. Offsets are
    /// usually negative.
    pub(super) offsets_ms: Vec<Option<i64>>,
}

/// Reads a line of start timestamps. Returns `None` for any other line.
pub(super) fn read_starts(line: &str) -> Result<Option<Starts>> {
    let marked = line.match_indices(MARK).find(|(at, _)| {
        let rest = &line[at + MARK.len()..];
        rest.starts_with(char::is_whitespace) && line[..*at].matches('"').count().is_multiple_of(2)
    });
    let Some((at, _)) = marked else {
        return Ok(None);
    };
    let mut offsets_ms = Vec::new();
    for item in line[at + MARK.len()..].split_whitespace() {
        read_item(item, &mut offsets_ms).with_context(|| format!("start timestamp {item:?}"))?;
    }
    Ok(Some(Starts {
        series: parse_series(line[..at].trim_end()).context("series of start timestamps")?,
        offsets_ms,
    }))
}

/// Reads one item: `_`, `_xN`, or a duration in the expanding notation of sample values. Examples are `-1m`, `-1mx3`,
/// and `0s-1mx3`, in which each offset is one minute earlier than the previous one.
fn read_item(item: &str, out: &mut Vec<Option<i64>>) -> Result<()> {
    let (described, repeats) = match item.split_once('x') {
        Some((described, repeats)) => (described, repeats.parse().context("number of repetitions")?),
        None => (item, 0),
    };
    if out.len().saturating_add(repeats) >= MAX_SERIES_VALUES {
        bail!("a series has more than the {MAX_SERIES_VALUES} values allowed");
    }
    if described == "_" {
        out.extend(std::iter::repeat_n(None, repeats.max(1)));
        return Ok(());
    }
    // A sign after the first character begins the step.
    let sign = described
        .char_indices()
        .skip(1)
        .find(|(_, next)| matches!(next, '+' | '-'));
    let (first, step) = described.split_at(sign.map_or(described.len(), |(at, _)| at));
    let first = signed_ms(first)?;
    let step = if step.is_empty() { 0 } else { signed_ms(step)? };
    let offsets = (0..=repeats).map(|repeat| Some(first + step * repeat as i64));
    out.extend(offsets);
    Ok(())
}

fn signed_ms(text: &str) -> Result<i64> {
    let unsigned = text.trim_start_matches(['+', '-']);
    let ms = parse_duration(unsigned).context("duration")?;
    Ok(if text.starts_with('-') { -ms } else { ms })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn starts_are_read_as_values_are() {
        let read = |line| read_starts(line).unwrap().map(|starts| starts.offsets_ms);
        let ms = |list: &[i64]| Some(list.iter().map(|ms| Some(*ms)).collect::<Vec<_>>());
        assert_eq!(read("m{a=\"1\"}@st -1m -90s 0s"), ms(&[-60_000, -90_000, 0]));
        assert_eq!(
            read("m@st 0s-1mx2 -5sx1"),
            ms(&[0, -60_000, -120_000, -5_000, -5_000])
        );
        assert_eq!(read("m@st _ _x2 -1s"), Some(vec![None, None, None, Some(-1_000)]));
        assert_eq!(
            read("m@st 30s +1s -1m+40sx2"),
            ms(&[30_000, 1_000, -60_000, -20_000, 20_000])
        );
        assert_eq!(read("m{a=\"@st x\"} 1 2"), None);
        assert_eq!(read("m 1 2"), None);
        assert!(read_starts("m@st soon").is_err());
    }
}
