//! The fields of records that filters, the index and scans refer to. Their numbers are part of the disk and wire
//! formats.

use quorate_attribute::{Text, ValueRef};

/// The service of the stream.
pub const SERVICE: u8 = 1;
/// The duration, as an integer of nanoseconds.
pub const DURATION: u8 = 5;
/// The name of the instrumentation scope.
pub const SCOPE_NAME: u8 = 9;
/// The version of the instrumentation scope.
pub const SCOPE_VERSION: u8 = 10;
/// An attribute of the resource. All fields with this number or a higher one are attributes, and have a key.
pub const RESOURCE_ATTRIBUTE: u8 = 32;
/// An attribute of the instrumentation scope.
pub const SCOPE_ATTRIBUTE: u8 = 33;
/// An attribute of the record itself.
pub const ATTRIBUTE: u8 = 34;

/// The index of the first property of every record, its stream. A stream consists of the resource and the
/// instrumentation scope.
pub const STREAM: usize = 0;

/// The fields that every signal has.
pub(crate) const COMMON: [(u8, FieldLocation); 7] = [
    (SERVICE, FieldLocation::Property(STREAM)),
    (DURATION, FieldLocation::Duration),
    (SCOPE_NAME, FieldLocation::Property(STREAM)),
    (SCOPE_VERSION, FieldLocation::Property(STREAM)),
    (RESOURCE_ATTRIBUTE, FieldLocation::Property(STREAM)),
    (SCOPE_ATTRIBUTE, FieldLocation::Property(STREAM)),
    (ATTRIBUTE, FieldLocation::Attribute),
];

/// A condition on a record.
pub type Filter = quorate_attribute::Filter<Field>;

/// Matches every record.
pub const EVERY_RECORD: Filter = Filter::All(Vec::new());

/// Where the values of a field are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FieldLocation {
    /// In the items of the property with this number.
    Property(usize),
    /// In the column with the field's key.
    Attribute,
    /// In all attributes of the record and of its stream. Only reads use such a field, so it is never encoded.
    AnyAttribute,
    /// The field is the record's duration.
    Duration,
    /// The field is the key of the record's run, as 32 hexadecimal digits.
    RunKey,
    /// The field is the id column with this number, as 16 hexadecimal digits.
    Id(usize),
    /// The field is the record's text.
    Text,
}

/// A field of a signal. [`Signal::field`](crate::Signal::field) makes one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Field {
    pub(crate) number: u8,
    pub(crate) key: Text,
    pub(crate) location: FieldLocation,
}

impl Field {
    /// Returns the field that stands for the values of all attributes, whatever their keys. Only the filters of reads
    /// may test this field, and they can't use the index for it.
    pub fn any_attribute() -> Field {
        Field {
            number: ATTRIBUTE,
            key: "".into(),
            location: FieldLocation::AnyAttribute,
        }
    }

    /// Returns this field as a `FieldRef`.
    pub fn borrowed(&self) -> FieldRef<'_> {
        let number = self.number;
        let key = &*self.key;
        FieldRef { number, key }
    }
}

/// A borrowed [`Field`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct FieldRef<'a> {
    /// The number of the field.
    pub number: u8,
    /// The key of an attribute. Empty for all other fields.
    pub key: &'a str,
}

impl FieldRef<'_> {
    /// Returns a field that is not an attribute.
    #[inline]
    pub const fn intrinsic(number: u8) -> FieldRef<'static> {
        FieldRef { number, key: "" }
    }
}

/// A callback that takes one value of a field.
pub type VisitField<'a> = dyn FnMut(FieldRef<'_>, ValueRef<'_>) + 'a;

/// Formats an id of at most 16 bytes as hexadecimal digits, and passes them to `with`.
pub fn with_digits<T>(id: &[u8], with: impl FnOnce(ValueRef<'_>) -> T) -> T {
    let mut digits = [0; 32];
    for (pair, byte) in digits.as_chunks_mut::<2>().0.iter_mut().zip(id) {
        pair.copy_from_slice(&[byte >> 4, byte & 15].map(|half| b"0123456789abcdef"[usize::from(half)]));
    }
    with(ValueRef::Text(
        str::from_utf8(&digits[..2 * id.len()]).expect("digits are ASCII"),
    ))
}

/// Converts a duration to the value that filters compare.
pub(crate) fn duration_value(duration_ns: u64) -> ValueRef<'static> {
    ValueRef::Int(i64::try_from(duration_ns).unwrap_or(i64::MAX))
}
