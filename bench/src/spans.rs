//! A deterministic load of traces over OTLP: 200 pods of 20 services, and 5 to 12 attributes on each span.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::random::Random;
use crate::wire::{attribute, integer, message, text};

/// The number of spans in a trace: the root, and seven calls that each have a client span and a server span.
pub const TRACE_SPANS: u64 = 15;
/// The number of spans in a request.
pub const REQUEST_SPANS: usize = 512;
/// The service of every root span.
pub const GATEWAY: &str = "service-00";
/// One trace in a hundred takes at least this long. All other traces take less than half as long.
pub const SLOW: Duration = Duration::from_secs(2);
const SERVICES: u64 = 20;
const PODS_PER_SERVICE: u64 = 10;
const ROUTES: [&str; 5] = ["orders", "carts", "users", "products", "payments"];
const AGENTS: [&str; 3] = ["okhttp/4.12.0", "Go-http-client/2.0", "python-requests/2.32.3"];
/// OTLP's span kinds.
const SERVER: u8 = 2;
const CLIENT: u8 = 3;

/// A sequence of generated traces that begin at even intervals.
#[derive(Debug, Clone, Copy)]
pub struct Traces {
    /// The number of traces.
    pub count: u64,
    /// When the first trace begins, in nanoseconds since the Unix epoch.
    pub start_ns: u64,
    /// The time from one trace to the next.
    pub interval_ns: u64,
}

#[derive(Debug, Clone, Copy)]
struct Span {
    id: u64,
    parent: Option<u64>,
    pod: u64,
    kind: u8,
    route: usize,
    start_ns: u64,
    duration_ns: u64,
}

/// The id of the trace with this number.
pub fn trace_id(number: u64) -> u128 {
    let mut random = Random::new(!number);
    u128::from(random.bits()) << 64 | u128::from(random.bits())
}

/// Returns the attribute `user.id` of the root span of this trace. Few other traces have the same value.
pub fn user_of(number: u64) -> String {
    format!("user-{}", trace_id(number) % 50_000)
}

/// The name of the root of this trace.
pub fn operation_of(number: u64) -> String {
    operation(number as usize % ROUTES.len())
}

fn operation(route: usize) -> String {
    format!("GET /api/{}", ROUTES[route])
}

impl Traces {
    /// Returns the bodies of all requests, in OTLP's protobuf. Each request has the spans of many pods, like a request
    /// from a collector.
    pub fn requests(&self) -> Vec<Vec<u8>> {
        let resources = Vec::from_iter((0..SERVICES * PODS_PER_SERVICE).map(resource));
        let scope = message(1, &[&text("io.opentelemetry.http")]);
        let mut spans = (0..self.count).flat_map(|number| self.trace(number)).peekable();
        let mut requests = Vec::new();
        while spans.peek().is_some() {
            let mut by_pod: BTreeMap<u64, Vec<u8>> = BTreeMap::new();
            for (pod, span) in spans.by_ref().take(REQUEST_SPANS) {
                by_pod.entry(pod).or_default().extend(span);
            }
            let of_pod = |(pod, spans): (u64, Vec<u8>)| {
                message(1, &[&resources[pod as usize], &message(2, &[&scope, &spans])])
            };
            requests.push(Vec::from_iter(by_pod.into_iter().map(of_pod)).concat());
        }
        requests
    }

    /// The encoded spans of a trace, each with its pod.
    fn trace(&self, number: u64) -> Vec<(u64, Vec<u8>)> {
        let mut random = Random::new(number);
        let usual_ns = 5_000_000 + (random.unit().powi(4) * 9e8) as u64;
        let root = Span {
            id: random.bits(),
            parent: None,
            pod: random.below(PODS_PER_SERVICE),
            kind: SERVER,
            route: number as usize % ROUTES.len(),
            start_ns: self.start_ns + number * self.interval_ns + random.below(self.interval_ns.max(1)),
            duration_ns: usual_ns + u64::from(number % 100 == 7) * SLOW.as_nanos() as u64,
        };
        let mut spans = vec![root];
        while (spans.len() as u64) < TRACE_SPANS {
            // Pick a server span as the caller. Server spans are at the even indexes. Each service calls one of three
            // other services, and never the gateway.
            let caller = spans[2 * random.below(spans.len().div_ceil(2) as u64) as usize];
            let service = (caller.pod / PODS_PER_SERVICE * 3 + random.below(3)) % (SERVICES - 1) + 1;
            let duration_ns = caller.duration_ns / 4 + random.below(caller.duration_ns / 2);
            let client = Span {
                id: random.bits(),
                parent: Some(caller.id),
                kind: CLIENT,
                route: random.below(ROUTES.len() as u64) as usize,
                start_ns: caller.start_ns + random.below(caller.duration_ns - duration_ns),
                duration_ns,
                ..caller
            };
            let network_ns = random.below(duration_ns / 10 + 1);
            let server = Span {
                id: random.bits(),
                parent: Some(client.id),
                pod: service * PODS_PER_SERVICE + random.below(PODS_PER_SERVICE),
                kind: SERVER,
                start_ns: client.start_ns + network_ns / 2,
                duration_ns: duration_ns - network_ns,
                ..client
            };
            spans.extend([client, server]);
        }
        let encoded = spans
            .iter()
            .map(|span| (span.pod, span.encode(number, &mut random)));
        encoded.collect()
    }
}

impl Span {
    /// Encodes the span. In one trace of a hundred, the root and some other spans fail. In one of 5,000, the root lacks
    /// `url.scheme`.
    fn encode(&self, trace: u64, random: &mut Random) -> Vec<u8> {
        let has_failed = trace % 100 == 3 && (self.parent.is_none() || random.percent(30));
        let mut span = message(1, &[&trace_id(trace).to_be_bytes()]);
        span.extend(message(2, &[&self.id.to_be_bytes()]));
        if let Some(parent) = self.parent {
            span.extend(message(4, &[&parent.to_be_bytes()]));
        }
        span.extend(message(5, &[operation(self.route).as_bytes()]));
        span.extend([0x30, self.kind, 0x39]);
        span.extend(self.start_ns.to_le_bytes());
        span.push(0x41);
        span.extend((self.start_ns + self.duration_ns).to_le_bytes());
        let route = ROUTES[self.route];
        let attributes = [
            ("http.method", text("GET")),
            ("http.route", text(&format!("/api/{route}"))),
            ("http.status_code", integer(if has_failed { 500 } else { 200 })),
            ("url.scheme", text("http")),
            ("server.port", integer(8_080)),
            ("http.response.size", integer(200 + random.below(4_000))),
            ("network.type", text("ipv4")),
            ("thread.id", integer(random.below(32))),
            (
                "url.path",
                text(&format!("/api/{route}/{}", random.below(10_000))),
            ),
            ("user_agent.original", text(random.pick::<&str>(&AGENTS))),
            ("client.address", text(&format!("10.0.3.{}", random.below(200)))),
            ("user.id", text(&user_of(trace))),
        ];
        let count = match self.parent {
            Some(_) => 5 + random.below(7) as usize,
            None => attributes.len(),
        };
        let lacks_scheme = trace % 5_000 == 11 && self.parent.is_none();
        let is_kept = |key: &str| !(lacks_scheme && key == "url.scheme");
        for (key, value) in attributes[..count].iter().filter(|(key, _)| is_kept(key)) {
            span.extend(attribute(9, key, value));
        }
        if has_failed {
            span.extend(message(15, &[&message(2, &[b"upstream timed out"]), &[0x18, 2]]));
        }
        message(2, &[&span])
    }
}

fn resource(pod: u64) -> Vec<u8> {
    let service = format!("service-{:02}", pod / PODS_PER_SERVICE);
    let name = format!("{service}-{:08x}", Random::new(pod).bits() >> 32);
    let attributes = [
        ("service.name", service.as_str()),
        ("service.version", "1.4.2"),
        ("k8s.namespace.name", "shop"),
        ("k8s.pod.name", &name),
    ];
    let attributes = attributes.map(|(key, value)| attribute(1, key, &text(value)));
    message(1, &[&attributes.concat()])
}
