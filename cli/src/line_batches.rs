//! Groups lines for sending to a cluster, which skips lines that it already has.
//!
//! If a request has a line three times and the tenant has that line once, the cluster adds two copies. All copies of a
//! line must be in the same request, because copies in a later request would be skipped as already stored.

use prost::Message as _;
use quorate_client::{Client, ClientError, Label, LogLine, RestoreLinesRequest};
use quorate_line::Line;
use quorate_sorting::Order as _;
use quorate_terminal::progress::warn;

use crate::batches::{REQUEST_BYTES, Record, Stored};
use crate::print::counted;
use crate::time_range::show_time_ns;

/// The size limit for all copies of one line. It is chosen so that they fit into the 4 MiB of a request, together with
/// a full batch and the other fields.
const MAX_EQUAL_BYTES: usize = (3 << 20) - 1_024;
/// The maximum number of bytes that the protobuf tag and length of a line take in a request.
const FRAME_BYTES: usize = 4;

/// Lines that have to be in one request.
#[derive(Debug)]
pub(crate) struct Together {
    lines: Vec<LogLine>,
    /// The number of copies of the line that are left out, because they didn't fit into `MAX_EQUAL_BYTES`.
    left_out: u64,
}

fn request_bytes(lines: &[LogLine]) -> usize {
    lines.iter().map(|line| line.encoded_len() + FRAME_BYTES).sum()
}

impl Record for Together {
    const NOUN: &str = "line";

    fn bytes(&self, _: Option<&Together>) -> usize {
        request_bytes(&self.lines)
    }

    async fn store(client: &Client, batch: Vec<Together>, dry_run: bool) -> Result<Stored, ClientError> {
        let rejected = batch.iter().map(|together| together.left_out).sum();
        let lines = batch.into_iter().flat_map(|together| together.lines).collect();
        let response = client
            .restore_lines(&RestoreLinesRequest { lines, dry_run })
            .await?;
        Ok(Stored {
            added: response.added,
            existing: response.existing,
            rejected,
            truncated: 0,
            retention_ms: response.retention_ms,
        })
    }
}

fn pairs(labels: &[Label]) -> impl Iterator<Item = (&str, &str)> {
    labels.iter().map(|label| (&*label.name, &*label.value))
}

/// Splits `lines` into groups that must stay together, and passes the groups to `store`. Stops and returns false as
/// soon as `store` returns false. The caller must pass all lines with the same stream and time in one call, with their
/// labels and metadata sorted by name.
pub(crate) fn divide(mut lines: Vec<LogLine>, store: &mut dyn FnMut(Together) -> bool) -> bool {
    // The sort is stable, so the lines of one stream and time keep the order of their arrival.
    lines.order_by(|a, b| {
        pairs(&a.labels)
            .cmp(pairs(&b.labels))
            .then(a.time_ns.cmp(&b.time_ns))
    });
    let mut simultaneous = lines.chunk_by_mut(|a, b| a.time_ns == b.time_ns && a.labels == b.labels);
    simultaneous.all(|lines| {
        if request_bytes(lines) <= REQUEST_BYTES {
            let lines = lines.iter_mut().map(std::mem::take).collect();
            return store(Together { lines, left_out: 0 });
        }
        lines.order_by(|a, b| {
            a.text
                .cmp(&b.text)
                .then_with(|| pairs(&a.metadata).cmp(pairs(&b.metadata)))
        });
        lines.chunk_by(PartialEq::eq).all(|equal| store(fitting(equal)))
    })
}

fn fitting(equal: &[LogLine]) -> Together {
    let kept = (MAX_EQUAL_BYTES / request_bytes(&equal[..1])).clamp(1, equal.len());
    if kept < equal.len() {
        warn(format_args!(
            "a request holds only {kept} of the {} at {}",
            counted(equal.len() as u64, "equal line"),
            show_time_ns(equal[0].time_ns)
        ));
    }
    Together {
        lines: equal[..kept].to_vec(),
        left_out: (equal.len() - kept) as u64,
    }
}

/// Converts a line from a backup, which carries all of its own metadata, to its protobuf message.
pub(crate) fn message(line: Line) -> LogLine {
    let label = |(name, value): &quorate_line::Label| Label {
        name: name.to_string(),
        value: value.to_string(),
    };
    LogLine {
        time_ns: line.time_ns,
        text: line.text,
        labels: line.stream.labels().iter().map(label).collect(),
        metadata: line.metadata.iter().map(label).collect(),
        parsed: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Divides the lines, and returns for each part the first letters of its lines and how many lines were left out.
    fn parts(lines: &[(u64, &str)], repeats: usize) -> Vec<String> {
        let line = |(time_ns, letter): &(u64, &str)| LogLine {
            time_ns: *time_ns,
            text: letter.repeat(repeats),
            ..LogLine::default()
        };
        let mut parts = Vec::new();
        divide(lines.iter().map(line).collect(), &mut |part| {
            assert!(part.bytes(None) <= MAX_EQUAL_BYTES);
            let letters = String::from_iter(part.lines.iter().map(|line| &line.text[..1]));
            parts.push(format!("{letters}-{}", part.left_out));
            true
        });
        parts
    }

    #[test]
    fn equal_lines_stay_together_and_their_order_is_kept_if_it_can_be() {
        let lines = [(1, "b"), (2, "c"), (1, "a"), (1, "b")];
        assert_eq!(parts(&lines, 1), ["bab-0", "c-0"]);
        assert_eq!(parts(&lines, 400_000), ["a-0", "bb-0", "c-0"]);
        assert_eq!(parts(&[(1, "a"); 9], 400_000), ["aaaaaaa-2"]);
    }
}
