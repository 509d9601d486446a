//! Reads an `ExportLogsServiceRequest`, and maps it as Loki 3.4 does by default. The table in `push/otlp/json.rs` has the
//! names of its fields.

use std::io::Write as _;
use std::mem::take;

use quorate_line::{Label, SERVICE_NAME};

use super::builder::{Builder, MAX_VALUE_BYTES, SERVICE_LABELS, Source};
use super::json_text::JsonText;
use super::level::SEVERITY_NUMBER;
use super::time::{Time, unit_of_nanoseconds};
use crate::DecodeError;
use crate::message::{Field, Fields, Message};
use crate::push::otlp::fields::any_value::{ARRAY, KVLIST};
use crate::push::otlp::fields::{
    LIST_VALUES, RESOURCE_ATTRIBUTES, SCOPE_ATTRIBUTES, SCOPE_DROPPED_ATTRIBUTES, SCOPE_NAME, SCOPE_VERSION,
};
use crate::push::otlp::{MAX_LINE_VALUE_DEPTH, value_text};

/// The attributes of a resource that become labels.
const LABELS: [&str; 18] = [
    "service.name",
    "service.namespace",
    "service.instance.id",
    "deployment.environment",
    "deployment.environment.name",
    "cloud.region",
    "cloud.availability_zone",
    "container.name",
    "k8s.cluster.name",
    "k8s.namespace.name",
    "k8s.pod.name",
    "k8s.container.name",
    "k8s.replicaset.name",
    "k8s.deployment.name",
    "k8s.statefulset.name",
    "k8s.daemonset.name",
    "k8s.cronjob.name",
    "k8s.job.name",
];

const REQUEST_RESOURCE_LOGS: u32 = 1;
const RESOURCE_SCOPE_LOGS: u32 = 2;
const SCOPE_LOGS_SCOPE: u32 = 1;
const SCOPE_LOG_RECORDS: u32 = 2;

/// The fields of a `LogRecord`.
mod record {
    pub(super) const TIME: u32 = 1;
    pub(super) const SEVERITY_NUMBER: u32 = 2;
    pub(super) const SEVERITY_TEXT: u32 = 3;
    pub(super) const BODY: u32 = 5;
    pub(super) const ATTRIBUTES: u32 = 6;
    pub(super) const DROPPED_ATTRIBUTES: u32 = 7;
    pub(super) const FLAGS: u32 = 8;
    pub(super) const TRACE_ID: u32 = 9;
    pub(super) const SPAN_ID: u32 = 10;
    pub(super) const OBSERVED_TIME: u32 = 11;
    pub(super) const EVENT_NAME: u32 = 12;
}

pub(super) fn decode(body: &[u8], builder: &mut Builder) -> Result<(), DecodeError> {
    let mut reader = Reader {
        builder,
        digits: Vec::new(),
    };
    let mut request = Message::new(body);
    while let Some(mut of_resource) = request.next_of(REQUEST_RESOURCE_LOGS)? {
        let [resource] = of_resource.parts()?;
        let resource = reader.resource(resource)?;
        while let Some(mut of_scope) = of_resource.next_of(RESOURCE_SCOPE_LOGS)? {
            let fields = Fields::<3>::of(of_scope)?;
            if fields.count(SCOPE_LOG_RECORDS) > 0 {
                let source = reader.source(&resource, fields.part(SCOPE_LOGS_SCOPE))?;
                while let Some(record) = of_scope.next_of(SCOPE_LOG_RECORDS)? {
                    reader.record(record, &source)?;
                }
            }
        }
    }
    Ok(())
}

struct Resource {
    labels: Vec<Label>,
    metadata: Vec<Label>,
    is_truncated: bool,
}

struct Reader<'a> {
    builder: &'a mut Builder,
    /// A buffer for numbers and ids.
    digits: Vec<u8>,
}

impl Reader<'_> {
    fn resource(&mut self, mut message: Message<'_>) -> Result<Resource, DecodeError> {
        let mut labels = Vec::new();
        while let Some(attribute) = message.next_of(RESOURCE_ATTRIBUTES)? {
            let [key] = attribute.parts()?;
            let first = self.builder.fields.len();
            self.attribute("", attribute, 0)?;
            if LABELS.iter().any(|label| label.as_bytes() == key.bytes()) {
                for (name, value) in self.builder.fields.split_off(first) {
                    labels.push(self.builder.label(name.as_bytes(), value.as_bytes())?);
                }
            }
        }
        // For OTLP, Loki takes the service name from the first of the resource's attributes that `SERVICE_LABELS`
        // lists. The order of `SERVICE_LABELS` doesn't matter. The label is inserted at the front of `labels`, so an
        // explicit `service_name` comes later and overrides it.
        let is_service = |(name, value): &&Label| SERVICE_LABELS.contains(&&**name) && !value.is_empty();
        if let Some((_, service)) = labels.iter().find(is_service) {
            labels.insert(0, (SERVICE_NAME.into(), service.clone()));
        }
        Ok(Resource {
            labels,
            metadata: take(&mut self.builder.fields),
            is_truncated: take(&mut self.builder.texts.has_truncated),
        })
    }

    fn source(&mut self, resource: &Resource, scope: Message<'_>) -> Result<Source, DecodeError> {
        // Charge the whole resource to the memory limit once for each of its scopes, because it is copied for each
        // scope. The copy includes even the parts that the limits drop afterwards.
        let copied = resource.labels.iter().chain(&resource.metadata);
        let copied_bytes = copied.map(|(name, value)| size_of::<Label>() + name.len() + value.len());
        self.builder.texts.spend(copied_bytes.sum())?;
        self.builder.texts.has_truncated = resource.is_truncated;
        self.builder.fields.clone_from(&resource.metadata);
        self.attributes("", scope, SCOPE_ATTRIBUTES, 0)?;
        let scope = Fields::<5>::of(scope)?;
        self.text("scope_name", scope.bytes(SCOPE_NAME))?;
        self.text("scope_version", scope.bytes(SCOPE_VERSION))?;
        self.number(
            "scope_dropped_attributes_count",
            scope.number(SCOPE_DROPPED_ATTRIBUTES).into(),
        )?;
        let shared = take(&mut self.builder.fields);
        self.builder.source(resource.labels.clone(), shared)
    }

    fn record(&mut self, message: Message<'_>, source: &Source) -> Result<(), DecodeError> {
        let fields = Fields::<13>::of(message)?;
        // A log record's time is a number. If the field has bytes, the request is for another signal: a span has its
        // trace id in this field, and a metric has its name there.
        if fields.count(record::TIME) > 0 {
            let what = "only log records are taken here; send spans to /v1/traces and metrics to /v1/metrics";
            return Err(DecodeError::Unreadable(what.into()));
        }
        self.attributes("", message, record::ATTRIBUTES, 0)?;
        let attributes = self.builder.fields.len();
        let (time_ns, observed_ns) = match (fields.number(record::TIME), fields.number(record::OBSERVED_TIME))
        {
            (0, observed_ns) => (observed_ns, 0),
            both => both,
        };
        self.number("observed_timestamp", observed_ns.into())?;
        self.number(
            "dropped_attributes_count",
            fields.number(record::DROPPED_ATTRIBUTES).into(),
        )?;
        self.number("flags", fields.number(record::FLAGS).into())?;
        self.number(
            SEVERITY_NUMBER,
            (fields.number(record::SEVERITY_NUMBER) as i32).into(),
        )?;
        self.text("severity_text", fields.bytes(record::SEVERITY_TEXT))?;
        self.text("event_name", fields.bytes(record::EVENT_NAME))?;
        self.id("span_id", fields.bytes(record::SPAN_ID))?;
        self.id("trace_id", fields.bytes(record::TRACE_ID))?;
        let body = fields.part(record::BODY);
        let text = match self.json(body, 0, self.builder.limits.line_bytes)? {
            Some(json) => self.builder.text(&json.start, json.bytes),
            None => {
                let text = value_text(body)?;
                self.builder.text(&text, text.len())
            }
        };
        let preferred = self.builder.fields.len() - attributes;
        let sent = i128::from(time_ns);
        let time = Time::of_ns(sent * unit_of_nanoseconds(sent));
        self.builder.add(source, time, text, preferred)
    }

    fn attributes(
        &mut self,
        prefix: &str,
        mut message: Message<'_>,
        number: u32,
        depth: usize,
    ) -> Result<(), DecodeError> {
        while let Some(attribute) = message.next_of(number)? {
            self.attribute(prefix, attribute, depth)?;
        }
        Ok(())
    }

    /// Adds a `KeyValue` to the builder's fields. If the value is a map, each of its keys becomes a field.
    fn attribute(&mut self, prefix: &str, pair: Message<'_>, depth: usize) -> Result<(), DecodeError> {
        let [key, value] = pair.parts()?;
        let name = self.builder.name(prefix, key.bytes())?;
        if depth < MAX_LINE_VALUE_DEPTH
            && let Some((KVLIST, Field::Bytes(map))) = { value }.field()?
        {
            return self.attributes(&name, map, LIST_VALUES, depth + 1);
        }
        match self.json(value, depth, MAX_VALUE_BYTES)? {
            Some(json) => self.builder.named_field(name, &json.start),
            None => self.builder.named_field(name, &value_text(value)?),
        }
    }

    /// Returns an `AnyValue` as JSON text if it is an array or a map, and `None` otherwise.
    #[inline]
    fn json(
        &mut self,
        value: Message<'_>,
        depth: usize,
        max_bytes: usize,
    ) -> Result<Option<JsonText>, DecodeError> {
        if !matches!({ value }.field()?, Some((ARRAY | KVLIST, Field::Bytes(_)))) {
            return Ok(None);
        }
        let mut json = JsonText::new(max_bytes);
        json.value(value, depth)?;
        self.builder.texts.has_truncated |= json.has_truncated;
        Ok(Some(json))
    }

    /// Adds a field, unless `text` is empty.
    fn text(&mut self, name: &str, text: &[u8]) -> Result<(), DecodeError> {
        if text.is_empty() {
            return Ok(());
        }
        self.builder.field(name.as_bytes(), text)
    }

    /// Adds a field, unless `number` is 0.
    fn number(&mut self, name: &str, number: i128) -> Result<(), DecodeError> {
        if number == 0 {
            return Ok(());
        }
        self.digits.clear();
        write!(self.digits, "{number}").expect("a vector takes any bytes");
        self.builder.field(name.as_bytes(), &self.digits)
    }

    /// Adds an id of any length as a field in hexadecimal, unless the id is all zeros.
    fn id(&mut self, name: &str, id: &[u8]) -> Result<(), DecodeError> {
        if id.iter().all(|byte| *byte == 0) {
            return Ok(());
        }
        let nibbles = id
            .iter()
            .take(MAX_VALUE_BYTES)
            .flat_map(|byte| [byte >> 4, byte & 15]);
        self.digits.clear();
        self.digits
            .extend(nibbles.map(|nibble| b"0123456789abcdef"[usize::from(nibble)]));
        self.builder.field(name.as_bytes(), &self.digits)
    }
}
