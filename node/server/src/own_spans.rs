//! Stores this node's slow writes and queries as traces.
//!
//! Frontends open a span of the `tracing` crate for each request, and the write and read paths open child spans. A
//! layer collects the spans. A task stores the spans of each request that was slow, or whose `traceparent` header has
//! the flag `sampled`.

use std::fmt::Debug;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use quorate_api::Caller;
use quorate_attribute::{Attribute, SERVICE_NAME, Stream, Text, Value};
use quorate_context::Context;
use quorate_ingest::spans::{DecodedSpans, SpanLimits};
use quorate_sorting::Order as _;
use quorate_span::{Kind, Span, SpanId, Status, TraceId};
use tokio::sync::Notify;
use tracing::Subscriber;
use tracing::field::{Field, Visit};
use tracing::span::{Attributes, Id, Record};
use tracing_subscriber::layer::{self, Layer};
use tracing_subscriber::registry::LookupSpan;

/// The maximum number of child spans of one request. Further ones are dropped.
const MAX_CHILDREN: usize = 200;
/// The maximum number of requests that wait to be stored. Further requests are dropped.
const MAX_WAITING: usize = 256;

/// The requests that wait to be stored. This is a static, because the layer is installed before the node exists.
static FINISHED: LazyLock<Finished> = LazyLock::new(Finished::default);

#[derive(Default)]
struct Finished {
    /// The tenant and the spans of each request.
    requests: Mutex<Vec<(Text, Vec<Span>)>>,
    added: Notify,
    lost: Counter,
}

/// Starts to store the spans, unless `traces.own_min_duration` is 0.
pub(crate) fn start(context: &Context) {
    let help = "Spans of this node's own requests that could not be stored";
    context
        .metrics
        .register(|registry| registry.register("quorate_own_spans_lost", help, FINISHED.lost.clone()));
    if !context.config.traces.own_min_duration.is_zero() {
        context
            .tasks
            .essential("own spans", Box::pin(store(context.clone())));
    }
}

async fn store(context: Context) {
    let resource = vec![
        Attribute::new(SERVICE_NAME, "quorate"),
        Attribute::new(
            "service.instance.id",
            &*context.config.advertised_http().to_string(),
        ),
        Attribute::new("service.version", env!("CARGO_PKG_VERSION")),
    ];
    let stream = Arc::new(Stream {
        resource,
        ..Stream::default()
    });
    loop {
        FINISHED.added.notified().await;
        let mut requests = std::mem::take(&mut *FINISHED.requests.lock());
        requests.order_by(|left, right| left.0.cmp(&right.0));
        for of_tenant in requests.chunk_by(|left, right| left.0 == right.0) {
            let spans = of_tenant.iter().flat_map(|(_, spans)| spans);
            let spans = spans
                .map(|span| Span {
                    stream: stream.clone(),
                    ..span.clone()
                })
                .collect();
            let request = DecodedSpans {
                spans,
                ..DecodedSpans::default()
            };
            let caller = Caller {
                tenant: of_tenant[0].0.clone(),
                deadline: Instant::now() + context.config.write.request_timeout,
            };
            if let Err(error) = context.traces.store("own_spans", &caller, &request).await {
                tracing::debug!(%error, "spans of this node's requests are not stored");
                FINISHED.lost.inc_by(request.spans.len() as u64);
            }
        }
    }
}

/// Collects the spans of requests.
pub(crate) struct Collector {
    pub(crate) min_duration: Duration,
}

/// A span that hasn't ended.
struct Open {
    span: Span,
    began: Instant,
    /// The tenant. Only the root span of a request has one.
    tenant: Option<Text>,
    is_sampled: bool,
    children: Vec<Span>,
}

impl Visit for Open {
    fn record_str(&mut self, field: &Field, text: &str) {
        let text = &text[..text.floor_char_boundary(SpanLimits::DEFAULT.attribute_bytes)];
        match field.name() {
            "otel.name" => self.span.name = text.into(),
            "tenant" => self.tenant = Some(text.into()),
            "traceparent" => {
                if let Some((trace, parent, is_sampled)) = parse_traceparent(text) {
                    self.span.trace_id = trace;
                    self.span.parent_id = Some(parent);
                    self.is_sampled = is_sampled;
                }
            }
            key => self.span.attributes.push(Attribute::new(key, text)),
        }
    }

    fn record_u64(&mut self, field: &Field, number: u64) {
        if field.name() == "http.response.status_code" && number >= 500 {
            self.span.status = Status::Error;
        }
        self.span
            .attributes
            .push(Attribute::new(field.name(), Value::Int(number.cast_signed())));
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.record_str(field, &format!("{value:?}"));
    }
}

/// Parses the W3C `traceparent` header into the trace id, the parent's id and the flag `sampled`. A malformed header is
/// ignored, as the standard asks.
fn parse_traceparent(header: &str) -> Option<(TraceId, SpanId, bool)> {
    let mut fields = header.split('-');
    let mut next = |digits: usize| {
        let is_digit = |byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        fields
            .next()
            .filter(|field| field.len() == digits && field.bytes().all(is_digit))
    };
    let version = next(2)?;
    let trace = next(32)?.parse().ok()?;
    let parent = next(16)?.parse().ok()?;
    let flags = u8::from_str_radix(next(2)?, 16).ok()?;
    let is_known = version != "ff" && (version != "00" || fields.next().is_none());
    (is_known && trace != TraceId(0) && parent != SpanId(0)).then_some((trace, parent, flags & 1 == 1))
}

fn nanos(duration: Duration) -> u64 {
    u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX)
}

impl<S: Subscriber + for<'a> LookupSpan<'a>> Layer<S> for Collector {
    fn on_new_span(&self, attributes: &Attributes<'_>, id: &Id, context: layer::Context<'_, S>) {
        let Some(new) = context.span(id) else { return };
        let span = Span {
            trace_id: TraceId(rand::random::<u128>().max(1)),
            span_id: SpanId(rand::random::<u64>().max(1)),
            name: new.name().into(),
            kind: Kind::Server,
            start_ns: SystemTime::now().duration_since(UNIX_EPOCH).map_or(0, nanos),
            ..Span::default()
        };
        let mut open = Open {
            span,
            began: Instant::now(),
            tenant: None,
            is_sampled: false,
            children: Vec::new(),
        };
        attributes.record(&mut open);
        let ids = |parent: &Open| (parent.span.trace_id, Some(parent.span.span_id), Kind::Internal);
        match new
            .parent()
            .and_then(|parent| parent.extensions().get::<Open>().map(ids))
        {
            Some(ids) => (open.span.trace_id, open.span.parent_id, open.span.kind) = ids,
            // A span outside of a request is ignored. Scrapes and rules open such spans, because they use the same
            // paths as requests do.
            None if open.tenant.is_none() => return,
            None => {}
        }
        new.extensions_mut().insert(open);
    }

    fn on_record(&self, id: &Id, values: &Record<'_>, context: layer::Context<'_, S>) {
        if let Some(span) = context.span(id)
            && let Some(open) = span.extensions_mut().get_mut::<Open>()
        {
            values.record(open);
        }
    }

    fn on_close(&self, id: Id, context: layer::Context<'_, S>) {
        let Some(closed) = context.span(&id) else { return };
        let Some(mut open) = closed.extensions_mut().remove::<Open>() else {
            return;
        };
        let took = open.began.elapsed();
        open.span.duration_ns = nanos(took);
        let mut spans = open.children;
        spans.push(open.span);
        if let Some(tenant) = open.tenant {
            if open.is_sampled || took >= self.min_duration {
                finish(tenant, spans);
            }
        } else if let Some(parent) = closed.parent()
            && let Some(parent) = parent.extensions_mut().get_mut::<Open>()
            && parent.children.len() + spans.len() <= MAX_CHILDREN
        {
            parent.children.append(&mut spans);
        }
    }
}

fn finish(tenant: Text, spans: Vec<Span>) {
    let mut requests = FINISHED.requests.lock();
    if requests.len() < MAX_WAITING {
        requests.push((tenant, spans));
        FINISHED.added.notify_one();
    } else {
        FINISHED.lost.inc_by(spans.len() as u64);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_traceparent_is_followed() {
        let header = |version: &str, trace: u128, rest: &str| {
            format!("{version}-{trace:032x}-00000000000000a2-{rest}")
        };
        assert_eq!(
            parse_traceparent(&header("00", 1, "03")),
            Some((TraceId(1), SpanId(0xa2), true))
        );
        assert_eq!(
            parse_traceparent(&header("01", 1, "00-later")),
            Some((TraceId(1), SpanId(0xa2), false))
        );
        for invalid in [
            header("00", 0, "01"),
            header("ff", 1, "01"),
            header("00", 1, "01-x"),
            header("00", 1, "0A"),
            "ä".into(),
        ] {
            assert_eq!(parse_traceparent(&invalid), None, "{invalid}");
        }
    }
}
