//! Serializes the fields whose type in prost differs from their type in JSON. `build.rs` attaches these functions to
//! the fields.

use serde::{Serialize, Serializer};

/// Serializes an enum, which prost stores as a number, as the name of its variant. An unknown number gives the default
/// variant.
pub(crate) fn by_name<E, S>(number: &i32, serializer: S) -> Result<S::Ok, S::Error>
where
    E: TryFrom<i32> + Default + Serialize,
    S: Serializer,
{
    E::try_from(*number).unwrap_or_default().serialize(serializer)
}

/// Writes a message that is absent as an empty one.
pub(crate) fn or_default<M, S>(message: &Option<M>, serializer: S) -> Result<S::Ok, S::Error>
where
    M: Clone + Default + Serialize,
    S: Serializer,
{
    message.clone().unwrap_or_default().serialize(serializer)
}
