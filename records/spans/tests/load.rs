//! A made-up load: 200 pods of 20 services, 15 spans a trace, 5 to 12 attributes a span.

use std::sync::Arc;

use quorate_allocations::peak_of;
use quorate_attribute::{Attribute, Stream};
use quorate_records::Options;
use quorate_span::{Field, Filter, Kind, Scope, Span, SpanId, Status, TraceId};

use crate::random::Random;
use crate::replica::{Replica, span};

struct Load {
    random: Random,
    streams: Vec<Arc<Stream>>,
    now_ns: u64,
}

impl Load {
    fn new() -> Load {
        let mut random = Random::new(1);
        let stream = |pod: u64| Stream {
            resource: vec![
                Attribute::new("service.name", &*format!("service-{}", pod / 10)),
                Attribute::new("service.version", &*format!("1.{}.0", pod / 10)),
                Attribute::new(
                    "k8s.pod.name",
                    &*format!("service-{}-{:010x}", pod / 10, random.below(1 << 40)),
                ),
                Attribute::new("k8s.node.name", &*format!("node-{}", pod % 16)),
                Attribute::new("deployment.environment", "production"),
                Attribute::new("telemetry.sdk.language", "python"),
            ],
            scope_name: "opentelemetry.instrumentation.flask".into(),
            ..Stream::default()
        };
        let streams = (0..200).map(stream).map(Arc::new).collect();
        Load {
            random,
            streams,
            now_ns: 1_800_000_000_000_000_000,
        }
    }

    fn attributes(&mut self, service: u64, operation: u64, is_failed: bool) -> Vec<Attribute> {
        let mut attributes = vec![
            Attribute::new("http.request.method", ["GET", "POST"][operation as usize % 2]),
            Attribute::new("http.route", &*format!("/api/v{service}/items/{operation}")),
            Attribute::new("http.response.status_code", if is_failed { 500 } else { 200 }),
            Attribute::new("server.address", &*format!("service-{service}.shop.svc")),
            Attribute::new("http.response.body.size", self.random.below(20_000) as i64),
            Attribute::new("url.scheme", "http"),
            Attribute::new("server.port", 8_080),
            Attribute::new("network.protocol.version", "1.1"),
            Attribute::new("client.address", &*format!("10.0.0.{}", self.random.below(200))),
            Attribute::new("cache.hit", self.random.below(2) == 0),
            Attribute::new("thread.id", self.random.below(16) as i64),
            Attribute::new("user.id", &*format!("user-{}", self.random.below(1_000_000))),
        ];
        attributes.truncate(5 + operation as usize);
        attributes
    }

    fn trace(&mut self) -> Vec<Span> {
        self.now_ns += self.random.below(2_000_000);
        let trace_id =
            TraceId(u128::from(self.random.below(u64::MAX)) << 64 | u128::from(self.random.below(u64::MAX)));
        let mut spans: Vec<Span> = Vec::new();
        for index in 0..15 {
            let parent = (index > 0).then(|| &spans[self.random.below(index) as usize]);
            let pod = self.random.below(200);
            let operation = self.random.below(8);
            let is_failed = self.random.below(100) == 0;
            let (from_ns, within_ns) = parent.map_or((self.now_ns, 200_000_000), |parent| {
                (parent.start_ns, parent.duration_ns)
            });
            spans.push(Span {
                stream: self.streams[pod as usize].clone(),
                trace_id,
                span_id: SpanId(1 + self.random.below(u64::MAX)),
                parent_id: parent.map(|parent| parent.span_id),
                name: format!("GET /api/v{}/items/{operation}", pod / 10).into(),
                kind: [Kind::Server, Kind::Client][operation as usize % 2],
                start_ns: from_ns + self.random.below(within_ns / 2),
                duration_ns: 50_000 + self.random.below(within_ns / 2),
                status: if is_failed { Status::Error } else { Status::Unset },
                attributes: self.attributes(pod / 10, operation, is_failed),
                ..Span::default()
            });
        }
        spans
    }

    /// A request of 510 spans, grouped by their resource as in OTLP.
    fn request(&mut self) -> Vec<Span> {
        let mut spans: Vec<Span> = (0..34).flat_map(|_| self.trace()).collect();
        spans.sort_by_key(|span| Arc::as_ptr(&span.stream));
        spans
    }
}

#[test]
fn a_typical_span_takes_at_most_36_bytes() {
    let replica = Replica::new(Options::default());
    let mut load = Load::new();
    (0..32).for_each(|_| _ = replica.write(&load.request()));
    let head_bytes = replica.store.stats().head_bytes;
    replica.flush();
    let stats = replica.store.stats();
    let disk = stats.disk_bytes as f64 / stats.records as f64;
    let head = head_bytes / stats.records;
    println!("a span takes {disk:.1} bytes on disk, and {head} in the head");
    assert!(disk <= 36.0, "{disk}");
}

#[test]
fn the_memory_of_a_flush_and_a_compaction_is_bounded_with_unique_keys() {
    let replica = Replica::new(Options::default());
    let with_keys = |id: u64| Span {
        attributes: (0..128)
            .map(|key| Attribute::new(format!("{:x}", id * 128 + key), true))
            .collect(),
        ..span(id.into(), id)
    };
    for first in (1..1_600).step_by(50) {
        replica.write(&Vec::from_iter((first..first + 50).map(with_keys)));
    }
    let ((), flush_bytes) = peak_of(|| replica.flush());
    replica.delete(Filter::equal(Field::Attribute(Scope::Span, "80".into()), true));
    let ((), compaction_bytes) = peak_of(|| replica.settle());
    assert_eq!(replica.store.stats().records, 1_599);
    assert!(
        flush_bytes < 48 << 20 && compaction_bytes < 16 << 20,
        "{flush_bytes} and {compaction_bytes}"
    );
}
