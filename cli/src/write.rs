//! `quorate write`: stores samples in Prometheus's text format.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use quorate_client::{Series, WriteResult};
use quorate_config::text_input::read_text;
use quorate_ingest::{TextEntries, TextEntry};
use quorate_transfer::Families;

use super::connect::ConnectArgs;
use super::time::{now_ms, parse_time};
use crate::print::{self, counted};

/// The size limit of the input.
const MAX_INPUT_BYTES: u64 = 256 << 20;

/// The maximum number of samples in one request.
const MAX_REQUEST_SAMPLES: usize = 10_000;

/// How long a rejected token is retried, because a new token may not have reached every node yet.
const NEW_TOKEN_TIMEOUT: Duration = Duration::from_secs(1);

/// The maximum number of invalid lines that are listed.
const MAX_LISTED_ERRORS: usize = 10;

/// Flags of `quorate write`.
#[derive(Debug, Args)]
pub struct WriteArgs {
    /// The timestamp of samples that have none: RFC 3339, Unix seconds, or relative, such as now-1h. Default: now.
    #[arg(long, alias = "time", value_parser = parse_time, allow_hyphen_values = true, value_name = "TIME")]
    at: Option<i64>,
    #[command(flatten)]
    connect: ConnectArgs,
}

/// Runs `quorate write`. Nothing is stored when a line can't be read. Fails when a sample is rejected.
pub async fn run(args: WriteArgs) -> anyhow::Result<()> {
    if std::io::stdin().is_terminal() {
        print::note(
            "reading samples, one per line, as in `room_celsius{room=\"lab\"} 21.5`; press Ctrl-D to finish",
        );
    }
    let input = read_text(std::io::stdin(), MAX_INPUT_BYTES).context("can't read stdin")?;
    let mut families = Families::default();
    let requests = requests(&input, args.at.unwrap_or_else(now_ms), &mut families)?;
    ensure!(!requests.is_empty(), "there is no sample in the input");
    let client = args
        .connect
        .client()
        .await?
        .with_credential_timeout(NEW_TOKEN_TIMEOUT);
    let mut total = Total::default();
    for request in requests {
        let written = client
            .write(request)
            .await
            .with_context(|| total.before_failure())?;
        total.add(written);
    }
    families
        .store(&client, true)
        .await
        .context("the samples are stored, but their metadata is not")?;
    print::text(total.describe())?;
    match total.rejected() {
        0 => Ok(()),
        _ if total.stored + total.duplicate == 0 => bail!("every sample was rejected"),
        rejected => bail!("samples were rejected: {rejected}; the others are stored"),
    }
}

/// Splits the samples into requests of bounded size, grouped by series within each request.
fn requests(input: &str, default_ts_ms: i64, families: &mut Families) -> anyhow::Result<Vec<Vec<Series>>> {
    let mut requests = Vec::new();
    let mut errors = Vec::new();
    let mut batch = BTreeMap::<Vec<(String, String)>, Series>::new();
    let mut samples = 0;
    for entry in TextEntries::new(input, default_ts_ms) {
        let sample = match entry {
            Ok(TextEntry::Sample(sample)) => sample,
            Ok(TextEntry::Description(description)) => {
                families.add(description);
                continue;
            }
            Err(error) => {
                errors.push(error.to_string());
                continue;
            }
        };
        families.sample(sample.metric());
        let labels: Vec<_> = sample
            .label_pairs()
            .map(|(name, value)| (name.to_owned(), value.to_owned()))
            .collect();
        let series = batch
            .entry(labels)
            .or_insert_with_key(|labels| Series::from_labels(labels.iter().cloned()));
        series.push(sample.timestamp_ms, sample.value);
        samples += 1;
        if samples >= MAX_REQUEST_SAMPLES {
            requests.push(std::mem::take(&mut batch).into_values().collect());
            samples = 0;
        }
    }
    if !errors.is_empty() {
        let more = errors.len().saturating_sub(MAX_LISTED_ERRORS);
        errors.truncate(MAX_LISTED_ERRORS);
        let tail = if more > 0 {
            format!("\n… and {more} more")
        } else {
            String::new()
        };
        bail!("nothing was stored:\n{}{tail}", errors.join("\n"));
    }
    if !batch.is_empty() {
        requests.push(batch.into_values().collect());
    }
    Ok(requests)
}

/// The outcomes of all samples.
#[derive(Debug, Default)]
struct Total {
    stored: u64,
    duplicate: u64,
    /// For each reason, the number of rejected samples and the first of them.
    rejections: BTreeMap<String, (u64, String)>,
}

impl Total {
    fn add(&mut self, written: WriteResult) {
        self.stored += written.samples_stored;
        self.duplicate += written.samples_duplicate;
        for rejection in written.rejections {
            let entry = self
                .rejections
                .entry(rejection.reason)
                .or_insert((0, rejection.first));
            entry.0 += rejection.samples;
        }
    }

    fn rejected(&self) -> u64 {
        self.rejections.values().map(|(samples, _)| samples).sum()
    }

    fn before_failure(&self) -> String {
        match self.stored + self.duplicate {
            0 => "the write failed".to_owned(),
            stored => format!("the write failed after storing {}", counted(stored, "sample")),
        }
    }

    fn describe(&self) -> String {
        let mut text = format!("stored {}", counted(self.stored, "sample"));
        match self.duplicate {
            0 => {}
            1 => text.push_str(", 1 was there already"),
            many => text.push_str(&format!(", {many} were there already")),
        }
        text.push('\n');
        for (reason, (samples, first)) in &self.rejections {
            text.push_str(&format!("rejected {samples} ({reason}), the first: {first}\n"));
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::{Receipt, Rejection};

    use super::*;

    fn requests(input: &str, default_ts_ms: i64) -> anyhow::Result<Vec<Vec<Series>>> {
        super::requests(input, default_ts_ms, &mut Families::default())
    }

    #[test]
    fn lines_of_a_series_become_one_series_and_requests_are_bounded() {
        let made = requests("up 1 5\nup 2 6\n# HELP x y\nx{a=\"b\"} 3\n", 7).unwrap();
        let up = Series::new("up").sample(5, 1.0).sample(6, 2.0);
        let x = Series::new("x").label("a", "b").sample(7, 3.0);
        assert_eq!(made, [vec![up, x]]);
        let many: String = (0..MAX_REQUEST_SAMPLES + 1)
            .map(|at| format!("m {at} {at}\n"))
            .collect();
        let made = requests(&many, 0).unwrap();
        assert_eq!(
            made.iter()
                .map(|series| series[0].sample_count())
                .collect::<Vec<_>>(),
            [MAX_REQUEST_SAMPLES, 1]
        );
        assert!(requests("# nothing\n\n", 0).unwrap().is_empty());
    }

    #[test]
    fn every_invalid_line_is_reported() {
        let error = requests("up 1\n{ 2\nup x\n", 0).unwrap_err().to_string();
        assert!(error.contains("line 2") && error.contains("line 3"), "{error}");
        let many = "up x\n".repeat(50);
        assert!(
            requests(&many, 0)
                .unwrap_err()
                .to_string()
                .ends_with("and 40 more")
        );
    }

    #[test]
    fn the_summary_counts_all_requests() {
        let receipt = |shard, samples| Receipt {
            shard,
            epoch: 1,
            term: 1,
            index: 1,
            samples,
        };
        let rejection = Rejection {
            reason: "too_old".into(),
            samples: 2,
            first: "up at 1".into(),
        };
        let mut total = Total::default();
        for shard in [2, 1] {
            total.add(WriteResult {
                receipts: vec![receipt(shard, 3)],
                samples_stored: 3,
                samples_duplicate: 1,
                rejections: vec![rejection.clone()],
            });
        }
        assert_eq!(
            total.describe(),
            "stored 6 samples, 2 were there already\nrejected 4 (too_old), the first: up at 1\n"
        );
        assert_eq!(total.rejected(), 4);
        let one = Total {
            stored: 1,
            duplicate: 1,
            ..Total::default()
        };
        assert_eq!(one.describe(), "stored 1 sample, 1 was there already\n");
    }
}
