//! The keys and values of the rows that hold dashboards, their versions and annotations.

use bytes::Bytes;
use quorate_api::ApiError;
use quorate_cluster::table::{Blob, Row};
use quorate_dashboards_api::{MAX_BYTES, Summary};
use quorate_proto::ErrorCode;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The key prefix of all dashboards. The prefix by itself is the key of the row with the last assigned revision. The
/// prefix can't collide with the keys of other rows of the rules group: those begin with a tenant's name, which can't
/// contain a slash.
pub const PREFIX: &[u8] = b"\x0b/dashboards";
/// The prefix of the keys of earlier versions.
const VERSIONS: &[u8] = b"\x09/versions";
/// The prefix of the keys of annotations.
const ANNOTATIONS: &[u8] = b"\x0c/annotations";
/// The key of the last assigned annotation id. This key followed by a tenant's name is the key of a *marker* row, which
/// shows that the tenant has annotations.
pub(crate) const ANNOTATION_IDS: &[u8] = b"\x0c/annotations\0";
/// The format version, which is the first byte of every value.
const VERSION: u8 = 1;
const ZSTD_LEVEL: i32 = 6;

/// The text of a dashboard, as a frame of Zstandard.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Packed(pub(crate) Blob);

impl Packed {
    /// Compresses a text.
    pub fn new(text: &str) -> Result<Packed, ApiError> {
        let mut frame = vec![0; zstd_safe::compress_bound(text.len())];
        let length = zstd_safe::compress(&mut frame[..], text.as_bytes(), ZSTD_LEVEL);
        let failed = |code| ApiError::new(ErrorCode::Internal, zstd_safe::get_error_name(code));
        let length = length.map_err(failed)?;
        Ok(Packed(Blob(Bytes::copy_from_slice(&frame[..length]))))
    }

    /// Decompresses the text, whose size is `bytes`.
    pub fn text(&self, bytes: u64) -> Result<String, ApiError> {
        let bytes = usize::try_from(bytes).ok().filter(|bytes| *bytes <= MAX_BYTES);
        let mut text = vec![0; bytes.ok_or_else(|| unreadable("it is too large"))?];
        if zstd_safe::decompress(&mut text[..], &self.0.0) != Ok(text.len()) {
            return Err(unreadable("it can't be decompressed"));
        }
        String::from_utf8(text).map_err(unreadable)
    }
}

/// The value of a dashboard's row. The summary is first, so that a list needs no decompression.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Stored {
    pub(crate) summary: Summary,
    /// The [id](crate::Draft::id) of the save that wrote it.
    pub(crate) save_id: u64,
    pub(crate) packed: Packed,
}

/// Returns the prefix of the keys of a tenant's dashboards. No key of another tenant has this prefix.
pub fn tenant_prefix(tenant: &str) -> Vec<u8> {
    [PREFIX, tenant.as_bytes(), &[0]].concat()
}

pub(crate) fn key(tenant: &str, uid: &str) -> Vec<u8> {
    [&tenant_prefix(tenant), uid.as_bytes()].concat()
}

/// The tenant in the key of a dashboard.
pub(crate) fn tenant_of(key: &[u8]) -> Option<&[u8]> {
    let rest = key.strip_prefix(PREFIX)?;
    Some(&rest[..rest.iter().position(|byte| *byte == 0)?])
}

/// The tenant in the key of a dashboard, a version or an annotation.
pub(crate) fn holder_of(key: &[u8]) -> Option<&str> {
    let mut prefixes = [PREFIX, VERSIONS, ANNOTATIONS].into_iter();
    let rest = prefixes.find_map(|prefix| key.strip_prefix(prefix))?;
    let name = &rest[..rest.iter().position(|byte| *byte == 0)?];
    // The keys of counters and markers have an empty name here, so they yield no tenant.
    std::str::from_utf8(name).ok().filter(|name| !name.is_empty())
}

/// Whether a row of the rules group belongs to this crate.
pub fn is_own_key(key: &[u8]) -> bool {
    [PREFIX, VERSIONS, ANNOTATIONS]
        .iter()
        .any(|prefix| key.starts_with(prefix))
}

pub(crate) fn tenant_versions(tenant: &str) -> Vec<u8> {
    [VERSIONS, tenant.as_bytes(), &[0]].concat()
}

/// Returns the prefix of the keys of a dashboard's versions. The revision follows it, so that the versions are sorted
/// by age.
pub(crate) fn dashboard_versions(tenant: &str, uid: &str) -> Vec<u8> {
    [&tenant_versions(tenant), uid.as_bytes(), &[0]].concat()
}

pub(crate) fn version_key(tenant: &str, uid: &str, revision: u64) -> Vec<u8> {
    [&dashboard_versions(tenant, uid)[..], &revision.to_be_bytes()].concat()
}

pub(crate) fn tenant_annotations(tenant: &str) -> Vec<u8> {
    [ANNOTATIONS, tenant.as_bytes(), &[0]].concat()
}

pub(crate) fn annotation_key(tenant: &str, id: u64) -> Vec<u8> {
    [&tenant_annotations(tenant)[..], &id.to_be_bytes()].concat()
}

/// Rows as pairs of a key and a value. Rows that were selected by the same prefix are sorted by key.
pub(crate) type Rows = [(Bytes, Bytes)];

pub(crate) fn find<'a>(stored: &'a Rows, key: &[u8]) -> Option<&'a Bytes> {
    stored.iter().find(|row| row.0 == key).map(|row| &row.1)
}

pub(crate) fn below<'a>(stored: &'a Rows, prefix: &[u8]) -> Vec<&'a (Bytes, Bytes)> {
    stored.iter().filter(|(key, _)| key.starts_with(prefix)).collect()
}

impl Stored {
    pub(crate) fn encode(&self) -> Bytes {
        [&encode(&(&self.summary, self.save_id))[..], &self.packed.0.0[..]]
            .concat()
            .into()
    }

    /// Decodes the value of a row. The compressed text shares its memory with `value`.
    pub(crate) fn decode(value: &Bytes) -> Result<Stored, ApiError> {
        let ((summary, save_id), rest) = decode(value)?;
        Ok(Stored {
            summary,
            save_id,
            packed: Packed(Blob(value.slice(value.len() - rest.len()..))),
        })
    }
}

/// The summary and the compressed text in the value of a dashboard's row.
pub fn read_row(value: &Bytes) -> Result<(Summary, Packed), ApiError> {
    Stored::decode(value).map(|stored| (stored.summary, stored.packed))
}

/// Returns the row that stores the last revision assigned to any dashboard. The row is never deleted, so no revision is
/// used twice.
pub(crate) fn revision_row(revision: u64) -> Row {
    Row::new(PREFIX, Some(encode(&revision).into()))
}

pub(crate) fn decode_revision(value: &[u8]) -> Result<u64, ApiError> {
    Ok(decode(value)?.0)
}

pub(crate) fn encode(fields: &impl Serialize) -> Vec<u8> {
    // Encoding can't fail: the fields hold only types that postcard supports.
    postcard::to_vec(&(VERSION, fields)).unwrap_or_default()
}

pub(crate) fn decode<T: DeserializeOwned>(value: &[u8]) -> Result<(T, &[u8]), ApiError> {
    let fields = value.strip_prefix(&[VERSION]);
    postcard::take_from_bytes(fields.ok_or_else(|| unreadable("it has another version"))?).map_err(unreadable)
}

fn unreadable(why: impl std::fmt::Display) -> ApiError {
    let what = format!("a stored dashboard or annotation can't be read by this version ({why})");
    ApiError::new(ErrorCode::Internal, what)
}
