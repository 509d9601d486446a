//! The committed offset of a partition, as it is stored in a document.

use std::io;

use quorate_cluster::framed;
use quorate_cluster::meta::DocumentBody;
use serde::{Deserialize, Serialize};

const MAGIC: &[u8; 4] = b"QKOF";
const VERSION: u8 = 1;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Offset {
    /// The id of the Kafka cluster. An offset means nothing in another one.
    pub cluster_id: String,
    pub generation: u32,
    /// All messages before this offset are stored, or were refused permanently.
    pub next: i64,
}

impl Offset {
    pub(crate) fn decode(body: &DocumentBody) -> io::Result<Offset> {
        framed::decode(MAGIC, VERSION, &body.0)
            .map_err(|why| io::Error::other(format!("the stored offset can't be read: {why}")))
    }

    pub(crate) fn encode(&self) -> io::Result<DocumentBody> {
        Ok(DocumentBody(
            framed::encode(MAGIC, VERSION, self)
                .map_err(io::Error::other)?
                .into(),
        ))
    }

    /// Whether the offset applies. One of a higher generation does too, because nodes get a new configuration one by one.
    pub(crate) fn counts_for(&self, cluster_id: &str, generation: u32) -> bool {
        self.cluster_id == cluster_id && self.generation >= generation
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_offset_keeps_its_bytes_and_its_source() {
        let body = b"\x01c\x02\xd8\x04";
        let golden = DocumentBody(
            [&b"QKOF\x01"[..], &crc32c::crc32c(body).to_le_bytes(), body]
                .concat()
                .into(),
        );
        let offset = Offset::decode(&golden).unwrap();
        assert_eq!((offset.next, offset.encode().unwrap()), (300, golden));
        let counts = [("c", 1), ("c", 2), ("c", 3), ("d", 2)]
            .map(|(id, generation)| offset.counts_for(id, generation));
        assert_eq!(counts, [true, true, false, false]);
    }
}
