//! The request `Metadata`: the partitions of a topic, and their leaders.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::BufMut as _;
use quorate_config::HostPort;

use super::connection::{Api, Connection};
use super::wire::{Reader, check, known_epoch, malformed, put_text, put_unsigned};

/// The first version with topic ids (Kafka 2.8). It is a *flexible version*: lengths are varints, and each struct ends
/// in tagged fields.
const WITH_TOPIC_IDS: Api = Api(3, 10);
/// The first version with leader epochs.
const WITH_EPOCHS: Api = Api(3, 7);
/// The first version that can ask for a topic without creating it.
const WITHOUT_EPOCHS: Api = Api(3, 4);

/// The id of a topic, which changes when the topic is deleted and created again.
pub(crate) type TopicId = [u8; 16];

/// A topic as one broker knows it.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Layout {
    pub cluster_id: String,
    pub topic_id: Option<TopicId>,
    /// The live brokers of the cluster.
    pub brokers: BTreeSet<HostPort>,
    /// The leader of each partition.
    pub leaders: BTreeMap<i32, Leader>,
}

/// The leader of a partition.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Leader {
    /// The leader epoch, which grows with each election.
    pub epoch: Option<i32>,
    /// `None` while there is no leader.
    pub address: Option<HostPort>,
}

impl Connection {
    pub(crate) async fn layout(&mut self, topic: &str) -> io::Result<Layout> {
        let api = [WITH_TOPIC_IDS, WITH_EPOCHS]
            .into_iter()
            .find(|api| self.supports(*api))
            .unwrap_or(WITHOUT_EPOCHS);
        let mut request = Vec::new();
        if api == WITH_TOPIC_IDS {
            request.put_u8(0); // the tagged fields of the header
            put_unsigned(&mut request, 2); // a list of one topic
            request.put_slice(&TopicId::default());
            put_unsigned(&mut request, topic.len() + 1);
            request.put_slice(topic.as_bytes());
            // Five zero bytes: the topic's tagged fields, `allow_auto_topic_creation`, the two
            // `include_*_authorized_operations` flags, and the request's tagged fields.
            request.put_bytes(0, 5);
        } else {
            request.put_i32(1);
            put_text(&mut request, topic);
            request.put_u8(0); // allow_auto_topic_creation
        }
        let (response, _charge) = self.call(api, &request).await?;
        let mut response = Response {
            rest: Reader(&response),
            api,
        };
        response.layout()
    }
}

/// A response in one of the three versions.
struct Response<'a> {
    rest: Reader<'a>,
    api: Api,
}

impl<'a> Response<'a> {
    fn layout(&mut self) -> io::Result<Layout> {
        self.skip_tagged_fields()?;
        let _throttle_ms = self.rest.i32()?;
        let brokers = BTreeMap::from_iter(self.list(Self::broker)?);
        let cluster_id = self.text()?.into();
        let _controller = self.rest.i32()?;
        let _topics = self.count()?;
        check(self.rest.i16()?)?;
        let _name = self.text()?;
        let topic_id = (self.api == WITH_TOPIC_IDS)
            .then(|| self.rest.array())
            .transpose()?;
        let _is_internal = self.rest.take(1)?;
        let leaders = self.list(|it| it.partition(&brokers))?;
        Ok(Layout {
            cluster_id,
            topic_id: topic_id.filter(|id| *id != TopicId::default()),
            brokers: brokers.into_values().collect(),
            leaders: leaders.into_iter().collect(),
        })
    }

    fn broker(&mut self) -> io::Result<(i32, HostPort)> {
        let id = self.rest.i32()?;
        let host = self.text()?;
        let port = self.rest.i32()?;
        let _rack = self.text()?;
        self.skip_tagged_fields()?;
        // The length of a host is limited, because it is copied for each partition.
        let port = u16::try_from(port)
            .ok()
            .filter(|_| host.len() < 256)
            .ok_or_else(malformed)?;
        let host = host.into();
        Ok((id, HostPort { host, port }))
    }

    fn partition(&mut self, brokers: &BTreeMap<i32, HostPort>) -> io::Result<(i32, Leader)> {
        let _error = self.rest.i16()?;
        let partition = self.rest.i32()?;
        let leader = self.rest.i32()?;
        let has_epoch = self.api != WITHOUT_EPOCHS;
        let epoch = has_epoch.then(|| self.rest.i32()).transpose()?;
        // Skip the lists of replicas: all replicas, the in-sync replicas, and in the newer versions the offline
        // replicas.
        for _ in 0..2 + u8::from(has_epoch) {
            self.list(|it| it.rest.i32())?;
        }
        self.skip_tagged_fields()?;
        let leader = Leader {
            epoch: epoch.and_then(known_epoch),
            address: brokers.get(&leader).cloned(),
        };
        Ok((partition, leader))
    }

    /// The length of a list. A null list is read as empty.
    fn count(&mut self) -> io::Result<u64> {
        if self.api == WITH_TOPIC_IDS {
            return Ok(self.rest.unsigned()?.saturating_sub(1));
        }
        Ok(self.rest.i32()?.try_into().unwrap_or(0))
    }

    fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> io::Result<T>) -> io::Result<Vec<T>> {
        (0..self.count()?).map(|_| item(self)).collect()
    }

    fn text(&mut self) -> io::Result<&'a str> {
        if self.api != WITH_TOPIC_IDS {
            return self.rest.text();
        }
        let bytes = self.rest.bytes(|it| Ok(it.unsigned()?.saturating_sub(1)))?;
        std::str::from_utf8(bytes).map_err(|_| malformed())
    }

    fn skip_tagged_fields(&mut self) -> io::Result<()> {
        if self.api == WITH_TOPIC_IDS {
            for _ in 0..self.rest.unsigned()? {
                let _tag = self.rest.unsigned()?;
                let _value = self.rest.bytes(Reader::unsigned)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn no_response_makes_the_reader_panic(bytes in prop::collection::vec(prop_oneof![0..3u8, any::<u8>()], 0..200)) {
            for api in [WITH_TOPIC_IDS, WITH_EPOCHS, WITHOUT_EPOCHS] {
                let _ = Response { rest: Reader(&bytes), api }.layout();
            }
        }
    }
}
