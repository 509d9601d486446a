//! Turns rows of tables into batches of lines.

use std::sync::Arc;

use hashbrown::HashMap;
use quorate_line::{LineBatch, LineStream, Needs};
use quorate_records::field::STREAM;
use quorate_records::{Result, Rows, Table, Texts};

use crate::signal::line_stream;

/// A batch ends when its texts reach this size. The texts of a row group may expand to far more, because its lines
/// share their templates.
const BATCH_TEXT_BYTES: usize = 512 << 10;
/// The approximate maximum size of the decoded streams that a read caches.
const MAX_CACHED_BYTES: usize = 4 << 20;
/// A placeholder in `stream_codes` for a stream that has no code in the batch yet.
const UNKNOWN: u32 = u32::MAX;

/// A cache of decoded streams, keyed by their encoded bytes. Most tables of a read have the same streams.
#[derive(Default)]
pub(crate) struct StreamCache {
    streams: HashMap<Box<[u8]>, Arc<LineStream>>,
    pub(crate) bytes: usize,
}

impl StreamCache {
    pub(crate) fn get(&mut self, table: &Table, code: u32) -> Result<Arc<LineStream>> {
        let item = table.property(STREAM)?.get(code);
        if let Some(stream) = self.streams.get(item) {
            return Ok(stream.clone());
        }
        if self.bytes > MAX_CACHED_BYTES {
            *self = StreamCache::default();
        }
        let stream = Arc::new(table.intact(line_stream(item))?);
        self.bytes += item.len() + stream.memory_bytes();
        self.streams.insert(item.into(), stream.clone());
        Ok(stream)
    }
}

/// Turns the lines of one table into batches. Only the columns that are needed are decoded.
pub(crate) struct Batches<'a> {
    table: &'a Table,
    texts: Option<Texts<'a>>,
    metadata: Option<Rows<'a>>,
    /// Maps the table's codes of streams to their codes in the batch. `pair_codes` does the same for the name-value
    /// pairs of metadata.
    stream_codes: Vec<u32>,
    pair_codes: HashMap<(u32, u32), u32>,
    pub(crate) batch: LineBatch,
}

impl<'a> Batches<'a> {
    pub(crate) fn new(table: &'a Table, needs: &Needs) -> Result<Batches<'a>> {
        let names = needs.metadata.as_ref();
        let only: Option<Vec<&str>> = names.map(|names| names.iter().map(|name| &**name).collect());
        let has_any = |names: &Vec<&str>| names.iter().any(|name| table.find_attribute(name).is_some());
        let metadata = only.as_ref().is_none_or(has_any);
        Ok(Batches {
            table,
            texts: needs.text.then(|| table.texts()).transpose()?,
            metadata: metadata
                .then(|| Rows::new(table, only.as_deref(), 0..table.rows))
                .transpose()?,
            stream_codes: vec![UNKNOWN; table.property(STREAM)?.distinct()],
            pair_codes: HashMap::new(),
            batch: LineBatch::default(),
        })
    }

    /// Fills the batch with a prefix of `rows`, and returns the length of that prefix.
    pub(crate) fn fill(&mut self, rows: &[usize], streams: &mut StreamCache) -> Result<usize> {
        let table = self.table;
        let batch = &mut self.batch;
        let mut count = rows.len();
        if let Some(texts) = self.texts {
            let mut bytes = std::mem::take(&mut batch.texts).into_bytes();
            bytes.clear();
            batch.text_ends.clear();
            for row in rows {
                texts.write(*row, &mut bytes);
                batch.text_ends.push(bytes.len());
                if bytes.len() >= BATCH_TEXT_BYTES {
                    break;
                }
            }
            batch.texts = table.intact(String::from_utf8(bytes).ok())?;
            count = batch.text_ends.len();
        }
        let rows = &rows[..count];
        let starts = table.starts()?;
        let of_rows = &table.property(STREAM)?.codes;
        batch.times_ns.clear();
        batch.times_ns.extend(rows.iter().map(|row| starts[*row]));
        batch.stream_codes.clear();
        batch.stream_codes.extend(rows.iter().map(|row| of_rows[*row]));
        for run in batch.stream_codes.chunk_by_mut(PartialEq::eq) {
            let code = &mut self.stream_codes[run[0] as usize];
            if *code == UNKNOWN {
                *code = batch.streams.len() as u32;
                batch.streams.push(streams.get(table, run[0])?);
            }
            run.fill(*code);
        }
        self.fill_metadata(rows)?;
        Ok(count)
    }

    fn fill_metadata(&mut self, rows: &[usize]) -> Result<()> {
        let (Some(metadata), batch) = (&self.metadata, &mut self.batch) else {
            return Ok(());
        };
        batch.metadata_codes.clear();
        batch.metadata_ends.clear();
        for row in rows {
            for cell in metadata.cells(*row) {
                let next = batch.metadata.len() as u32;
                let code = *self.pair_codes.entry(*cell).or_insert(next);
                if code == next {
                    let (name, value) = self.table.intact(metadata.text_of(*cell))?;
                    batch.metadata.push((name.into(), value.into()));
                }
                batch.metadata_codes.push(code);
            }
            batch.metadata_ends.push(batch.metadata_codes.len());
        }
        Ok(())
    }
}
