//! The replicated documents of cleaning. Each is a version byte, then the fields in postcard. The meta group adds the checksum.

use std::sync::Arc;

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_series::MAX_CLOCK_LAG_MS;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::backend::{Backend, Key, Put};

const VERSION: u8 = 1;

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct File {
    pub applied_ms: i64,
    pub yaml: String,
}

/// The elected replica of an HA pair. `elected_ms` and `renewed_ms` come from the clocks of nodes. The other times are
/// timestamps of samples.
#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Election {
    pub replica: String,
    pub elected_ms: i64,
    pub renewed_ms: i64,
    /// The end of the lease. A node must extend it before it stores later samples.
    pub lease_ms: i64,
    /// All samples up to this time count as stored, so the standby's samples are not needed.
    pub complete_ms: i64,
    /// Up to this time, samples may overlap with those of a replica that was elected before.
    pub overlap_ms: i64,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The results of all windows that end at or before this time are stored.
    pub done_ms: i64,
    /// When aggregation last resumed after a pause in which inputs may have expired.
    pub resumed_ms: i64,
    /// The end of the last window that lacks results, and the reason why it lacks them.
    pub problem: Option<(i64, String)>,
}

/// Whether a stored time is so far in the future that the clocks must have been set back since it was stored. This
/// node's clock alone could be wrong, so the result is `false` unless most nodes agree with it.
pub(crate) fn is_from_future(backend: &dyn Backend, time_ms: i64) -> bool {
    time_ms.saturating_sub(backend.now_ms()) > MAX_CLOCK_LAG_MS
        && backend.is_clock_trusted()
        && !quorate_fault::mutant!("cleaning_stays_ahead")
}

pub(crate) fn encode(value: &impl Serialize) -> Arc<[u8]> {
    let mut bytes = vec![VERSION];
    postcard::to_extend(value, &mut bytes).expect("numbers and texts can be written");
    bytes.into()
}

pub(crate) fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, ApiError> {
    let value = bytes
        .strip_prefix(&[VERSION])
        .and_then(|fields| postcard::from_bytes(fields).ok());
    value.ok_or_else(|| {
        ApiError::new(
            ErrorCode::Internal,
            "this version can't read the tenant's cleaning; upgrade this node",
        )
    })
}

/// Returns a document and its revision, or `(None, 0)` if the document doesn't exist.
pub(crate) fn get<T: DeserializeOwned>(
    backend: &dyn Backend,
    tenant: &str,
    key: Key<'_>,
) -> Result<(Option<T>, u64), ApiError> {
    match backend.document(tenant, key)? {
        Some((revision, bytes)) => Ok((Some(decode(&bytes)?), revision)),
        None => Ok((None, 0)),
    }
}

/// A change that stores `value` if the document still has `revision`.
pub(crate) fn replace(revision: u64, value: &impl Serialize) -> Put {
    Put {
        body: Some(encode(value)),
        expected: Some(revision),
        record: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check<T: Serialize + DeserializeOwned + PartialEq + std::fmt::Debug>(value: T, golden: &[u8]) {
        assert_eq!(&*encode(&value), golden);
        assert_eq!(decode(golden), Ok(value));
        assert!((0..golden.len()).all(|cut| decode::<T>(&golden[..cut]).is_err()));
        assert!(decode::<T>(&[&[VERSION + 1], &golden[1..]].concat()).is_err());
    }

    #[test]
    fn documents_keep_their_bytes() {
        check(
            File {
                applied_ms: 1,
                yaml: "y".into(),
            },
            b"\x01\x02\x01y",
        );
        check(
            Election {
                replica: "r".into(),
                elected_ms: 1,
                renewed_ms: 2,
                lease_ms: 3,
                complete_ms: 4,
                overlap_ms: -1,
            },
            b"\x01\x01r\x02\x04\x06\x08\x01",
        );
        check(
            Progress {
                done_ms: 1,
                resumed_ms: 2,
                problem: Some((3, "p".into())),
            },
            b"\x01\x02\x04\x01\x06\x01p",
        );
    }
}
