//! Fake Kafka brokers with one partition. Unlike librdkafka's mock, they can disagree about the leader, and lose
//! messages.

use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _};
use parking_lot::{Mutex, MutexGuard};

use crate::support::now_ms;

pub(super) const TOPIC: &str = "lines";
const FETCH: i16 = 1;
const LIST_OFFSETS: i16 = 2;
const METADATA: i16 = 3;
const API_VERSIONS: i16 = 18;
const OFFSET_FOR_LEADER_EPOCH: i16 = 23;

/// What the brokers support.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Protocol {
    /// Neither metadata nor batches have epochs.
    NoEpochs,
    /// Metadata and batches have epochs, but consumers can't ask where an epoch ends, as in Kafka 2.1.
    Epochs,
    /// Consumers can ask where an epoch ends, and topics have ids, as in Kafka 2.8 and later.
    TopicIds,
}

#[derive(Default)]
pub(super) struct Broker {
    /// The index of the leader, as this broker knows it.
    pub leader: usize,
    pub epoch: i32,
    /// If set, the broker's metadata reports this outdated epoch instead of `epoch`.
    pub reported_epoch: Option<i32>,
    pub topic_id: u8,
    /// The epoch, time and value of each message.
    pub log: Vec<(i32, i64, String)>,
    /// The leader epoch and the offset of the last fetch that has succeeded.
    pub last_fetch: Option<(i32, usize)>,
    pub is_down: bool,
    /// Whether clients may describe the topic, but not read it.
    pub denies_reads: bool,
    /// Whether clients may neither describe nor read the topic.
    pub denies_all: bool,
}

impl Broker {
    /// Appends a sample for each of these values of the label `n`.
    pub(super) fn append(&mut self, name: &str, numbers: std::ops::Range<u32>) {
        let messages = numbers.map(|n| (self.epoch, now_ms(), format!("{name}{{n=\"{n}\"}} 1\n")));
        self.log.extend(messages);
    }

    fn error(&self, own: usize, epoch: i32) -> i16 {
        match epoch {
            0.. if epoch < self.epoch => 74,
            0.. if epoch > self.epoch => 75,
            _ if self.leader != own => 6,
            _ => 0,
        }
    }
}

pub(super) struct Brokers {
    protocol: Protocol,
    all: Vec<(u16, Mutex<Broker>)>,
}

impl Brokers {
    /// Starts `count` brokers, of which the first leads.
    pub(super) fn start(count: usize, protocol: Protocol) -> Arc<Brokers> {
        let listeners = Vec::from_iter((0..count).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()));
        let all = listeners
            .iter()
            .map(|it| (it.local_addr().unwrap().port(), Mutex::default()));
        let brokers = Arc::new(Brokers {
            protocol,
            all: all.collect(),
        });
        for (own, listener) in listeners.into_iter().enumerate() {
            let brokers = brokers.clone();
            std::thread::spawn(move || {
                for stream in listener.incoming().flatten() {
                    let brokers = brokers.clone();
                    std::thread::spawn(move || brokers.serve(own, stream));
                }
            });
        }
        brokers
    }

    pub(super) fn address(&self, broker: usize) -> String {
        format!("127.0.0.1:{}", self.all[broker].0)
    }

    pub(super) fn get(&self, broker: usize) -> MutexGuard<'_, Broker> {
        self.all[broker].1.lock()
    }

    fn serve(&self, own: usize, mut stream: TcpStream) -> Option<()> {
        loop {
            let mut length = [0; 4];
            stream.read_exact(&mut length).ok()?;
            let mut request = vec![0; u32::from_be_bytes(length) as usize];
            stream.read_exact(&mut request).ok()?;
            if self.get(own).is_down {
                return None;
            }
            let mut request = &request[..];
            let key = request.get_i16();
            let version = request.get_i16();
            let mut out = request.get_i32().to_be_bytes().to_vec();
            let client_bytes = request.get_i16() as usize;
            request.advance(client_bytes);
            match key {
                API_VERSIONS => self.versions(&mut out),
                METADATA => self.metadata(own, version, &mut out),
                LIST_OFFSETS => self.list_offsets(own, request, &mut out),
                FETCH => self.fetch(own, request, &mut out),
                OFFSET_FOR_LEADER_EPOCH if self.protocol == Protocol::TopicIds => {
                    self.end_of_epoch(own, request, &mut out)
                }
                _ => return None,
            }
            stream
                .write_all(&[&(out.len() as u32).to_be_bytes()[..], &out].concat())
                .ok()?;
        }
    }

    fn versions(&self, out: &mut Vec<u8>) {
        let (metadata, for_epoch) = match self.protocol {
            Protocol::NoEpochs => (4, 0),
            Protocol::Epochs => (7, 2),
            Protocol::TopicIds => (10, 3),
        };
        out.put_i16(0);
        out.put_i32(4);
        for (key, max) in [
            (FETCH, 10),
            (LIST_OFFSETS, 2),
            (METADATA, metadata),
            (OFFSET_FOR_LEADER_EPOCH, for_epoch),
        ] {
            [key, 0, max].into_iter().for_each(|number| out.put_i16(number));
        }
    }

    fn metadata(&self, own: usize, version: i16, out: &mut Vec<u8>) {
        let broker = self.get(own);
        let is_flexible = version >= 9;
        let length = |out: &mut Vec<u8>, length: usize, bytes| {
            if is_flexible {
                out.put_u8(length as u8 + 1);
            } else {
                out.put_uint(length as u64, bytes);
            }
        };
        let text = |out: &mut Vec<u8>, text: &str| {
            length(out, text.len(), 2);
            out.put_slice(text.as_bytes());
        };
        // One tagged field that no client knows.
        let tags = |out: &mut Vec<u8>| out.put_slice(if is_flexible { b"\x01\x63\x02ab" } else { b"" });
        tags(out);
        out.put_i32(0);
        length(out, self.all.len(), 4);
        for (id, (port, _)) in self.all.iter().enumerate() {
            out.put_i32(id as i32);
            text(out, "127.0.0.1");
            out.put_i32((*port).into());
            text(out, "rack");
            tags(out);
        }
        text(out, "cluster");
        out.put_i32(0);
        length(out, 1, 4);
        out.put_i16(if broker.denies_all { 29 } else { 0 });
        text(out, TOPIC);
        out.put_bytes(broker.topic_id + 1, if is_flexible { 16 } else { 0 });
        out.put_u8(0);
        length(out, 1, 4);
        out.put_bytes(0, 6);
        out.put_i32(broker.leader as i32);
        if version >= 7 {
            out.put_i32(broker.reported_epoch.unwrap_or(broker.epoch));
        }
        (0..if version >= 5 { 3 } else { 2 }).for_each(|_| length(out, 0, 4));
        tags(out);
        for _ in 0..if is_flexible { 2 } else { 0 } {
            out.put_i32(0);
            tags(out);
        }
    }

    fn list_offsets(&self, own: usize, mut request: &[u8], out: &mut Vec<u8>) {
        let broker = self.get(own);
        request.advance(request.len() - 8);
        out.put_i32(0);
        put_topic(out);
        out.put_i32(0);
        out.put_i16(broker.error(own, -1));
        out.put_i64(-1);
        out.put_i64(if request.get_i64() == -2 {
            0
        } else {
            broker.log.len() as i64
        });
    }

    fn end_of_epoch(&self, own: usize, mut request: &[u8], out: &mut Vec<u8>) {
        let broker = self.get(own);
        request.advance(request.len() - 8);
        let current = request.get_i32();
        let epoch = request.get_i32();
        out.put_i32(0);
        put_topic(out);
        out.put_i16(broker.error(own, current));
        out.put_i32(0);
        out.put_i32(epoch);
        out.put_i64(broker.log.partition_point(|message| message.0 <= epoch) as i64);
    }

    fn fetch(&self, own: usize, mut request: &[u8], out: &mut Vec<u8>) {
        request.advance(request.len() - 28);
        let epoch = request.get_i32();
        let offset = request.get_i64() as usize;
        // Imitate a broker's wait for new messages.
        std::thread::sleep(Duration::from_millis(50));
        let mut broker = self.get(own);
        let mut records = Vec::new();
        let error = match broker.error(own, epoch) {
            _ if broker.denies_reads || broker.denies_all => 29,
            0 => i16::from(offset > broker.log.len()),
            error => error,
        };
        if error == 0 {
            broker.last_fetch = Some((epoch, offset));
            for (offset, (epoch, time_ms, value)) in broker.log.iter().enumerate().skip(offset) {
                let epoch = if self.protocol == Protocol::NoEpochs {
                    -1
                } else {
                    *epoch
                };
                put_batch(&mut records, offset, epoch, *time_ms, value);
            }
        }
        out.put_bytes(0, 10);
        put_topic(out);
        out.put_i32(0);
        out.put_i16(error);
        (0..2).for_each(|_| out.put_i64(broker.log.len() as i64));
        out.put_bytes(0, 12);
        out.put_i32(records.len() as i32);
        out.put_slice(&records);
    }
}

/// Writes the start of a list with one topic that has one partition. The caller writes the partition's fields.
fn put_topic(out: &mut Vec<u8>) {
    out.put_i32(1);
    out.put_i16(TOPIC.len() as i16);
    out.put_slice(TOPIC.as_bytes());
    out.put_i32(1);
}

/// Writes a batch with one record. The value must be so short that each varint has one byte.
fn put_batch(out: &mut Vec<u8>, offset: usize, epoch: i32, time_ms: i64, value: &str) {
    let mut body = vec![0; 6];
    let length = value.len() as u8;
    (0..2).for_each(|_| body.put_i64(time_ms));
    body.put_bytes(0xff, 14);
    body.put_i32(1);
    body.put_slice(&[(length + 6) << 1, 0, 0, 0, 1, length << 1]);
    body.put_slice(value.as_bytes());
    body.put_u8(0);
    out.put_i64(offset as i64);
    out.put_i32(body.len() as i32 + 9);
    out.put_i32(epoch);
    out.put_u8(2);
    out.put_u32(crc32c::crc32c(&body));
    out.put_slice(&body);
}
