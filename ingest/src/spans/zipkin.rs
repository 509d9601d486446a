//! Reads Zipkin's JSON, version 2. The translation to OTLP follows the Zipkin receiver of the OpenTelemetry Collector.
//! `docs/reference/protocols.md` describes the translation, and where it differs from the Collector's.

use std::collections::HashMap;

use quorate_attribute::{SERVICE_NAME, Value, find};
use quorate_span::{Kind, Span, SpanId, Status, TraceId};
use xxhash_rust::xxh3::xxh3_64;

use super::decoded::{DecodedSpans, SpanLimits};
use super::encode::Writer;
use super::fields::{event, link, span};
use super::translate::{
    Translated, Translator, nanoseconds, span_id, status_of, text_of, trace_id, value_of,
};
use crate::push::json::{Json, of_request};
use crate::push::otlp::fields::{RESOURCE_ATTRIBUTES, SCOPE_NAME, SCOPE_VERSION};
use crate::push::sink::PushError;
use crate::{DecodeError, push};

/// The attribute that marks a server span which shares its span id with the client's span.
pub const ZIPKIN_SHARED: &str = "zipkin.shared";
/// The attribute by which the Collector marks a span that was sent without a timestamp.
const START_ABSENT: &str = "otel.zipkin.absentField.startTime";
/// The placeholder start of a span without a timestamp, until [`estimate_starts`] replaces it. No timestamp in
/// microseconds converts to this value.
const ABSENT_START_NS: u64 = 1;

/// The tags that describe the resource. Each entry has the part of the name before the first dot, and a space-separated
/// list of what may follow the dot.
const RESOURCE_TAGS: &[(&str, &str)] = &[
    (
        "aws",
        "ecs.container.arn ecs.cluster.arn ecs.launchtype ecs.task.arn ecs.task.family ecs.task.revision",
    ),
    (
        "aws",
        "eks.cluster.arn log.group.names log.group.arns log.stream.names log.stream.arns",
    ),
    ("cloud", "provider account.id region availability_zone platform"),
    ("container", "name id runtime image.name image.tag"),
    ("deployment", "environment"),
    ("device", "id model.identifier model.name manufacturer"),
    ("faas", "name id version instance max_memory"),
    ("host", "id name type arch image.name image.id image.version"),
    (
        "k8s",
        "cluster.name node.name node.uid namespace.name pod.uid pod.name container.name",
    ),
    (
        "k8s",
        "container.restart_count replicaset.uid replicaset.name deployment.uid deployment.name",
    ),
    (
        "k8s",
        "statefulset.uid statefulset.name daemonset.uid daemonset.name job.uid job.name",
    ),
    ("k8s", "cronjob.uid cronjob.name"),
    ("opencensus", "starttime exporterversion resourcetype"),
    ("os", "type description name version"),
    (
        "process",
        "pid executable.name executable.path command command_line command_args owner",
    ),
    ("process", "runtime.name runtime.version runtime.description"),
    ("service", "name namespace instance.id version"),
    ("telemetry", "sdk.name sdk.language sdk.version auto.version"),
    ("webengine", "name version description"),
];

/// Reads a list of spans. An invalid span is rejected without affecting the others.
pub(super) fn decode(
    bytes: &[u8],
    limits: &SpanLimits,
    max_memory_bytes: usize,
) -> Result<DecodedSpans, DecodeError> {
    let list = Json::parse(push::text(bytes)?)?;
    if !list.is_list() {
        return Err(DecodeError::Unreadable(
            "expected a list of Zipkin's spans".into(),
        ));
    }
    let mut translator = Translator::new(limits, max_memory_bytes, bytes.len());
    list.items(|span| translator.add(|out| translate(span, out)))
        .map_err(of_request)?;
    let mut decoded = translator.finish();
    estimate_starts(&mut decoded.spans);
    decoded.spans.iter_mut().for_each(keep_apart);
    Ok(decoded)
}

fn translate(span: Json<'_>, out: &mut Translated) -> Result<(), PushError> {
    let [
        trace,
        id,
        parent,
        name,
        kind,
        timestamp,
        duration,
        local,
        remote,
        annotations,
        tags,
        shared,
        of_version_1,
    ] = span.get([
        "traceId",
        "id",
        "parentId",
        "name",
        "kind",
        "timestamp",
        "duration",
        "localEndpoint",
        "remoteEndpoint",
        "annotations",
        "tags",
        "shared",
        "binaryAnnotations",
    ])?;
    if !of_version_1.is_null() {
        let what = "these spans are in Zipkin's version 1; set the sender's encoding to version 2 of JSON";
        return Err(DecodeError::Unreadable(what.into()).into());
    }
    out.span.text(span::NAME, &text_of(name)?);
    let [service] = local.get(["serviceName"])?;
    let [service_tag, service_key] = tags.get([SERVICE_NAME, "otlp.service.name.source"])?;
    let service = text_of(service)?;
    let service_key = service_key.text();
    let service_key = service_key.as_deref().unwrap_or(SERVICE_NAME);
    if !service.is_empty() && (service_tag.is_null() || service_key != SERVICE_NAME) {
        out.resource
            .attribute(RESOURCE_ATTRIBUTES, service_key, &Value::from(&*service));
    }
    let id = span_id(id)?;
    out.span.bytes(span::TRACE_ID, &trace_id(trace)?.to_bytes());
    out.span.bytes(span::SPAN_ID, &id.to_bytes());
    if !text_of(parent)?.is_empty() && span_id(parent)? != id {
        out.span.bytes(span::PARENT_ID, &span_id(parent)?.to_bytes());
    }
    let kind = kind_of(&text_of(kind)?, tags, &mut out.span)?;
    out.span.number(span::KIND, kind as u32);
    let start_ns = nanoseconds(timestamp)?.max(ABSENT_START_NS);
    out.span.time(span::START_TIME, start_ns);
    out.span.time(span::END_TIME, start_ns + nanoseconds(duration)?);
    if start_ns == ABSENT_START_NS {
        out.span
            .attribute(span::ATTRIBUTES, START_ABSENT, &Value::Bool(true));
    }
    if text_of(shared)? == "true" {
        out.span
            .attribute(span::ATTRIBUTES, ZIPKIN_SHARED, &Value::Bool(true));
    }
    let written = write_endpoints(local, remote, &mut out.span)?;
    write_tags(tags, kind, &written, out)?;
    annotations.items(|annotation| out.span.message(span::EVENTS, |out| write_event(annotation, out)))
}

/// Returns the kind of a span. An unknown kind is kept as the attribute `zipkin.kind`.
fn kind_of(sent: &str, tags: Json<'_>, span: &mut Writer) -> Result<Kind, PushError> {
    let name = sent.trim().to_ascii_lowercase();
    if let Some(kind) = Kind::from_name(&name) {
        return Ok(kind);
    }
    if !name.is_empty() {
        span.attribute(span::ATTRIBUTES, "zipkin.kind", &Value::from(sent));
        return Ok(Kind::Unspecified);
    }
    // OpenTelemetry's exporters leave out the kind of an internal span. So a span without a kind is internal if it has
    // the tag `otel.scope.name`, which these exporters add.
    let [scope] = tags.get(["otel.scope.name"])?;
    Ok(if scope.is_null() {
        Kind::Unspecified
    } else {
        Kind::Internal
    })
}

/// Writes the local and the remote endpoint as attributes, and returns the keys that it has written.
fn write_endpoints(
    local: Json<'_>,
    remote: Json<'_>,
    span: &mut Writer,
) -> Result<Vec<&'static str>, PushError> {
    let mut written = Vec::new();
    let mut write = |key, value: Value| {
        if value != Value::from("") && value != Value::Int(0) {
            span.attribute(span::ATTRIBUTES, key, &value);
            written.push(key);
        }
    };
    for (endpoint, address_key, port_key) in [
        (local, "network.local.address", "net.host.port"),
        (remote, "network.peer.address", "net.peer.port"),
    ] {
        let [ipv4, ipv6, port] = endpoint.get(["ipv4", "ipv6", "port"])?;
        let address = Some(text_of(ipv6)?).filter(|address| !address.is_empty());
        write(address_key, Value::from(&*address.unwrap_or(text_of(ipv4)?)));
        if !port.is_null() {
            write(
                port_key,
                Value::Int(port.integer().ok_or("its ports must be whole numbers")?),
            );
        }
    }
    let [peer] = remote.get(["serviceName"])?;
    // Write both keys. The Collector now writes `service.peer.name`, but service graphs still read `peer.service`.
    for key in ["service.peer.name", "peer.service"] {
        write(key, Value::from(&*text_of(peer)?));
    }
    Ok(written)
}

fn write_tags(tags: Json<'_>, kind: Kind, written: &[&str], out: &mut Translated) -> Result<(), PushError> {
    let mut status = Status::Unset;
    let mut has_failed = false;
    let mut message = String::new();
    tags.fields(|key, value| {
        if value.is_null() || written.contains(&key) {
            return Ok(());
        }
        let value = text_of(value)?;
        // The tag `error` marks a failure whatever its value is, because Zipkin's tracers put the message there.
        has_failed |= key == "error";
        if key == "error" && value != "true" && message.is_empty() {
            message.clone_from(&value);
        }
        match key {
            "error" if value == "true" => {}
            "otlp.service.name.source" => {}
            "otel.status_code" => status = status_of(&value),
            "otel.status_description" => message = value,
            "otel.library.name" => out.scope.text(SCOPE_NAME, &value),
            "otel.library.version" => out.scope.text(SCOPE_VERSION, &value),
            "w3c.tracestate" => out.span.text(span::TRACE_STATE, &value),
            "span.kind" if kind == Kind::Unspecified && value == "internal" => {
                out.span.number(span::KIND, Kind::Internal as u32);
            }
            _ if is_of_resource(key) => {
                out.resource
                    .attribute(RESOURCE_ATTRIBUTES, key, &Value::from(&*value))
            }
            _ => match key.strip_prefix("otlp.link.").and_then(|_| link_of(&value)) {
                Some(link) => out.span.message(span::LINKS, |out| write_link(link, out))?,
                None => out.span.attribute(span::ATTRIBUTES, key, &Value::from(&*value)),
            },
        }
        Ok(())
    })?;
    let status = if has_failed { Status::Error } else { status };
    out.span.message(span::STATUS, |out| out.status(status, &message));
    Ok(())
}

fn is_of_resource(key: &str) -> bool {
    let (first, rest) = key.split_once('.').unwrap_or_default();
    let mut groups = RESOURCE_TAGS.iter().filter(|(group, _)| *group == first);
    groups.any(|(_, names)| names.split(' ').any(|name| name == rest))
}

/// The attributes of an event or link, and the number of dropped attributes. The Zipkin exporter of the OpenTelemetry
/// Collector writes them as `{…}|0`.
#[derive(Clone, Copy)]
struct Packed<'a>(Json<'a>, u32);

impl<'a> Packed<'a> {
    fn of(text: &'a str) -> Option<Packed<'a>> {
        let (object, dropped) = text.rsplit_once('|')?;
        let object = Json::parse(object.as_bytes()).ok();
        Some(Packed(
            object.filter(|object| object.is_object())?,
            dropped.parse().ok()?,
        ))
    }

    fn write(self, field: u32, out: &mut Writer) -> Result<(), PushError> {
        out.number(field + 1, self.1);
        self.0
            .fields(|key, value| value_of(value).map(|value| out.attribute(field, key, &value)))
    }
}

/// The ids, the trace state and the attributes of a link.
type Link<'a> = (TraceId, SpanId, &'a str, Packed<'a>);

fn link_of(tag: &str) -> Option<Link<'_>> {
    let mut parts = tag.splitn(4, '|');
    let trace_id = parts.next()?.parse().ok()?;
    let span_id = parts.next()?.parse().ok()?;
    Some((trace_id, span_id, parts.next()?, Packed::of(parts.next()?)?))
}

fn write_link((trace_id, span_id, state, attributes): Link<'_>, out: &mut Writer) -> Result<(), PushError> {
    out.bytes(link::TRACE_ID, &trace_id.to_bytes());
    out.bytes(link::SPAN_ID, &span_id.to_bytes());
    out.text(link::TRACE_STATE, state);
    attributes.write(link::ATTRIBUTES, out)
}

fn write_event(annotation: Json<'_>, out: &mut Writer) -> Result<(), PushError> {
    let [timestamp, value] = annotation.get(["timestamp", "value"])?;
    out.time(event::TIME, nanoseconds(timestamp)?);
    let value = text_of(value)?;
    let Some((name, attributes)) = event_of_collector(&value).or_else(|| event_of_sdk(&value)) else {
        out.text(event::NAME, &value);
        return Ok(());
    };
    out.text(event::NAME, &name);
    attributes.write(event::ATTRIBUTES, out)
}

/// Parses an annotation of the form `NAME|{…}|DROPPED`, which is how the Collector's exporter writes an event.
fn event_of_collector(annotation: &str) -> Option<(String, Packed<'_>)> {
    let (name, rest) = annotation.split_once('|')?;
    Some((name.to_owned(), Packed::of(rest)?))
}

/// Parses an annotation of the form `"NAME": {…}`, which OpenTelemetry's specification prescribes for an event.
/// Python's exporter puts the whole annotation in braces.
fn event_of_sdk(annotation: &str) -> Option<(String, Packed<'_>)> {
    let in_braces = annotation
        .strip_prefix('{')
        .and_then(|rest| rest.strip_suffix('}'));
    let (name, attributes) = in_braces.unwrap_or(annotation).split_once("\":")?;
    let name = name
        .strip_prefix('"')
        .filter(|name| !name.contains(['"', '\\']))?;
    let attributes = Json::parse(attributes.trim().as_bytes()).ok()?;
    attributes
        .is_object()
        .then(|| (name.to_owned(), Packed(attributes, 0)))
}

/// Estimates a start for each span that lacks one. Tracers send late tags and annotations as a span without a
/// timestamp, which would stretch its trace back to 1970. Such a span gets the first of these times that exists: the
/// time of its first annotation, the start of another span with the same id, or the earliest start of its trace in the
/// request.
fn estimate_starts(spans: &mut [Span]) {
    let is_absent = |span: &Span| span.start_ns == ABSENT_START_NS;
    if !spans.iter().any(is_absent) {
        return;
    }
    let mut starts: HashMap<(TraceId, Option<SpanId>), u64> = HashMap::new();
    for span in spans.iter().filter(|span| !is_absent(span)) {
        for id in [Some(span.span_id), None] {
            let first_ns = starts.entry((span.trace_id, id)).or_insert(u64::MAX);
            *first_ns = span.start_ns.min(*first_ns);
        }
    }
    for span in spans.iter_mut().filter(|span| is_absent(span)) {
        let of = |id| starts.get(&(span.trace_id, id)).copied();
        let times = span.events.iter().map(|event| event.time_ns).filter(|ns| *ns > 0);
        span.start_ns = times.min().or(of(Some(span.span_id))).or(of(None)).unwrap_or(0);
    }
}

/// Adds 1 to 999 ns to the start of a partial span, depending on a hash of its content. Tracers may send a span in
/// parts, and then only one part has both the timestamp and the duration. If the parts had exactly the same start, they
/// would be treated as duplicates, and only one would be shown.
fn keep_apart(span: &mut Span) {
    if span.duration_ns == 0 || find(&span.attributes, START_ABSENT).is_some() {
        let content = format!("{:?}", (&span.name, span.status, &span.attributes, &span.events));
        span.start_ns += 1 + xxh3_64(content.as_bytes()) % 999;
    }
}
