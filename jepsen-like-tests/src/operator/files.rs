//! Changes that file-level backups and clean-up jobs make to a data directory.

use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, ensure};
use rand::RngExt as _;
use rand::rngs::StdRng;

use super::scenarios::CleanUp;
use crate::testbed::damage::{BLOCK, HEADER};

/// Copies a directory with all that is in it.
pub(super) fn copy(from: &Path, to: &Path) -> Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from).with_context(|| from.display().to_string())? {
        let entry = entry?;
        let target = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            copy(&entry.path(), &target)?;
        } else {
            std::fs::copy(entry.path(), target)?;
        }
    }
    Ok(())
}

/// Deletes or shortens files in the data directory of a node that is down. Returns a description of what was done.
pub(super) fn clean_up(data: &Path, what: CleanUp, rng: &mut StdRng) -> Result<String> {
    let files = match what {
        CleanUp::Identity => vec![data.join("IDENTITY")],
        CleanUp::SegmentCut => return cut_segment(data, rng),
        CleanUp::LogsDeleted | CleanUp::LogsEmptied => {
            let mut logs = segments(data)?;
            // Include RocksDB's write-ahead log only sometimes. RocksDB notices the loss of that log at once, which
            // would hide whether the journal notices a missing segment.
            if rng.random_ratio(1, 3) {
                logs.extend(listed(&data.join("db"), |path| {
                    path.extension().is_some_and(|end| end == "log")
                })?);
            }
            logs
        }
    };
    for path in &files {
        match what {
            CleanUp::LogsEmptied => File::create(path).map(drop),
            _ => std::fs::remove_file(path),
        }
        .with_context(|| path.display().to_string())?;
    }
    let names: Vec<_> = files
        .iter()
        .filter_map(|path| path.strip_prefix(data).ok())
        .collect();
    Ok(format!("{what:?}: {names:?}"))
}

/// Cuts off between a half and three quarters of the records of the largest segment. A cut of only the last records
/// would look like a power cut.
fn cut_segment(data: &Path, rng: &mut StdRng) -> Result<String> {
    let (path, ends) = largest_segment(data)?;
    ensure!(
        ends.len() >= 4,
        "{} has only {} records",
        path.display(),
        ends.len()
    );
    let kept = rng.random_range(ends.len() / 4..ends.len() / 2);
    cut(&path, ends[kept])?;
    Ok(format!(
        "{} keeps {} of {} records",
        path.display(),
        kept + 1,
        ends.len()
    ))
}

/// The largest segment of the journal, and the offsets at which its records end.
pub(super) fn largest_segment(data: &Path) -> Result<(PathBuf, Vec<usize>)> {
    let length = |path: &PathBuf| path.metadata().map_or(0, |file| file.len());
    let largest = segments(data)?.into_iter().max_by_key(length);
    let path = largest.context("no segment")?;
    let ends = record_ends(&std::fs::read(&path)?);
    Ok((path, ends))
}

/// Shortens a file to `length` bytes.
pub(super) fn cut(path: &Path, length: usize) -> Result<()> {
    let file = File::options().write(true).open(path);
    file.and_then(|file| file.set_len(length as u64))
        .with_context(|| path.display().to_string())
}

/// Returns the segments of the journal, whatever their file extension.
pub(super) fn segments(data: &Path) -> Result<Vec<PathBuf>> {
    let is_segment = |path: &Path| {
        let stem = path.file_stem().and_then(|stem| stem.to_str());
        stem.is_some_and(|stem| stem.parse::<u64>().is_ok())
    };
    let segments = listed(&data.join("db/journal"), is_segment)?;
    ensure!(!segments.is_empty(), "{} has no journal", data.display());
    Ok(segments)
}

fn listed(folder: &Path, wanted: impl Fn(&Path) -> bool) -> Result<Vec<PathBuf>> {
    let entries = std::fs::read_dir(folder).with_context(|| folder.display().to_string())?;
    let mut paths = entries
        .map(|entry| Ok(entry?.path()))
        .collect::<Result<Vec<_>>>()?;
    paths.retain(|path| wanted(path));
    paths.sort();
    Ok(paths)
}

/// Returns the offsets at which the records of a segment end. The format is described under "Journal" in
/// docs/reference/formats.md.
fn record_ends(segment: &[u8]) -> Vec<usize> {
    const WHOLE: u8 = 1;
    const LAST: u8 = 4;
    let mut ends = Vec::new();
    for (number, block) in segment.chunks(BLOCK).enumerate() {
        let mut at = 0;
        while let Some(&[.., low, high, kind]) = block.get(at..at + HEADER) {
            at += HEADER + usize::from(u16::from_le_bytes([low, high]));
            if matches!(kind, WHOLE | LAST) && at <= block.len() {
                ends.push(number * BLOCK + at);
            }
        }
    }
    ends
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testbed::damage::framed;

    #[test]
    fn records_end_where_they_were_written() {
        let mut segment = Vec::new();
        let mut ends = Vec::new();
        // The second record leaves less than a header's space in its block, and the third spans several blocks.
        for bytes in [10, BLOCK - 27, 3 * BLOCK, 1] {
            segment.extend(framed(segment.len() as u64, bytes));
            ends.push(segment.len());
        }
        assert_eq!(record_ends(&segment), ends);
        segment.pop();
        assert_eq!(record_ends(&segment), ends[..3]);
    }
}
