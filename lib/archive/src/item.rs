//! The reference to an archived item, and the directory of its frames.

use quorate_series::varint::{Reader, put_u64};
use serde::{Deserialize, Serialize};

/// Identifies an item in every copy of the store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct ItemRef {
    /// The group that wrote the item. After a restore into more shards, other groups read it too.
    pub group: u32,
    /// The name of the object that holds the item's directory. The name is derived from the item's rows.
    pub name: [u8; 16],
    /// The size of the object that holds the directory.
    pub directory_bytes: u64,
    /// The total size of the item's objects.
    pub bytes: u64,
}

impl ItemRef {
    /// Appends the encoded reference to `out`.
    pub fn encode(&self, out: &mut Vec<u8>) {
        put_u64(out, self.group.into());
        out.extend_from_slice(&self.name);
        put_u64(out, self.directory_bytes);
        put_u64(out, self.bytes);
    }

    /// Reads what [`Self::encode`] has written.
    pub fn decode(reader: &mut Reader<'_>) -> Option<ItemRef> {
        Some(ItemRef {
            group: reader.varint()?.try_into().ok()?,
            name: reader.array()?,
            directory_bytes: reader.varint()?,
            bytes: reader.varint()?,
        })
    }

    /// Encodes several references, one after the other.
    pub fn encode_all<'a>(items: impl IntoIterator<Item = &'a ItemRef>) -> Vec<u8> {
        let mut out = Vec::new();
        items.into_iter().for_each(|item| item.encode(&mut out));
        out
    }

    /// Reads what [`Self::encode_all`] has written.
    pub fn decode_all(bytes: &[u8]) -> Option<Vec<ItemRef>> {
        let mut reader = Reader::new(bytes);
        let mut items = Vec::new();
        while !reader.is_empty() {
            items.push(ItemRef::decode(&mut reader)?);
        }
        Some(items)
    }
}

/// The index of an item's frames. If the item's rows are sorted, a frame is looked up by key. If the rows' values are
/// read as one stream, a frame is looked up by its offset in that stream.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Directory {
    keys: Vec<u8>,
    /// For each frame, the end offset of its first key in `keys`, and the end offset of its values in the stream of all
    /// values.
    ends: Vec<(usize, u64)>,
}

impl Directory {
    /// Adds the next frame.
    pub fn push(&mut self, first_key: &[u8], value_bytes: u64) {
        self.keys.extend_from_slice(first_key);
        let offset = self.value_offset(self.frames());
        self.ends
            .push((self.keys.len(), offset.saturating_add(value_bytes)));
    }

    /// The number of frames.
    pub fn frames(&self) -> usize {
        self.ends.len()
    }

    /// Returns roughly how much memory the directory takes.
    pub fn memory_bytes(&self) -> usize {
        self.keys.capacity() + self.ends.capacity() * size_of::<(usize, u64)>()
    }

    fn end_before(&self, frame: usize) -> (usize, u64) {
        let before = frame.min(self.frames()).checked_sub(1);
        before.map_or((0, 0), |before| self.ends[before])
    }

    /// Returns the key of the first row of a frame, or an empty key if the frame doesn't exist.
    pub fn first_key(&self, frame: usize) -> &[u8] {
        &self.keys[self.end_before(frame).0..self.end_before(frame + 1).0]
    }

    /// Returns the total size of the values in all frames before `frame`.
    pub fn value_offset(&self, frame: usize) -> u64 {
        self.end_before(frame).1
    }

    /// Returns the last frame that begins at or before `key`, or the first frame if there is no such frame. The rows
    /// must be sorted.
    pub fn frame_of_key(&self, key: &[u8]) -> usize {
        let mut low = 0;
        let mut high = self.frames();
        while high - low > 1 {
            let middle = low.midpoint(high);
            if self.first_key(middle) <= key {
                low = middle;
            } else {
                high = middle;
            }
        }
        low
    }

    /// Returns the frame that holds the byte at this offset of the values, or [`Self::frames`] if none does.
    pub fn frame_of_offset(&self, offset: u64) -> usize {
        self.ends.partition_point(|(_, end)| *end <= offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_are_found_by_key_and_by_offset() {
        let mut directory = Directory::default();
        assert_eq!(
            (directory.frame_of_key(b"a"), directory.frame_of_offset(0)),
            (0, 0)
        );
        for (key, bytes) in [(&b"b"[..], 10), (b"dd", 5), (b"f", 1)] {
            directory.push(key, bytes);
        }
        let keys: [&[u8]; 6] = [b"a", b"b", b"d", b"dd", b"f", b"z"];
        assert_eq!(keys.map(|key| directory.frame_of_key(key)), [0, 0, 0, 1, 2, 2]);
        assert_eq!(
            [0, 9, 10, 15, 16].map(|at| directory.frame_of_offset(at)),
            [0, 0, 1, 2, 3]
        );
        assert_eq!(
            [0, 1, 3, 9].map(|frame| directory.value_offset(frame)),
            [0, 10, 16, 16]
        );
        assert_eq!(
            (directory.first_key(1), directory.first_key(3)),
            (&b"dd"[..], &b""[..])
        );
    }

    #[test]
    fn references_are_read_back_and_a_cut_one_is_refused() {
        let item = ItemRef {
            group: 7,
            name: [9; 16],
            directory_bytes: 300,
            bytes: 1 << 40,
        };
        let bytes = ItemRef::encode_all(&[item, item]);
        assert_eq!(ItemRef::decode_all(&bytes), Some(vec![item, item]));
        assert_eq!(ItemRef::decode_all(&bytes[..bytes.len() - 1]), None);
    }
}
