//! Attributes of resources, scopes and data points as labels.

use std::borrow::Cow;
use std::collections::BTreeMap;

use base64::Engine as _;

use super::Translation;
use super::fields::any_value::{ARRAY, BOOL, BYTES, DOUBLE, INT, KVLIST, STRING};
use super::fields::{LIST_VALUES, RESOURCE_ATTRIBUTES, SCOPE_ATTRIBUTES};
use super::names::label_name;
use crate::message::{Field, Message};
use crate::push::json::MAX_DEPTH;
use crate::push::labels::{LabelSet, MAX_LABELS};
use crate::push::sink::{PushError, TOO_MANY_LABELS};
use crate::{DecodeError, METRIC_NAME_LABEL};

/// The resource attributes from which `job` and `instance` are built.
const IDENTIFYING: [&[u8]; 3] = [b"service.namespace", b"service.name", b"service.instance.id"];

/// Key and value.
type Attribute<'a> = (&'a [u8], Cow<'a, [u8]>);
type ByName = BTreeMap<Vec<u8>, Vec<u8>>;

pub(super) struct Resource {
    promoted: ByName,
    /// `job` and `instance`.
    target: ByName,
    /// The labels of the series `target_info`. `None` if the resource has only `IDENTIFYING` attributes, so that the
    /// series would carry no information. Also `None` if there is neither `job` nor `instance`, so that no other series
    /// could be joined with it.
    pub(super) target_info: Option<LabelSet>,
}

/// The labels that all points of a scope have.
pub(super) struct Shared {
    all: LabelSet,
    /// The shared labels that take precedence over a point's attributes of the same name. For the other shared labels,
    /// the point's attributes win.
    fixed: ByName,
}

impl Resource {
    pub(super) fn read(message: Message<'_>, translation: &Translation) -> Result<Resource, DecodeError> {
        let all = sorted(message, RESOURCE_ATTRIBUTES)?;
        let [namespace, service, instance] = IDENTIFYING.map(|wanted| {
            all.iter()
                .find(|(key, _)| *key == wanted)
                .map(|(_, value)| &**value)
        });
        let job = service
            .map(|service| namespace.map_or(service.to_vec(), |namespace| [namespace, service].join(&b'/')));
        let mut target = ByName::new();
        target.extend(job.map(|job| ("job".into(), job)));
        target.extend(instance.map(|instance| ("instance".into(), instance.into())));
        let is_among = |keys: &[String], key: &[u8]| keys.iter().any(|listed| listed.as_bytes() == key);
        let promoted = all.iter().filter(|(key, _)| {
            if translation.promote_all {
                !is_among(&translation.ignore, key)
            } else {
                is_among(&translation.promote, key)
            }
        });
        let describes = |attribute: &Attribute<'_>| !IDENTIFYING.contains(&attribute.0);
        let kept = all
            .iter()
            .filter(|attribute| translation.keep_identifying || describes(attribute));
        let mut info = by_name(kept, b"", translation);
        info.extend(target.clone());
        let has_target = info.contains_key(&b"job"[..]) || info.contains_key(&b"instance"[..]);
        Ok(Resource {
            promoted: by_name(promoted, b"", translation),
            target,
            target_info: (has_target && all.iter().any(describes)).then(|| label_set(info)),
        })
    }

    /// Returns about how many bytes [`Resource::shared`] copies.
    pub(super) fn bytes(&self) -> usize {
        self.promoted
            .iter()
            .chain(&self.target)
            .map(|(name, value)| 8 + name.len() + value.len())
            .sum()
    }

    /// Returns the labels that all points of a `ScopeMetrics` share.
    pub(super) fn shared(
        &self,
        of_scope: Message<'_>,
        translation: &Translation,
    ) -> Result<Shared, DecodeError> {
        let mut fixed = self.target.clone();
        if translation.promote_scope {
            let [scope, _, schema_url] = of_scope.parts()?;
            let [name, version] = scope.parts()?;
            if !name.bytes().is_empty() {
                fixed.extend(by_name(
                    &sorted(scope, SCOPE_ATTRIBUTES)?,
                    b"otel_scope_",
                    translation,
                ));
                for (label, value) in [("name", name), ("version", version), ("schema_url", schema_url)] {
                    fixed.insert(format!("otel_scope_{label}").into(), value.bytes().into());
                }
            }
        }
        let mut all = self.promoted.clone();
        all.extend(fixed.clone());
        Ok(Shared {
            all: label_set(all),
            fixed,
        })
    }
}

/// The labels of a point. The buffer is reused for each point.
#[derive(Default)]
pub(super) struct PointLabels {
    pub(super) labels: LabelSet,
    name: Vec<u8>,
}

impl PointLabels {
    /// Reads the labels of a point from the attributes in `field`. Fails if there are more than `max` attributes. A
    /// label with the name `reserved` is dropped.
    pub(super) fn read(
        &mut self,
        (point, field): (Message<'_>, u32),
        shared: &Shared,
        reserved: &[u8],
        translation: &Translation,
        max: usize,
    ) -> Result<(), PushError> {
        self.labels.copy_from(&shared.all);
        let mut rest = point;
        let mut count = 0;
        let mut collides = false;
        while let Some(pair) = rest.next_of(field)? {
            count += 1;
            if count > max.min(MAX_LABELS) {
                return Err(TOO_MANY_LABELS.into());
            }
            let (key, value) = attribute(pair)?;
            label_name(key, translation, &mut self.name);
            let name = &self.name[..];
            collides |= self.labels.has(name) || name == reserved || name == METRIC_NAME_LABEL.as_bytes();
            self.labels.push(name, value);
        }
        if collides {
            let mut all: ByName = shared
                .all
                .iter()
                .map(|(name, value)| (name.into(), value.into()))
                .collect();
            all.extend(by_name(&sorted(point, field)?, b"", translation));
            all.extend(shared.fixed.clone());
            all.remove(reserved);
            self.labels = label_set(all);
        }
        Ok(())
    }
}

impl Shared {
    pub(super) fn bytes(&self) -> usize {
        self.all.bytes().len()
    }
}

/// Converts attributes to labels. The values of keys that translate to the same name are joined by `;`.
fn by_name<'a>(
    sorted: impl IntoIterator<Item = &'a Attribute<'a>>,
    prefix: &[u8],
    translation: &Translation,
) -> ByName {
    let mut labels = ByName::new();
    for (key, value) in sorted {
        let mut name = Vec::new();
        label_name(&[prefix, key].concat(), translation, &mut name);
        let joined = labels.entry(name).or_default();
        if !joined.is_empty() && !value.is_empty() {
            joined.push(b';');
        }
        joined.extend_from_slice(value);
    }
    labels.remove(METRIC_NAME_LABEL.as_bytes());
    labels
}

fn label_set(all: ByName) -> LabelSet {
    let mut labels = LabelSet::default();
    all.into_iter().for_each(|(name, value)| labels.push(name, value));
    labels
}

/// Returns the attributes in `field`, sorted by key.
pub(super) fn sorted(message: Message<'_>, field: u32) -> Result<Vec<Attribute<'_>>, DecodeError> {
    pairs(message, field)?
        .into_iter()
        .map(|[key, value]| Ok((key.bytes(), text(value)?)))
        .collect()
}

fn pairs(mut message: Message<'_>, field: u32) -> Result<Vec<[Message<'_>; 2]>, DecodeError> {
    let mut pairs = Vec::new();
    while let Some(pair) = message.next_of(field)? {
        if pairs.len() == MAX_LABELS {
            return Err(DecodeError::too_large(
                "the attributes of one list",
                MAX_LABELS + 1,
                MAX_LABELS,
            ));
        }
        pairs.push(pair.parts()?);
    }
    pairs.sort_by_key(|[key, _]: &[Message<'_>; 2]| key.bytes());
    Ok(pairs)
}

#[inline]
fn attribute(pair: Message<'_>) -> Result<Attribute<'_>, DecodeError> {
    let [key, value] = pair.parts()?;
    Ok((key.bytes(), text(value)?))
}

/// An `AnyValue` as the value of a label. Lists and maps are JSON.
#[inline]
pub(crate) fn text(value: Message<'_>) -> Result<Cow<'_, [u8]>, DecodeError> {
    let made = match { value }.field()? {
        Some((STRING, Field::Bytes(text))) => return Ok(text.bytes().into()),
        Some((BOOL, Field::Varint(truth))) => (truth != 0).to_string(),
        Some((INT, Field::Varint(whole))) => whole.cast_signed().to_string(),
        Some((DOUBLE, Field::Fixed(bits))) => float_text(f64::from_bits(bits)),
        Some((ARRAY | KVLIST, Field::Bytes(_))) => {
            let mut json = Vec::new();
            put_json(value, 0, &mut json)?;
            return Ok(json.into());
        }
        Some((BYTES, Field::Bytes(bytes))) => base64::engine::general_purpose::STANDARD.encode(bytes.bytes()),
        _ => String::new(),
    };
    Ok(made.into_bytes().into())
}

/// Formats a float as JavaScript and the OpenTelemetry Collector do.
fn float_text(value: f64) -> String {
    match value.abs() {
        f64::INFINITY => value.to_string().replace("inf", "Infinity"),
        1e21.. => format!("{value:e}").replace('e', "e+"),
        0.0 | 1e-6.. => value.to_string(),
        _ => format!("{value:e}"),
    }
}

fn put_json(value: Message<'_>, depth: usize, out: &mut Vec<u8>) -> Result<(), DecodeError> {
    if depth == MAX_DEPTH {
        let what = format!("an attribute is nested too deeply: the limit is {MAX_DEPTH} levels; flatten it");
        return Err(DecodeError::Unreadable(what));
    }
    let quoted = |text: &[u8]| {
        serde_json::Value::from(String::from_utf8_lossy(text))
            .to_string()
            .into_bytes()
    };
    let close = |out: &mut Vec<u8>, bracket| {
        out.pop_if(|last| *last == b',');
        out.push(bracket);
    };
    match { value }.field()? {
        Some((ARRAY, Field::Bytes(mut list))) => {
            out.push(b'[');
            while let Some(item) = list.next_of(LIST_VALUES)? {
                put_json(item, depth + 1, out)?;
                out.push(b',');
            }
            close(out, b']');
        }
        Some((KVLIST, Field::Bytes(map))) => {
            out.push(b'{');
            for [key, item] in pairs(map, LIST_VALUES)? {
                out.extend(quoted(key.bytes()));
                out.push(b':');
                put_json(item, depth + 1, out)?;
                out.push(b',');
            }
            close(out, b'}');
        }
        Some((STRING | BYTES, _)) => out.extend(quoted(&text(value)?)),
        Some((BOOL | INT | DOUBLE, _)) => out.extend_from_slice(&text(value)?),
        _ => out.extend_from_slice(b"null"),
    }
    Ok(())
}
