//! Serialises the labels in stored rows as their canonical bytes.

use quorate_series::Labels;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serializer};

pub(crate) fn serialize<S: Serializer>(labels: &Labels, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_bytes(labels.as_bytes())
}

pub(crate) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Labels, D::Error> {
    Labels::from_canonical(<&[u8]>::deserialize(deserializer)?).map_err(D::Error::custom)
}
