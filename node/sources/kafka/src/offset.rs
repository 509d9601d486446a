//! The committed offset of a partition, as it is stored in a document.

use std::io;

use quorate_cluster::framed;
use quorate_cluster::meta::DocumentBody;

use crate::client::TopicId;

const MAGIC: &[u8; 4] = b"QKOF";
const VERSION: u8 = 1;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Offset {
    /// The id of the Kafka cluster. An offset means nothing in another cluster.
    pub cluster_id: String,
    pub generation: u32,
    /// All messages before this offset are stored, or were refused permanently.
    pub next: i64,
    /// The leader epoch of the last message that was read, at `next - 1`. If Kafka now has a message with a higher
    /// epoch at that offset, the message that was read has been replaced.
    pub epoch: Option<i32>,
    pub topic_id: Option<TopicId>,
    /// A random number that identifies the reader that last took the partition. It is used only in topics with lines.
    /// Because of this number, each takeover changes the document, so the former reader notices the takeover (KFK-4).
    pub reader: Option<u64>,
}

impl Offset {
    pub(crate) fn decode(body: &DocumentBody) -> io::Result<Offset> {
        let ((cluster_id, generation, next), (epoch, topic_id), reader) =
            framed::decode(MAGIC, VERSION, &body.0)
                .or_else(|_| {
                    framed::decode(MAGIC, VERSION, &body.0).map(|(fields, optional)| (fields, optional, None))
                })
                .or_else(|_| {
                    framed::decode(MAGIC, VERSION, &body.0).map(|fields| (fields, (None, None), None))
                })
                .map_err(|why| io::Error::other(format!("the stored offset can't be read: {why}")))?;
        Ok(Offset {
            cluster_id,
            generation,
            next,
            epoch,
            topic_id,
            reader,
        })
    }

    /// Encodes the offset. The epoch, the topic id and the reader come last, so that older releases ignore these
    /// fields.
    pub(crate) fn encode(&self) -> io::Result<DocumentBody> {
        let fields = (&self.cluster_id, self.generation, self.next);
        let bytes = match ((self.epoch, self.topic_id), self.reader) {
            ((None, None), None) => framed::encode(MAGIC, VERSION, &fields),
            (optional, None) => framed::encode(MAGIC, VERSION, &(fields, optional)),
            (optional, reader) => framed::encode(MAGIC, VERSION, &(fields, optional, reader)),
        };
        Ok(DocumentBody(bytes.map_err(io::Error::other)?.into()))
    }

    /// Whether the offset applies to this Kafka cluster and this value of `kafka.generation`. An offset of a higher
    /// generation applies too, because nodes get a new configuration one by one.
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

    #[test]
    fn earlier_releases_read_an_offset_with_an_epoch() {
        let offset = Offset {
            cluster_id: "c".into(),
            generation: 2,
            next: 300,
            epoch: Some(7),
            topic_id: Some(*b"0123456789abcdef"),
            reader: None,
        };
        let stored = offset.encode().unwrap();
        assert_eq!(
            stored.0[9..],
            b"\x01c\x02\xd8\x04\x01\x0e\x010123456789abcdef"[..]
        );
        assert_eq!(Offset::decode(&stored).unwrap(), offset);
        let earlier: (String, u32, i64) = framed::decode(MAGIC, 1, &stored.0).unwrap();
        assert_eq!(earlier, ("c".into(), 2, 300));

        let taken = Offset {
            reader: Some(5),
            ..offset
        };
        let with_reader = taken.encode().unwrap();
        assert_eq!(with_reader.0[9..], [&stored.0[9..], b"\x01\x05"].concat()[..]);
        assert_eq!(Offset::decode(&with_reader).unwrap(), taken);
    }
}
