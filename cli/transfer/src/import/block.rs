//! Blocks of a Prometheus data directory: index (version 2), chunk segments, tombstones.

use std::collections::BTreeMap;
use std::collections::HashMap;
use std::fs::File;
use std::io::{BufReader, Read as _, Seek as _, SeekFrom};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use quorate_client::Histogram;
use quorate_sorting::Order as _;
use quorate_tsdb_chunks::decode::{histogram, xor};
use serde::Deserialize;

use super::bytes::{Cursor, check};

const INDEX_MAGIC: u32 = 0xBAAA_D700;
const CHUNKS_MAGIC: u32 = 0x85BD_40DD;
const TOMBSTONES_MAGIC: u32 = 0x0130_BA30;
/// The size of the table of contents at the end of the index: six offsets and a checksum.
const TOC_BYTES: u64 = 6 * 8 + 4;
/// The alignment of series entries in the index. The reference to a series is its offset divided by this number.
const SERIES_ALIGNMENT: u64 = 16;
/// The size limit of a series entry or chunk, far above any real one.
const MAX_ENTRY_BYTES: u64 = 64 << 20;
const ENCODING_XOR: u8 = 1;

/// A block's `meta.json`.
#[derive(Debug, Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct BlockMeta {
    pub(super) ulid: String,
    pub(super) min_time: i64,
    pub(super) max_time: i64,
    #[serde(default)]
    pub(super) stats: BlockStats,
    #[serde(default)]
    thanos: ThanosMeta,
}

/// The part of `meta.json` that Thanos and Mimir add.
#[derive(Debug, Clone, Default, Deserialize)]
struct ThanosMeta {
    /// The external labels of the server that wrote the block.
    labels: Option<BTreeMap<String, String>>,
    downsample: Option<Downsample>,
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(default)]
struct Downsample {
    /// The resolution of downsampled data, or 0 for raw samples.
    resolution: i64,
}

impl BlockMeta {
    /// Adds each external label of the block to a series' `labels`, unless the series has a label of that name. Without
    /// the external labels, the series of different servers would be merged.
    pub(super) fn add_external_labels(&self, labels: &mut Vec<(String, String)>) {
        // Labels that begin with `__` are skipped, because Mimir keeps the tenant and the compactor's shard in them.
        for (name, value) in self
            .thanos
            .labels
            .iter()
            .flatten()
            .filter(|(name, _)| !name.starts_with("__"))
        {
            if let Err(at) = labels.binary_search_by(|(own, _)| own.cmp(name)) {
                labels.insert(at, (name.clone(), value.clone()));
            }
        }
    }
}

#[derive(Debug, Clone, Default, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct BlockStats {
    pub(super) num_samples: u64,
    pub(super) num_series: u64,
}

/// A series of a block with its samples.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct BlockSeries {
    pub(super) labels: Vec<(String, String)>,
    /// The float samples in time order, each as its time in milliseconds and the exact bits of its value.
    pub(super) samples: Vec<(i64, u64)>,
    /// Native histograms, in time order.
    pub(super) histograms: Vec<Histogram>,
}

/// The blocks of a data directory.
#[derive(Debug, Default)]
pub(super) struct BlockListing {
    /// The readable blocks, in time order.
    pub(super) blocks: Vec<(PathBuf, BlockMeta)>,
    /// Blocks whose `meta.json` can't be read, with the error.
    pub(super) damaged: Vec<(PathBuf, anyhow::Error)>,
    /// Blocks of Thanos and Mimir that must not be imported, with the reason.
    pub(super) left_out: Vec<(PathBuf, &'static str)>,
}

/// Finds the blocks below a data directory. A directory that is a block itself counts as well.
pub(super) fn find(directory: &Path) -> anyhow::Result<BlockListing> {
    let mut found = BlockListing::default();
    if directory.join("meta.json").is_file() {
        found.add(directory.to_owned());
        return Ok(found);
    }
    let entries =
        std::fs::read_dir(directory).with_context(|| format!("can't read {}", directory.display()))?;
    for entry in entries {
        let path = entry?.path();
        // A block is a directory whose name is a ULID. Anything else is the WAL, the head or a leftover of an
        // interrupted compaction.
        let name = path
            .file_name()
            .and_then(|name| name.to_str())
            .unwrap_or_default();
        let is_ulid = name.len() == 26 && name.bytes().all(|b| b.is_ascii_alphanumeric());
        if is_ulid && path.is_dir() {
            found.add(path);
        }
    }
    found
        .blocks
        .order_by_key(|(_, meta)| (meta.min_time, meta.max_time));
    Ok(found)
}

impl BlockListing {
    fn add(&mut self, path: PathBuf) {
        match read_meta(&path.join("meta.json")) {
            Ok(meta)
                if meta
                    .thanos
                    .downsample
                    .as_ref()
                    .is_some_and(|it| it.resolution > 0) =>
            {
                self.left_out
                    .push((path, "it is downsampled, and only raw samples can be imported"));
            }
            Ok(_) if path.join("deletion-mark.json").exists() => {
                self.left_out.push((
                    path,
                    "it is marked for deletion; remove its deletion-mark.json to import it",
                ));
            }
            Ok(meta) => self.blocks.push((path, meta)),
            Err(error) => self.damaged.push((path, error)),
        }
    }
}

fn read_meta(file: &Path) -> anyhow::Result<BlockMeta> {
    let text = std::fs::read(file).context("can't read its meta.json")?;
    ensure!(!text.is_empty(), "its meta.json is empty");
    serde_json::from_slice(&text).context("its meta.json is not valid block metadata")
}

/// Reads the series of one block, in the order of its index.
pub(super) struct Block {
    symbols: Symbols,
    series: BufReader<File>,
    at: u64,
    end: u64,
    segments: Vec<File>,
    deleted: HashMap<u64, Vec<(i64, i64)>>,
    entry: Vec<u8>,
    chunk: Vec<u8>,
}

impl Block {
    pub(super) fn open(directory: &Path) -> anyhow::Result<Block> {
        let index = directory.join("index");
        let opened = File::open(&index)
            .map_err(anyhow::Error::from)
            .and_then(open_index);
        let (file, symbols, at, end) = opened.with_context(|| format!("index {}", index.display()))?;
        let mut series = BufReader::with_capacity(1 << 20, file);
        series.seek(SeekFrom::Start(at))?;
        Ok(Block {
            symbols,
            series,
            at,
            end,
            segments: open_segments(&directory.join("chunks"))?,
            deleted: read_tombstones(&directory.join("tombstones"))?,
            entry: Vec::new(),
            chunk: Vec::new(),
        })
    }

    /// Reads the next series into `out`. Returns `false` at the end.
    pub(super) fn next(&mut self, out: &mut BlockSeries) -> anyhow::Result<bool> {
        let position = self.at;
        self.next_entry(out)
            .with_context(|| format!("the series at offset {position} of the index"))
    }

    fn next_entry(&mut self, out: &mut BlockSeries) -> anyhow::Result<bool> {
        let padding = self.at.next_multiple_of(SERIES_ALIGNMENT) - self.at;
        if self.at + padding >= self.end {
            return Ok(false);
        }
        self.series.seek_relative(padding as i64)?;
        self.at += padding;
        let reference = self.at / SERIES_ALIGNMENT;
        let length = self.uvarint()?;
        ensure!(length <= MAX_ENTRY_BYTES, "it claims to have {length} bytes");
        self.entry.resize(length as usize + 4, 0);
        self.series.read_exact(&mut self.entry)?;
        self.at += length + 4;
        let (body, crc) = self.entry.split_last_chunk::<4>().context("it is truncated")?;
        check(body, u32::from_be_bytes(*crc))?;
        let mut cursor = Cursor(body);
        out.labels.clear();
        out.samples.clear();
        out.histograms.clear();
        for _ in 0..cursor.uvarint()? {
            let name = cursor.uvarint()?;
            let value = cursor.uvarint()?;
            let label = (self.symbols.get(name)?, self.symbols.get(value)?);
            out.labels.push((label.0.to_owned(), label.1.to_owned()));
        }
        let mut chunk_ref = 0u64;
        let mut previous_ms = 0i64;
        for number in 0..cursor.uvarint()? {
            // The start time and the reference of the first chunk are absolute. Those of later chunks are deltas from
            // the previous chunk.
            let (min_ms, length_ms) = match number {
                0 => (cursor.varint()?, cursor.uvarint()?),
                _ => (
                    previous_ms.wrapping_add(cursor.uvarint()? as i64),
                    cursor.uvarint()?,
                ),
            };
            previous_ms = min_ms.wrapping_add(length_ms as i64);
            chunk_ref = match number {
                0 => cursor.uvarint()?,
                _ => chunk_ref.wrapping_add(cursor.varint()? as u64),
            };
            read_chunk(&self.segments, chunk_ref, &mut self.chunk, out)
                .with_context(|| format!("chunk {chunk_ref:#x}"))?;
        }
        if let Some(windows) = self.deleted.get(&reference) {
            let kept = |t: i64| !windows.iter().any(|(from, to)| (*from..=*to).contains(&t));
            out.samples.retain(|(t, _)| kept(*t));
            out.histograms.retain(|histogram| kept(histogram.timestamp));
        }
        Ok(true)
    }

    fn uvarint(&mut self) -> anyhow::Result<u64> {
        let mut bytes = Vec::with_capacity(10);
        loop {
            let mut byte = [0];
            self.series.read_exact(&mut byte)?;
            self.at += 1;
            bytes.push(byte[0]);
            if byte[0] & 0x80 == 0 {
                return Cursor(&bytes).uvarint();
            }
            ensure!(bytes.len() < 10, "a number is too long");
        }
    }
}

fn open_index(file: File) -> anyhow::Result<(File, Symbols, u64, u64)> {
    let length = file.metadata()?.len();
    ensure!(length > TOC_BYTES + 5, "it is too short");
    let mut head = [0; 5];
    file.read_exact_at(&mut head, 0)?;
    let mut cursor = Cursor(&head);
    ensure!(cursor.u32()? == INDEX_MAGIC, "it is not an index");
    let version = cursor.u8()?;
    ensure!(
        version == 2,
        "it has version {version}; only version 2 is read, which Prometheus has written since 2.1"
    );
    let mut toc = [0; TOC_BYTES as usize];
    file.read_exact_at(&mut toc, length - TOC_BYTES)?;
    let (body, crc) = toc.split_last_chunk::<4>().context("it is too short")?;
    check(body, u32::from_be_bytes(*crc)).context("the table of contents")?;
    let mut cursor = Cursor(body);
    let mut offsets = Vec::with_capacity(6);
    for _ in 0..6 {
        offsets.push(cursor.u64()?);
    }
    let symbols = offsets[0];
    let series = offsets[1];
    // The series end where the next section begins. Which section that is depends on the version of Prometheus.
    let end = offsets.iter().copied().filter(|offset| *offset > series).min();
    let end = end.context("it has nothing behind its series")?;
    ensure!(end <= length, "its table of contents points behind its end");
    let symbols = Symbols::read(&file, symbols, length).context("the symbol table")?;
    Ok((file, symbols, series, end))
}

/// The strings that labels are made of.
struct Symbols {
    bytes: Vec<u8>,
    /// The start and end offset of each symbol in `bytes`.
    ranges: Vec<(u32, u32)>,
}

impl Symbols {
    fn read(file: &File, offset: u64, max: u64) -> anyhow::Result<Symbols> {
        let mut head = [0; 4];
        file.read_exact_at(&mut head, offset)?;
        let length = u64::from(u32::from_be_bytes(head));
        ensure!(length + 8 <= max, "it claims to have {length} bytes");
        let mut bytes = vec![0; length as usize + 4];
        file.read_exact_at(&mut bytes, offset + 4)?;
        let (body, crc) = bytes.split_last_chunk::<4>().context("it is truncated")?;
        check(body, u32::from_be_bytes(*crc))?;
        let mut cursor = Cursor(body);
        let count = cursor.u32()?;
        let mut ranges = Vec::new();
        for _ in 0..count {
            let length = usize::try_from(cursor.uvarint()?)?;
            let start = body.len() - cursor.0.len();
            std::str::from_utf8(cursor.take(length)?).context("a string is not UTF-8")?;
            ranges.push((u32::try_from(start)?, u32::try_from(start + length)?));
        }
        Ok(Symbols { bytes, ranges })
    }

    fn get(&self, number: u64) -> anyhow::Result<&str> {
        let position = usize::try_from(number).ok().and_then(|at| self.ranges.get(at));
        let (from, to) = position.with_context(|| format!("there is no symbol {number}"))?;
        let bytes = self.bytes.get(*from as usize..*to as usize).unwrap_or_default();
        Ok(std::str::from_utf8(bytes)?)
    }
}

fn open_segments(directory: &Path) -> anyhow::Result<Vec<File>> {
    let mut segments = Vec::new();
    loop {
        let path = directory.join(format!("{:06}", segments.len() + 1));
        if !path.is_file() {
            return Ok(segments);
        }
        let segment = File::open(&path).with_context(|| format!("can't open {}", path.display()))?;
        let mut head = [0; 8];
        let readable = segment.read_exact_at(&mut head, 0);
        let magic = head.first_chunk::<4>().copied().map(u32::from_be_bytes);
        ensure!(
            readable.is_ok() && magic == Some(CHUNKS_MAGIC) && head[4] == 1,
            "{} is not a chunk segment",
            path.display()
        );
        segments.push(segment);
    }
}

fn read_chunk(
    segments: &[File],
    reference: u64,
    buffer: &mut Vec<u8>,
    out: &mut BlockSeries,
) -> anyhow::Result<()> {
    let segment = reference >> 32;
    let offset = reference & 0xffff_ffff;
    let file = usize::try_from(segment).ok().and_then(|at| segments.get(at));
    let file = file.with_context(|| format!("there is no segment {}", segment + 1))?;
    buffer.resize(4_096, 0);
    let mut read = read_up_to(file, buffer, offset)?;
    let mut cursor = Cursor(buffer.get(..read).unwrap_or_default());
    let length = cursor.uvarint()?;
    ensure!(length <= MAX_ENTRY_BYTES, "it claims to have {length} bytes");
    let head = read - cursor.0.len();
    let whole = head + 1 + length as usize + 4;
    if whole > read {
        buffer.resize(whole, 0);
        read = read_up_to(file, buffer, offset)?;
    }
    let bytes = buffer.get(head..whole.min(read)).unwrap_or_default();
    ensure!(bytes.len() == whole - head, "it is truncated");
    let (body, crc) = bytes.split_last_chunk::<4>().context("it is truncated")?;
    check(body, u32::from_be_bytes(*crc))?;
    match body.split_first() {
        Some((&ENCODING_XOR, data)) => Ok(xor::decode(data, &mut out.samples)?),
        Some((encoding @ (&histogram::ENCODING_INTEGER | &histogram::ENCODING_FLOAT), data)) => {
            Ok(histogram::decode(*encoding, data, &mut out.histograms)?)
        }
        Some((encoding, _)) => bail!("it has the unknown encoding {encoding}"),
        None => bail!("it is empty"),
    }
}

fn read_up_to(file: &File, buffer: &mut [u8], offset: u64) -> anyhow::Result<usize> {
    let mut read = 0;
    while read < buffer.len() {
        match file.read_at(&mut buffer[read..], offset + read as u64)? {
            0 => break,
            more => read += more,
        }
    }
    Ok(read)
}

/// Reads the deleted time ranges of each series, keyed by the series' reference.
fn read_tombstones(path: &Path) -> anyhow::Result<HashMap<u64, Vec<(i64, i64)>>> {
    let bytes = match std::fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(HashMap::new()),
        Err(error) => return Err(error).with_context(|| format!("can't read {}", path.display())),
    };
    parse_tombstones(&bytes).with_context(|| format!("tombstones {}", path.display()))
}

fn parse_tombstones(bytes: &[u8]) -> anyhow::Result<HashMap<u64, Vec<(i64, i64)>>> {
    let mut cursor = Cursor(bytes);
    ensure!(cursor.u32()? == TOMBSTONES_MAGIC, "it has the wrong magic number");
    let version = cursor.u8()?;
    ensure!(version == 1, "it has the unknown version {version}");
    let (body, crc) = cursor.0.split_last_chunk::<4>().context("it is truncated")?;
    check(body, u32::from_be_bytes(*crc))?;
    let mut cursor = Cursor(body);
    let mut deleted: HashMap<u64, Vec<(i64, i64)>> = HashMap::new();
    while !cursor.0.is_empty() {
        let series = cursor.uvarint()?;
        let window = (cursor.varint()?, cursor.varint()?);
        deleted.entry(series).or_default().push(window);
    }
    Ok(deleted)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tombstones_are_read_and_damage_is_seen() {
        // Series 9 from -1 to 300, series 2 from 5 to 5.
        let body = [9, 1, 0xd8, 0x04, 2, 10, 10];
        let mut bytes = TOMBSTONES_MAGIC.to_be_bytes().to_vec();
        bytes.push(1);
        bytes.extend(body);
        bytes.extend(crc32c::crc32c(&body).to_be_bytes());
        let found = parse_tombstones(&bytes).unwrap();
        assert_eq!(found, HashMap::from([(9, vec![(-1, 300)]), (2, vec![(5, 5)])]));
        for at in 0..bytes.len() {
            let mut damaged = bytes.clone();
            damaged[at] ^= 1;
            assert!(parse_tombstones(&damaged).is_err(), "{at}");
            assert!(parse_tombstones(&bytes[..at]).is_err(), "{at}");
        }
    }

    #[test]
    fn a_block_without_a_readable_description_is_named_and_the_others_are_found() {
        let directory = tempfile::tempdir().unwrap();
        let good = r#"{"ulid": "01J0000000000000000000GOOD", "minTime": 1, "maxTime": 2}"#;
        for (name, meta) in [
            ("01J0000000000000000000GOOD", Some(good)),
            ("01J00000000000000000EMPTY0", Some("")),
            ("01J00000000000000000HALF00", Some(&good[..20])),
            ("01J00000000000000000NONE00", None),
            ("chunks_head", None),
        ] {
            let block = directory.path().join(name);
            std::fs::create_dir(&block).unwrap();
            if let Some(meta) = meta {
                std::fs::write(block.join("meta.json"), meta).unwrap();
            }
        }
        let found = find(directory.path()).unwrap();
        assert_eq!(found.blocks.len(), 1);
        let mut damaged: Vec<String> = found
            .damaged
            .iter()
            .map(|(path, error)| format!("{} {error}", path.display()))
            .collect();
        damaged.sort();
        assert_eq!(damaged.len(), 3, "{damaged:?}");
        assert!(
            damaged[0].ends_with("EMPTY0 its meta.json is empty"),
            "{damaged:?}"
        );
    }

    #[test]
    fn downsampled_blocks_and_those_marked_for_deletion_are_left_out() {
        let directory = tempfile::tempdir().unwrap();
        for (number, resolution) in [0, 300_000, 0].into_iter().enumerate() {
            let block = directory.path().join(format!("{number:026}"));
            let thanos = serde_json::json!({"labels": {}, "downsample": {"resolution": resolution}});
            let meta =
                serde_json::json!({"ulid": number.to_string(), "minTime": 1, "maxTime": 2, "thanos": thanos});
            std::fs::create_dir(&block).unwrap();
            std::fs::write(block.join("meta.json"), meta.to_string()).unwrap();
        }
        std::fs::write(
            directory.path().join(format!("{:026}/deletion-mark.json", 2)),
            "{}",
        )
        .unwrap();
        let found = find(directory.path()).unwrap();
        assert_eq!(
            Vec::from_iter(found.blocks.iter().map(|(_, meta)| &meta.ulid)),
            ["0"]
        );
        assert_eq!((found.left_out.len(), found.damaged.len()), (2, 0));
    }

    #[test]
    fn a_directory_that_holds_no_index_says_so() {
        let directory = tempfile::tempdir().unwrap();
        assert!(find(directory.path()).unwrap().blocks.is_empty());
        let error = Block::open(directory.path()).err().unwrap();
        assert!(format!("{error:#}").contains("index"), "{error:#}");
        std::fs::write(directory.path().join("index"), [0; 100]).unwrap();
        let error = Block::open(directory.path()).err().unwrap();
        assert!(format!("{error:#}").contains("it is not an index"), "{error:#}");
    }

    #[test]
    fn series_get_the_external_labels_of_a_block_of_thanos() {
        let meta = r#"{"ulid":"A","minTime":1,"maxTime":2,"thanos":{"labels":{"__org_id__":"t","cluster":"eu","job":"x"}}}"#;
        let pair = |name: &str, value: &str| (name.to_owned(), value.to_owned());
        let mut labels = vec![pair("__name__", "up"), pair("job", "n")];
        serde_json::from_str::<BlockMeta>(meta)
            .unwrap()
            .add_external_labels(&mut labels);
        assert_eq!(
            labels,
            [pair("__name__", "up"), pair("cluster", "eu"), pair("job", "n")]
        );
    }
}
