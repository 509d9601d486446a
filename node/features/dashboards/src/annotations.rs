//! Finds and changes the annotations of a tenant, as a function of the stored rows.

use std::cmp::Reverse;

use quorate_api::ApiError;
use quorate_cluster::table::Row;
use quorate_dashboards_api::{Annotation, AnnotationChange, AnnotationFilter, AnnotationPatch};
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_sorting::Order as _;

use crate::limits::Limits;
use crate::memory::row_bytes;
use crate::rows::{self, ANNOTATION_IDS, Rows};

const MAX_TEXT_BYTES: usize = 64 << 10;
const MAX_TAGS: usize = 20;
/// The maximum size of a tag, and of the uid of a dashboard.
const MAX_NAME_BYTES: usize = 512;
/// The latest time that is accepted, which is the end of the year 9999.
const MAX_TIME_MS: i64 = 253_402_300_799_999;
/// The earliest time that is accepted. An earlier time would be in 1973 or before, so its sender must have meant
/// seconds instead of milliseconds.
const MIN_TIME_MS: i64 = 100_000_000_000;

/// The value of a row: the id of the request that added the annotation, and the annotation.
type Value = (u64, Annotation);

pub(crate) fn find(
    tenant: &str,
    filter: &AnnotationFilter,
    stored: &Rows,
) -> Result<Vec<Annotation>, ApiError> {
    let mut found = Vec::new();
    for (_, value) in rows::below(stored, &rows::tenant_annotations(tenant)) {
        let ((_, annotation), _): (Value, _) = rows::decode(value)?;
        found.extend(filter.matches(&annotation).then_some(annotation));
    }
    found.order_by_key(|annotation| Reverse((annotation.end_ms, annotation.time_ms, annotation.id)));
    found.truncate(filter.limit);
    Ok(found)
}

/// Returns the id of the annotation, and the rows to commit. The change is idempotent: a retry has the same
/// `request_id`, and doesn't add the annotation again.
pub(crate) fn change(
    (tenant, request_id): (&str, u64),
    change: &AnnotationChange,
    stored: &Rows,
    limits: Limits,
    now_ms: i64,
) -> Result<(u64, Vec<Row>), ApiError> {
    Ok(match change {
        AnnotationChange::Add(annotation) => add((tenant, request_id), annotation, stored, limits, now_ms)?,
        AnnotationChange::Update(id, patch) => (*id, update(tenant, (*id, patch), stored, limits, now_ms)?),
        AnnotationChange::Delete(id) => (*id, delete(tenant, *id, stored)),
    })
}

fn add(
    (tenant, request_id): (&str, u64),
    given: &Annotation,
    stored: &Rows,
    limits: Limits,
    now_ms: i64,
) -> Result<(u64, Vec<Row>), ApiError> {
    for (_, value) in rows::below(stored, &rows::tenant_annotations(tenant)) {
        let ((added_by, id), _): ((u64, u64), _) = rows::decode(value)?;
        if added_by == request_id && !mutant!("annotation_added_twice") {
            return Ok((id, Vec::new()));
        }
    }
    let last_id: u64 = match rows::find(stored, ANNOTATION_IDS) {
        Some(value) => rows::decode(value)?.0,
        None => 0,
    };
    let is_first = rows::find(stored, &marker(tenant)).is_none();
    // The comparison is `>` and not `>=`, because the rows with this prefix are one marker per tenant plus the id
    // counter.
    if is_first && rows::below(stored, ANNOTATION_IDS).len() > limits.tenants {
        return Err(limits.too_many_tenants("annotations"));
    }
    let annotation = Annotation {
        id: last_id + 1,
        created_at_ms: now_ms,
        ..given.clone()
    };
    let mut changed = put(tenant, (request_id, annotation), stored, limits, now_ms)?;
    changed.push(Row::new(
        ANNOTATION_IDS.to_vec(),
        Some(rows::encode(&(last_id + 1)).into()),
    ));
    changed.extend(is_first.then(|| Row::new(marker(tenant), Some(rows::encode(&()).into()))));
    Ok((last_id + 1, changed))
}

fn marker(tenant: &str) -> Vec<u8> {
    [ANNOTATION_IDS, tenant.as_bytes()].concat()
}

/// Returns the rows that delete an annotation. Deleting a tenant's last annotation also deletes the tenant's marker
/// row, so that the tenant no longer counts against `Limits::tenants`.
fn delete(tenant: &str, id: u64, stored: &Rows) -> Vec<Row> {
    let key = rows::annotation_key(tenant, id);
    let is_last = rows::below(stored, &rows::tenant_annotations(tenant))
        .iter()
        .all(|row| row.0 == key);
    Vec::from_iter(
        is_last
            .then(|| marker(tenant))
            .into_iter()
            .chain([key])
            .map(|key| Row::new(key, None)),
    )
}

fn update(
    tenant: &str,
    (id, patch): (u64, &AnnotationPatch),
    stored: &Rows,
    limits: Limits,
    now_ms: i64,
) -> Result<Vec<Row>, ApiError> {
    let value =
        rows::find(stored, &rows::annotation_key(tenant, id)).ok_or_else(|| Annotation::not_found(id))?;
    let ((added_by, old), _): (Value, _) = rows::decode(value)?;
    // An annotation of a single point in time remains a point when it is moved.
    let old_end_ms = if old.end_ms == old.time_ms { 0 } else { old.end_ms };
    let annotation = Annotation {
        time_ms: patch.time_ms.unwrap_or(old.time_ms),
        end_ms: patch.end_ms.unwrap_or(old_end_ms),
        text: patch.text.clone().unwrap_or(old.text),
        tags: patch.tags.clone().unwrap_or(old.tags),
        ..old
    };
    put(tenant, (added_by, annotation), stored, limits, now_ms)
}

/// Returns the rows that store an annotation, and that remove the earliest added annotations if a limit is exceeded.
fn put(tenant: &str, value: Value, stored: &Rows, limits: Limits, now_ms: i64) -> Result<Vec<Row>, ApiError> {
    let (added_by, mut annotation) = value;
    let or = |time_ms: i64, default_ms: i64| if time_ms == 0 { default_ms } else { time_ms };
    check(&annotation)?;
    let time_ms = or(annotation.time_ms, or(annotation.end_ms, now_ms));
    let end_ms = or(annotation.end_ms, time_ms);
    annotation.time_ms = time_ms.min(end_ms);
    annotation.end_ms = time_ms.max(end_ms);
    annotation.updated_at_ms = now_ms;
    let key = rows::annotation_key(tenant, annotation.id);
    let value = rows::encode(&(added_by, annotation));
    let others = rows::below(stored, &rows::tenant_annotations(tenant));
    let held_bytes: usize = others.iter().map(|(key, value)| row_bytes(key, value)).sum();
    // Annotations may grow to only half of the memory that is available to them. They are added automatically, and must
    // not crowd out the tenant's dashboards.
    let max_memory_bytes = held_bytes.max(limits.room_bytes.saturating_add(held_bytes) / 2);
    let mut memory_bytes = row_bytes(&key, &value);
    let mut count = 1;
    let mut bytes = value.len();
    let mut changed = Vec::new();
    for (other, value) in others.into_iter().rev() {
        if other[..] == key[..] {
            continue;
        }
        count += 1;
        bytes += value.len();
        memory_bytes += row_bytes(other, value);
        if count > limits.annotations || bytes > limits.tenant_bytes || memory_bytes > max_memory_bytes {
            changed.push(Row::new(other.clone(), None));
        }
    }
    changed.push(Row::new(key, Some(value.into())));
    Ok(changed)
}

fn check(annotation: &Annotation) -> Result<(), ApiError> {
    let is_wrong = |time_ms: &i64| *time_ms != 0 && !(MIN_TIME_MS..=MAX_TIME_MS).contains(time_ms);
    let mut names = annotation.tags.iter().chain([&annotation.dashboard]);
    let what = if annotation.text.is_empty() {
        "an annotation needs a text".to_owned()
    } else if annotation.text.len() > MAX_TEXT_BYTES {
        format!("the text of an annotation may have {MAX_TEXT_BYTES} bytes")
    } else if annotation.tags.len() > MAX_TAGS || names.any(|name| name.len() > MAX_NAME_BYTES) {
        format!("an annotation may have {MAX_TAGS} tags, and a tag or a uid {MAX_NAME_BYTES} bytes")
    } else if let Some(time) = [annotation.time_ms, annotation.end_ms].into_iter().find(is_wrong) {
        format!("the time {time} is not between 1973 and 9999; give milliseconds since 1970")
    } else {
        return Ok(());
    };
    Err(ApiError::new(ErrorCode::BadData, what))
}
