//! The lines of a stream around those that a search has found.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::ensure;
use clap::Args;
use quorate_client::{Label, LogLine, SearchLinesRequest};

use super::format::FormatArgs;
use super::pages::{Source, request};
use crate::output_file::Output;
use crate::time_range::show_time_ns;

/// How far in time from a line its context is searched for.
const REACH_NS: u64 = 3_600_000_000_000;
/// How many extra lines are requested in each page. Part of a page is taken up by lines of other streams, and by lines
/// with equal times.
const SPARE_LINES: usize = 50;
/// The maximum number of a stream's lines that are held in memory, before or after a matching line.
const MAX_HELD_LINES: usize = 100_000;

/// The flags of `grep` for the lines around a line.
#[derive(Debug, Clone, Copy, Args)]
pub(super) struct ContextArgs {
    /// Also print this many lines of the same stream before and after each line that is found, if they are within an
    /// hour of it. The output is then grouped by stream, and shows the lines as they are stored.
    #[arg(long, short = 'C', value_name = "LINES", value_parser = clap::value_parser!(u16).range(..=1_000))]
    context: Option<u16>,
    /// Like --context, but only before each line.
    #[arg(long, short = 'B', value_name = "LINES", value_parser = clap::value_parser!(u16).range(..=1_000))]
    before_context: Option<u16>,
    /// Like --context, but only after each line.
    #[arg(long, short = 'A', value_name = "LINES", value_parser = clap::value_parser!(u16).range(..=1_000))]
    after_context: Option<u16>,
}

impl ContextArgs {
    pub(super) fn is_given(self) -> bool {
        self.context
            .or(self.before_context)
            .or(self.after_context)
            .is_some()
    }

    fn before_and_after(self) -> [usize; 2] {
        [self.before_context, self.after_context].map(|own| own.or(self.context).unwrap_or(0).into())
    }
}

/// Identifies a line in its stream by its time, and by how many lines with that time arrived before it.
type LinePosition = (u64, usize);

#[derive(Default)]
struct Shown {
    line: LogLine,
    is_found: bool,
    /// Whether the preceding line of the stream is shown too.
    continues: bool,
}

/// Prints the lines in `found` with their context. `found` must be sorted by time.
pub(super) async fn print(
    source: &impl Source,
    found: Vec<LogLine>,
    context: ContextArgs,
    format: FormatArgs,
    out: &mut Output,
) -> anyhow::Result<()> {
    let mut streams: Vec<Vec<LogLine>> = Vec::new();
    for line in found {
        match streams.iter_mut().find(|lines| lines[0].labels == line.labels) {
            Some(lines) => lines.push(line),
            None => streams.push(vec![line]),
        }
    }
    let mut is_first = true;
    for found in streams {
        for shown in around(source, &found, context.before_and_after()).await? {
            if !std::mem::take(&mut is_first) && !shown.continues && !format.json {
                out.line("--")?;
            }
            let mark = match shown.is_found {
                _ if format.json || format.raw => "",
                true => "> ",
                false => "  ",
            };
            out.line(format_args!("{mark}{}", format.show(shown.line)?))?;
        }
    }
    Ok(())
}

/// Returns the lines in `found`, which belong to one stream, with their context. Each line is returned once.
async fn around(
    source: &impl Source,
    found: &[LogLine],
    [before, after]: [usize; 2],
) -> anyhow::Result<Vec<Shown>> {
    let mut shown = BTreeMap::<LinePosition, Shown>::new();
    for found in found.chunk_by(|a, b| a.time_ns == b.time_ns) {
        let labels = &found[0].labels;
        let time_ns = found[0].time_ns;
        // The extra line shows whether this context is contiguous with the lines that are already shown.
        let mut lines = beyond(source, labels, time_ns, false, before + 1).await?;
        lines.reverse();
        if after > 0 {
            let later = beyond(source, labels, time_ns, true, after).await?;
            lines.extend(later.into_iter().filter(|line| line.time_ns > time_ns));
        }
        let by_time = lines.chunk_by(|a, b| a.time_ns == b.time_ns);
        let positions =
            Vec::from_iter(by_time.flat_map(|lines| (0..lines.len()).map(|at| (lines[0].time_ns, at))));
        let mut hits = Vec::from_iter((0..lines.len()).filter(|at| lines[*at].time_ns == time_ns));
        ensure!(
            !hits.is_empty(),
            "can't find the stream of the line at {}; a query with --context must neither drop nor change its labels",
            show_time_ns(time_ns)
        );
        // Several lines may have this time, so keep only those whose text is in `found`. If there is no such line, the
        // query has rewritten the texts, and any line with this time may be the match.
        let texts = BTreeSet::from_iter(found.iter().map(|line| &line.text));
        if hits.iter().any(|at| texts.contains(&lines[*at].text)) {
            hits.retain(|at| texts.contains(&lines[*at].text));
        }
        for hit in hits {
            for at in hit.saturating_sub(before)..lines.len().min(hit + after + 1) {
                let continues = at > 0 && shown.contains_key(&positions[at - 1]);
                let entry = shown.entry(positions[at]).or_insert_with(|| Shown {
                    line: lines[at].clone(),
                    ..Shown::default()
                });
                entry.is_found |= at == hit;
                entry.continues |= continues;
            }
        }
    }
    Ok(shown.into_values().collect())
}

/// Returns the lines of a stream at `time_ns`, followed by at least `wanted` more in one direction. Lines with the same
/// time are returned either all or not at all, so that the `LinePosition` of each is known.
async fn beyond(
    source: &impl Source,
    labels: &[Label],
    time_ns: u64,
    forward: bool,
    wanted: usize,
) -> anyhow::Result<Vec<LogLine>> {
    let bounds = if forward {
        (Some(time_ns), Some(time_ns.saturating_add(REACH_NS)))
    } else {
        (Some(time_ns.saturating_sub(REACH_NS)), Some(time_ns))
    };
    let search = SearchLinesRequest {
        forward,
        limit: (wanted + SPARE_LINES) as u32,
        ..request(&selector(labels), bounds)
    };
    let mut lines = Vec::<LogLine>::new();
    let mut others = 0;
    let gather = |page: Vec<LogLine>| {
        for line in page {
            if others >= wanted && lines.last().is_some_and(|last| last.time_ns != line.time_ns) {
                return Ok(false);
            }
            // Compare all labels, because the selector also matches streams that have additional labels.
            if line.labels == labels {
                others += usize::from(line.time_ns != time_ns);
                lines.push(line);
            }
        }
        ensure!(
            lines.len() <= MAX_HELD_LINES,
            "a stream has more than {MAX_HELD_LINES} lines of equal times near {}; export them instead",
            show_time_ns(time_ns)
        );
        Ok(true)
    };
    source.each_page(search, gather).await?;
    Ok(lines)
}

fn selector(labels: &[Label]) -> String {
    // Quote the value as JSON. This is valid LogQL, because JSON's string escapes are a subset of LogQL's.
    let matcher = |label: &Label| format!("{}={}", label.name, serde_json::Value::from(&*label.value));
    format!("{{{}}}", Vec::from_iter(labels.iter().map(matcher)).join(","))
}

#[cfg(test)]
mod tests {
    use quorate_client::SearchLinesResponse;

    use super::*;

    /// A fake source that returns two lines per page.
    impl Source for Vec<LogLine> {
        async fn page(&self, search: &SearchLinesRequest) -> anyhow::Result<SearchLinesResponse> {
            assert_eq!(search.query, r#"{a="\"\n"}"#);
            let mut lines = self.clone();
            lines.retain(|line| (search.start_ns..=search.end_ns).contains(&line.time_ns));
            if !search.forward {
                lines.reverse();
            }
            let first = search.cursor.parse().unwrap_or(0);
            let next = (first + 2 < lines.len()).then(|| (first + 2).to_string());
            Ok(SearchLinesResponse {
                lines: lines.into_iter().skip(first).take(2).collect(),
                next_cursor: next.unwrap_or_default(),
                position: String::new(),
            })
        }
    }

    #[tokio::test]
    async fn the_lines_around_are_those_of_grep_also_among_equal_times_and_other_streams() {
        let line = |(time_ns, text): (u64, char)| {
            let names = if text == 'X' { &["a", "b"][..] } else { &["a"] };
            let label = |name: &&str| Label {
                name: (*name).to_owned(),
                value: "\"\n".to_owned(),
            };
            LogLine {
                time_ns,
                text: text.to_string(),
                labels: names.iter().map(label).collect(),
                ..LogLine::default()
            }
        };
        let times = [1, 1, 1, 2, 2, 2, 2, 3, 4, 4, 4, 5, 6];
        let stored = Vec::from_iter(times.into_iter().zip("abbcXdeXfghij".chars()).map(line));
        let shown = async |found: &[(u64, char)], before, after| {
            let found = Vec::from_iter(found.iter().copied().map(line));
            let shown = around(&stored, &found, [before, after]).await?;
            anyhow::Ok(String::from_iter(shown.iter().map(|shown| {
                let gap = if shown.continues { "" } else { " " };
                let mark = if shown.is_found { ">" } else { "" };
                format!("{gap}{mark}{}", shown.line.text)
            })))
        };
        assert_eq!(shown(&[(2, 'd')], 3, 2).await.unwrap(), " bbc>def");
        assert_eq!(shown(&[(1, 'a'), (6, 'j')], 1, 1).await.unwrap(), " >ab i>j");
        assert_eq!(shown(&[(2, 'd'), (4, 'g')], 1, 1).await.unwrap(), " c>def>gh");
        assert_eq!(shown(&[(2, 'e'), (4, 'f')], 2, 2).await.unwrap(), " cd>e>fgh");
        assert_eq!(shown(&[(2, 'c'), (2, 'e')], 0, 0).await.unwrap(), " >c >e");
        assert_eq!(shown(&[(5, '?')], 0, 1).await.unwrap(), " >ij");
        assert!(shown(&[(3, 'a')], 1, 1).await.is_err());
    }
}
