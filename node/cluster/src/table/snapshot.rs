//! Snapshots of a table. A snapshot is sent in *pieces*. The first piece holds the number of the state, and all other
//! pieces are lists of rows.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use quorate_raft_log::SnapshotReader;

use super::change::{Change, Row, Rows};

/// A piece is sent once it reaches this size.
pub(super) const PIECE_BYTES: usize = 1 << 20;
/// The maximum bytes of one value in a piece. A longer value is continued under the same key in the next piece. Below
/// format level 6, no value exceeds this size.
pub(super) const MAX_VALUE_BYTES: usize = 4 << 20;

pub(super) struct Pieces {
    number: Option<u64>,
    rows: Arc<Rows>,
    /// The first key of the next piece, and how many bytes of its value have been sent.
    next: Option<(Bytes, usize)>,
}

impl Pieces {
    pub(super) fn new(number: u64, rows: Arc<Rows>) -> Pieces {
        Pieces {
            number: Some(number),
            rows,
            next: Some((Bytes::new(), 0)),
        }
    }
}

impl SnapshotReader for Pieces {
    fn next_chunk(&mut self) -> io::Result<Option<Bytes>> {
        let encode = |from, rows| {
            let unpack = Vec::new();
            Change { from, rows, unpack }
                .encode()
                .map(Some)
                .map_err(io::Error::other)
        };
        if let Some(number) = self.number.take() {
            return encode(number, Vec::new());
        }
        let Some((next, mut sent)) = self.next.take() else {
            return Ok(None);
        };
        let mut rows = Vec::new();
        let mut bytes = 0;
        for (key, value) in self.rows.range(next..) {
            if bytes >= PIECE_BYTES {
                self.next = Some((key.clone(), 0));
                break;
            }
            let end = value.len().min(sent + MAX_VALUE_BYTES);
            bytes += key.len() + end - sent;
            rows.push(Row::new(key.clone(), Some(value.slice(sent..end))));
            if end < value.len() {
                self.next = Some((key.clone(), end));
                break;
            }
            sent = 0;
        }
        if rows.is_empty() {
            Ok(None)
        } else {
            encode(0, rows)
        }
    }
}

/// The pieces of a snapshot that have arrived.
#[derive(Default)]
pub struct Received {
    number: Option<u64>,
    rows: BTreeMap<Bytes, Vec<u8>>,
}

impl Received {
    /// Takes the next piece, and keeps the rows whose keys are `wanted`.
    pub fn add(&mut self, chunk: &[u8], wanted: impl Fn(&[u8]) -> bool) -> Result<(), String> {
        let piece = Change::decode(chunk)?;
        self.number.get_or_insert(piece.from);
        for Row { key, value } in piece.rows {
            if let Some(value) = value.filter(|_| wanted(&key.0)) {
                self.rows.entry(key.0).or_default().extend_from_slice(&value.0);
            }
        }
        Ok(())
    }

    /// The number of the state, and its rows.
    pub fn into_state(self) -> (u64, Rows) {
        let rows = self.rows.into_iter().map(|(key, value)| (key, value.into()));
        (self.number.unwrap_or_default(), rows.collect())
    }
}
