//! Reads real series, such as those of the Numenta Anomaly Benchmark (NAB) with their labelled anomaly windows, and
//! loads them into a node.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};

use super::queries::{self, DAY_S, MINUTE_S, Points, WEEK_S};
use crate::measure::{median, now_ms};
use crate::servers::{Product, Running};
use crate::tenant::Tenant;
use crate::wire::{encode_labels, put_series};

/// The interval between interpolated samples.
const DENSE_S: i64 = 5 * MINUTE_S;

/// Where series come from.
#[derive(Debug, clap::Args)]
pub(super) struct Folder {
    /// A folder of CSV files, each with a header and columns for the time and the value. An optional `windows.json` in
    /// the format of NAB's `combined_windows.json` lists the files and their anomalies.
    folder: PathBuf,
    /// Interpolate sparse series, so that they have a sample every five minutes.
    #[arg(long)]
    interpolate: bool,
}

/// A real series whose timestamps are shifted by whole weeks, so that it ends between one and eight days ago.
#[derive(Debug)]
pub(super) struct Labelled {
    /// The name of the series' file, such as `realTraffic/speed_6005.csv`.
    pub(super) name: String,
    /// The samples. If the file has several with the same time, the last one is kept.
    pub(super) samples: Points,
    pub(super) span: RangeInclusive<i64>,
    pub(super) windows: Vec<RangeInclusive<i64>>,
    /// The median interval between samples.
    interval_s: i64,
}

impl Labelled {
    fn parse(name: &str, csv: &str, windows: &[[String; 2]], now_s: i64) -> Result<Labelled> {
        let mut samples = Points::new();
        for line in csv.lines().skip(1).filter(|line| !line.is_empty()) {
            let (time, value) = line
                .split_once(',')
                .with_context(|| format!("{line:?} has no comma"))?;
            samples.insert(parse_time(time)?, value.trim().parse()?);
        }
        let times: Vec<i64> = samples.keys().copied().collect();
        ensure!(times.len() >= 2, "it has fewer than two samples");
        let first_s = times[0];
        let last_s = times[times.len() - 1];
        let shift_s = (now_s - DAY_S - last_s).div_euclid(WEEK_S) * WEEK_S;
        let window = |[from, to]: &[String; 2]| Ok(parse_time(from)? + shift_s..=parse_time(to)? + shift_s);
        Ok(Labelled {
            name: name.to_owned(),
            samples: samples
                .into_iter()
                .map(|(time_s, value)| (time_s + shift_s, value))
                .collect(),
            span: first_s + shift_s..=last_s + shift_s,
            windows: windows.iter().map(window).collect::<Result<_>>()?,
            interval_s: median(times.windows(2).map(|pair| (pair[1] - pair[0]) as f64).collect()) as i64,
        })
    }

    /// Returns the expression that every method is applied to. A plain selector would show an hourly series for only
    /// five minutes of each hour. This expression bridges a single missing sample, and leaves longer gaps open.
    pub(super) fn expression(&self) -> String {
        self.expression_at(0)
    }

    /// Like `expression`, but `offset_s` seconds earlier.
    pub(super) fn expression_at(&self, offset_s: i64) -> String {
        let name = &self.name;
        let range_s = 2 * self.interval_s;
        match offset_s {
            0 => format!("last_over_time(nab{{series={name:?}}}[{range_s}s])"),
            _ => format!("last_over_time(nab{{series={name:?}}}[{range_s}s] offset {offset_s}s)"),
        }
    }

    /// Adds linearly interpolated samples. Gaps of more than two intervals stay open, as they do in `expression`.
    fn interpolate(&mut self) {
        let samples = Vec::from_iter(self.samples.clone());
        for ((from_s, from), (to_s, to)) in samples.iter().zip(&samples[1..]) {
            if to_s - from_s <= 2 * self.interval_s {
                let at = |time_s| from + (to - from) * (time_s - from_s) as f64 / (to_s - from_s) as f64;
                let times = (*from_s..*to_s).step_by(DENSE_S as usize);
                self.samples.extend(times.map(|time_s| (time_s, at(time_s))));
            }
        }
        self.interval_s = self.interval_s.min(DENSE_S);
    }

    /// Writes the samples up to a time, and checks that the node has them all.
    pub(super) fn write(&self, tenant: &Tenant, until_s: i64) -> Result<()> {
        let labels = encode_labels([("__name__", "nab"), ("series", &self.name)]);
        let samples = self.samples.range(..=until_s);
        let count = samples.clone().count();
        let mut request = Vec::new();
        put_series(
            &mut request,
            &labels,
            samples.map(|(time_s, value)| (time_s * 1_000, *value)),
        );
        tenant.write(&request)?;
        let range_s = until_s - self.span.start() + 1;
        let query = format!("count_over_time(nab{{series={:?}}}[{range_s}s])", self.name);
        let stored: f64 = queries::instant(tenant, &query, until_s)?
            .iter()
            .map(|(_, count)| count)
            .sum();
        ensure!(
            stored == count as f64,
            "{} has {stored} of {count} samples",
            self.name
        );
        Ok(())
    }
}

/// Parses a time. One without a zone is taken as UTC.
fn parse_time(text: &str) -> Result<i64> {
    let time: jiff::civil::DateTime = text
        .trim_end_matches('Z')
        .parse()
        .with_context(|| format!("{text:?} is no time"))?;
    Ok(jiff::tz::Offset::UTC.to_timestamp(time)?.as_second())
}

impl Folder {
    /// Reads every series.
    pub(super) fn read(&self) -> Result<Vec<Labelled>> {
        let read = |name: &str| {
            let path = self.folder.join(name);
            std::fs::read_to_string(&path).with_context(|| path.display().to_string())
        };
        let mut windows = BTreeMap::<String, Vec<[String; 2]>>::new();
        if self.folder.join("windows.json").exists() {
            windows = serde_json::from_str(&read("windows.json")?).context("windows.json")?;
        } else {
            for entry in std::fs::read_dir(&self.folder).with_context(|| self.folder.display().to_string())? {
                windows.insert(entry?.file_name().to_string_lossy().into_owned(), Vec::new());
            }
            windows.retain(|name, _| name.ends_with(".csv"));
        }
        ensure!(!windows.is_empty(), "{} has no series", self.folder.display());
        let now_s = now_ms() / 1_000;
        let parse = |(name, windows): (&String, &Vec<_>)| {
            let mut series =
                Labelled::parse(name, &read(name)?, windows, now_s).with_context(|| name.clone())?;
            if self.interpolate {
                series.interpolate();
            }
            Ok(series)
        };
        windows.iter().map(parse).collect()
    }
}

/// Starts a node, and writes the series to the returned tenant.
pub(super) fn start(all: &[Labelled], directory: &Path) -> Result<(Running, Tenant)> {
    let first_s = all
        .iter()
        .map(|series| *series.span.start())
        .min()
        .context("no series")?;
    let retention = format!("{}d", (now_ms() / 1_000 - first_s) / DAY_S + 2);
    let node = Product::QuorateServer.start_with(directory, |command| {
        command.env("QUORATE_LIMITS_RETENTION", retention);
    })?;
    let tenant = Tenant::new("nab", node.targets.clone());
    for series in all {
        series.write(&tenant, *series.span.end())?;
    }
    Ok((node, tenant))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn samples_are_sorted_and_move_with_their_windows_by_whole_weeks() {
        let csv = "timestamp,value\r\n1970-01-01 02:00:00,3\r\n1970-01-01 00:00:00,1\r\n\
                   1970-01-01 01:00:00,9\r\n1970-01-01 01:00:00,2\r\n";
        let windows = [["1970-01-01 00:30:00.000000", "1970-01-01 01:30:00.000000"].map(str::to_owned)];
        let series = Labelled::parse("a/b.csv", csv, &windows, 3 * WEEK_S + DAY_S).unwrap();
        let shift_s = 2 * WEEK_S;
        let expected = [(shift_s, 1.0), (shift_s + 3_600, 2.0), (shift_s + 7_200, 3.0)];
        assert_eq!(series.samples, Points::from(expected));
        assert_eq!(
            series.windows,
            std::slice::from_ref(&(shift_s + 1_800..=shift_s + 5_400))
        );
        assert_eq!(
            series.expression(),
            r#"last_over_time(nab{series="a/b.csv"}[7200s])"#
        );
    }
}
