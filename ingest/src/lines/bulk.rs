//! Reads the body of Elasticsearch's `_bulk`: an action on one line, and its document on the next.

use std::collections::HashSet;

use quorate_attribute::Text;
use quorate_line::SERVICE_NAME;
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::builder::{Builder, MAX_VALUE_BYTES, SERVICE_LABELS, Source};
use super::decoded::DecodedLines;
use super::index_name::without_date;
use super::json_lines::{self, Options, PathValue, Sources};
use crate::DecodeError;
use crate::canonical::shown;
use crate::push::json::{Json, of_request};
use crate::push::sink::PushError;

/// Elasticsearch's limit on the length of an index name.
const MAX_INDEX_BYTES: usize = 255;

// In each of the following lists, the first field that a document has is used. The lists have the field names of the
// Elastic Common Schema, and those that Fluentd, Fluent Bit, Vector, rsyslog, syslog-ng and the OpenTelemetry Collector
// write.
/// Additional fields for a document's time. They are tried after the fields that the decoder of JSON lines tries by
/// default.
const MORE_TIMES: &[&str] = &["timereported", "ISODATE"];
const MESSAGES: &[&str] = &["message", "log", "msg", "MESSAGE", "body.text"];
const LABELS: [(&str, &[&str]); 5] = [
    (
        SERVICE_NAME,
        &[
            "service.name",
            "service_name",
            "service",
            "resource.attributes.service.name",
            "app",
            "kubernetes.labels.app.kubernetes.io/name",
            "kubernetes.labels.app_kubernetes_io/name",
            "kubernetes.labels.app",
            "programname",
            "PROGRAM",
        ],
    ),
    (
        "host",
        &[
            "kubernetes.node.name",
            "kubernetes.host",
            "kubernetes.pod_node_name",
            "host.name",
            "host.hostname",
            "hostname",
            "host",
            "HOST",
            "fromhost",
        ],
    ),
    (
        "namespace",
        &[
            "kubernetes.namespace",
            "kubernetes.namespace_name",
            "kubernetes.pod_namespace",
            "namespace",
        ],
    ),
    ("pod", &["kubernetes.pod.name", "kubernetes.pod_name", "pod"]),
    (
        "container",
        &[
            "kubernetes.container.name",
            "kubernetes.container_name",
            "container.name",
            "container_name",
            "container",
        ],
    ),
];
/// The metadata that links a line to its span, each with the fields that it is taken from. A line gets this metadata
/// even if its text is the whole document.
const LINKS: [(&str, &[&str]); 2] = [
    ("trace_id", &["trace.id", "trace_id", "traceId"]),
    ("span_id", &["span.id", "span_id", "spanId"]),
];

/// What an item of a request asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of Elasticsearch")]
pub enum BulkAction {
    Index,
    Create,
    Update,
    Delete,
}

impl BulkAction {
    /// All actions, in the order of their numbers.
    pub const ALL: [BulkAction; 4] = [Self::Index, Self::Create, Self::Update, Self::Delete];

    /// Returns the action's key in requests and responses.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Index => "index",
            Self::Create => "create",
            Self::Update => "update",
            Self::Delete => "delete",
        }
    }

    /// Whether the action's document becomes a line. The other actions are refused, because a line never changes.
    pub const fn is_stored(self) -> bool {
        matches!(self, Self::Index | Self::Create)
    }
}

/// An item of a request, with the facts about it that the response repeats.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BulkItem {
    /// The action that the item asks for.
    pub action: BulkAction,
    /// The index that the action names, or otherwise the index in the URL's path. It may be empty.
    pub index: Text,
    /// The item's `_id`.
    pub id: Option<Text>,
}

impl BulkItem {
    /// Returns an upper bound on the memory that the item holds.
    pub fn memory_bytes(&self) -> usize {
        size_of::<BulkItem>() + self.index.len() + self.id.as_ref().map_or(0, |id| id.len())
    }
}

/// A request of `_bulk`.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct DecodedBulk {
    /// One line for each item that [is stored](BulkAction::is_stored). An item with an id is skipped if it repeats an
    /// earlier item of the request. The `memory_bytes` of these lines also includes the memory of `items`.
    pub lines: DecodedLines,
    /// All items, in the order of the request.
    pub items: Vec<BulkItem>,
    /// Whether a document was meant for an ingest pipeline. Its line has the metadata `ignored_pipeline`.
    pub names_pipeline: bool,
}

/// Reads `text`, which is `body` converted to valid UTF-8. It accepts the parameters of JSON lines, and `_index` and
/// `pipeline` as defaults for the actions.
pub(super) fn decode(
    text: &str,
    body: &[u8],
    parameters: &[(String, String)],
    seed: u64,
    mut builder: Builder,
) -> Result<DecodedBulk, DecodeError> {
    let options = Options::of(parameters)?;
    let [index, pipeline] = ["_index", "pipeline"].map(|wanted| {
        let given = parameters.iter().rfind(|(name, _)| name == wanted);
        given.map_or(&b""[..], |(_, value)| value.as_bytes())
    });
    let mut reader = Reader::new(&options);
    let mut decoded = DecodedBulk::default();
    let mut only_missing = true;
    let mut lines = text.lines().zip(1u64..);
    let mut buffer = Vec::new();
    // Detects repeated items. After a failure, rsyslog appends a copy of a request's items to that same request.
    let mut with_ids = HashSet::new();
    while let Some((line, number)) = lines.find(|(line, _)| !line.trim_ascii().is_empty()) {
        let wrong = |what: &str| {
            let found = shown(line.as_bytes());
            DecodeError::Unreadable(format!("line {number}: {what}, found {found}; nothing is stored"))
        };
        let (action, [own_index, id, own_pipeline]) = action(line).ok_or_else(|| {
            wrong(r#"expected an action such as {"index":{}}, and then its document on one line"#)
        })?;
        let mut text_of = |value: Json<'_>, default: &[u8], max_bytes| {
            let given = value.loose_text(&mut buffer);
            builder
                .texts
                .within(if given.is_empty() { default } else { given }, max_bytes)
        };
        let item = BulkItem {
            action,
            index: text_of(own_index, index, MAX_INDEX_BYTES)?,
            id: Some(text_of(id, b"", MAX_VALUE_BYTES)?).filter(|id| !id.is_empty()),
        };
        let pipeline = text_of(own_pipeline, pipeline, MAX_INDEX_BYTES)?;
        let pipeline = Some(pipeline).filter(|name| !matches!(&**name, "" | "_none"));
        if action != BulkAction::Delete {
            let (document, _) = lines
                .next()
                .ok_or_else(|| wrong("expected a document after the last action"))?;
            if is_cut_off(document, text) {
                return Err(wrong("the body ends within the document of this action"));
            }
            let is_repeat = item.id.is_some() && !with_ids.insert((line, document));
            if item.id.is_some() {
                builder.texts.spend(2 * size_of::<(&str, &str)>())?;
            }
            if action.is_stored() && !is_repeat {
                decoded.names_pipeline |= pipeline.is_some();
                let has_time = reader
                    .document(document, &item, pipeline, &mut builder)
                    .map_err(of_request)?;
                only_missing &= has_time && item.id.is_some();
            }
        }
        // Charge each item twice to the memory limit, because the list's capacity doubles when it grows.
        builder.texts.spend(2 * size_of::<BulkItem>())?;
        decoded.items.push(item);
    }
    decoded.items.shrink_to_fit();
    let hash = |seed, bytes| xxh3_64_with_seed(bytes, seed);
    decoded.lines = builder.finish(|| [index, pipeline, body].into_iter().fold(options.hash(seed), hash));
    decoded.lines.only_missing = only_missing && !decoded.lines.lines.is_empty();
    Ok(decoded)
}

/// Whether a document was cut off, which means that it is an incomplete object at the very end of the body, with no
/// line ending after it.
fn is_cut_off(document: &str, body: &str) -> bool {
    let is_last = document.as_bytes().as_ptr_range().end == body.as_bytes().as_ptr_range().end;
    is_last && document.starts_with('{') && Json::read_leniently(document).is_none()
}

/// Parses an action line into the action and its index, id and pipeline. Like Elasticsearch 8, this ignores further
/// keys, such as the counter that winston-elasticsearch adds. Returns `None` if the line is not a valid action. That
/// includes a line with two actions, because the second would have no effect.
fn action(line: &str) -> Option<(BulkAction, [Json<'_>; 3])> {
    let mut first = None;
    let mut actions = 0;
    let each = |name: &str, value| {
        let action = BulkAction::ALL.into_iter().find(|action| action.name() == name);
        actions += usize::from(action.is_some());
        first.get_or_insert((action, value));
        Ok(())
    };
    Json::read(line.as_bytes()).ok()?.fields(each).ok()?;
    let (action, details) = first.filter(|_| actions == 1)?;
    Some((action?, details.get(["_index", "_id", "pipeline"]).ok()?))
}

/// A range of indexes into `Reader::wanted`. It covers the field paths that one value, such as the message, may come
/// from.
type Candidates = std::ops::Range<usize>;

/// Converts documents to lines.
struct Reader<'a> {
    wanted: Vec<PathValue<'a>>,
    times: Candidates,
    messages: Candidates,
    labels: Vec<(&'a str, Candidates)>,
    links: [(Text, Candidates); LINKS.len()],
    options: &'a Options<'a>,
    id_name: Text,
    pipeline_name: Text,
    sources: Sources,
    /// The fields of the current document that already have another use, such as the message or the time. They don't
    /// become metadata under their own names.
    used: Vec<Json<'a>>,
    buffer: Vec<u8>,
}

impl<'a> Reader<'a> {
    fn new(options: &'a Options<'a>) -> Reader<'a> {
        let mut wanted = Vec::new();
        let mut want = |paths: &[&'a str]| {
            wanted.extend(paths.iter().map(|path| (path.as_bytes(), None)));
            wanted.len() - paths.len()..wanted.len()
        };
        let more_times = if options.is_time_guessed { MORE_TIMES } else { &[] };
        let labels = match &*options.labels {
            [] => Vec::from_iter(LABELS.iter().map(|(name, paths)| (*name, want(paths)))),
            paths => Vec::from_iter(paths.iter().map(|path| (*path, want(&[path])))),
        };
        Reader {
            times: want(&[&options.time, more_times].concat()),
            messages: want(match &*options.message {
                [] => MESSAGES,
                paths => paths,
            }),
            labels,
            links: LINKS.map(|(name, paths)| (name.into(), want(paths))),
            wanted,
            options,
            id_name: "_id".into(),
            pipeline_name: "ignored_pipeline".into(),
            sources: Sources::default(),
            used: Vec::new(),
            buffer: Vec::new(),
        }
    }

    /// Adds a document as a line, and returns whether the document states a valid time.
    fn document(
        &mut self,
        document: &'a str,
        item: &BulkItem,
        pipeline: Option<Text>,
        builder: &mut Builder,
    ) -> Result<bool, PushError> {
        let object = Json::read_leniently(document).filter(|it| it.is_object());
        json_lines::find_all(object, &mut self.buffer, &mut self.wanted)?;
        let wanted = &self.wanted;
        // Skip objects: in the Elastic Common Schema, `log`, `host`, `service` and `container` are objects.
        let values = |candidates: &Candidates| {
            let found = wanted[candidates.clone()].iter().filter_map(|(_, value)| *value);
            found.filter(|value| !value.is_object())
        };
        let first = |candidates: &Candidates| values(candidates).find(|value| value.raw() != r#""""#);
        let labels = self.labels.iter().map(|(name, paths)| (*name, first(paths)));
        let index = without_date(&item.index);
        let key = labels.clone().map(|(_, value)| value.map_or("", Json::raw));
        let source = self.sources.get(key.chain([index]), builder, |builder| {
            source(index, labels.clone(), &self.options.extra_labels, builder)
        })?;
        let (time, time_field) = json_lines::time(
            &wanted[self.times.clone()],
            self.options.is_time_guessed,
            &mut self.buffer,
        );
        let message = first(&self.messages).or_else(|| values(&self.messages).next());
        if let (Some(object), Some(message)) = (object, message) {
            self.used.clear();
            self.used.extend(labels.filter_map(|(_, value)| value));
            self.used
                .extend(self.links.iter().filter_map(|(_, paths)| first(paths)));
            self.used.extend(time_field.into_iter().chain([message]));
            json_lines::add_fields(object, &self.used, builder)?;
        }
        let plain_fields = builder.fields.len();
        for (name, paths) in &self.links {
            if let Some(value) = first(paths) {
                builder.named_field(name.clone(), value.loose_text(&mut self.buffer))?;
            }
        }
        for (name, value) in [(&self.pipeline_name, &pipeline), (&self.id_name, &item.id)] {
            if let Some(value) = value {
                builder.named_field(name.clone(), value.as_bytes())?;
            }
        }
        let text = message.map_or(document.as_bytes(), |it| it.loose_text(&mut self.buffer));
        let has_time = time.is_valid();
        let preferred = builder.fields.len() - plain_fields;
        builder.add(source, time, builder.text(text, text.len()), preferred)?;
        Ok(has_time)
    }
}

fn source<'a>(
    index: &str,
    of_document: impl Iterator<Item = (&'a str, Option<Json<'a>>)>,
    extra_labels: &[&str],
    builder: &mut Builder,
) -> Result<Source, DecodeError> {
    let mut labels = vec![builder.label(b"index", index.as_bytes())?];
    let of_document = of_document.map(|(name, value)| (name.as_bytes(), value));
    labels.extend(json_lines::labels(of_document, extra_labels, builder)?);
    let names_service = |(name, value): &(Text, Text)| SERVICE_LABELS.contains(&&**name) && !value.is_empty();
    if !labels.iter().any(names_service) {
        labels.push(builder.label(SERVICE_NAME.as_bytes(), index.as_bytes())?);
    }
    builder.source(labels, Vec::new())
}
