//! Encodes and decodes a stream (resource and scope), which is the first property of every record.

use quorate_attribute::{Attribute, Stream, ValueRef};
use quorate_series::varint::{Reader, put_bytes, put_u64};

use crate::field::{FieldRef, RESOURCE_ATTRIBUTE, SCOPE_ATTRIBUTE, SCOPE_NAME, SCOPE_VERSION, SERVICE};
use crate::page::whole;
use crate::values::{attributes, put_attributes, small, value, value_ref, walk_attributes};

/// Encodes a stream. The service comes first, so that it can be found without reading the resource.
pub(crate) fn put_stream(out: &mut Vec<u8>, stream: &Stream) {
    put_bytes(out, stream.service().as_bytes());
    put_attributes(out, &stream.resource, 0);
    put_u64(out, stream.dropped_resource_attributes.into());
    put_bytes(out, stream.resource_schema_url.as_bytes());
    put_bytes(out, stream.scope_name.as_bytes());
    put_bytes(out, stream.scope_version.as_bytes());
    put_attributes(out, &stream.scope_attributes, 0);
    put_u64(out, stream.dropped_scope_attributes.into());
    put_bytes(out, stream.scope_schema_url.as_bytes());
}

pub(crate) fn service_of(stream: &[u8]) -> Option<&str> {
    Reader::new(stream).text()
}

/// Decodes a stream that `put_stream` wrote. Returns `None` if it is malformed.
pub fn stream(bytes: &[u8]) -> Option<Stream> {
    whole(bytes, |reader| {
        reader.text()?;
        Some(Stream {
            resource: attributes(reader, 0)?,
            dropped_resource_attributes: small(reader)?,
            resource_schema_url: reader.text()?.into(),
            scope_name: reader.text()?.into(),
            scope_version: reader.text()?.into(),
            scope_attributes: attributes(reader, 0)?,
            dropped_scope_attributes: small(reader)?,
            scope_schema_url: reader.text()?.into(),
        })
    })
}

/// Decodes only the resource attributes with these keys, and returns a stream that has nothing else.
pub(crate) fn resource_with(stream: &[u8], keys: &[&str]) -> Option<Stream> {
    let reader = &mut Reader::new(stream);
    let mut resource = Vec::with_capacity(1);
    reader.bytes()?;
    for _ in 0..reader.varint()? {
        let key = reader.bytes()?;
        match keys.iter().find(|wanted| wanted.as_bytes() == key) {
            Some(key) => resource.push(Attribute::new(*key, value(reader, 0)?)),
            None => value_ref(reader, 0).map(drop)?,
        }
    }
    Some(Stream {
        resource,
        ..Stream::default()
    })
}

/// Visits each value of each field of a stream. `None` if it is malformed.
pub(crate) fn walk_stream(item: &[u8], mut visit: impl FnMut(FieldRef<'_>, ValueRef<'_>)) -> Option<()> {
    whole(item, |reader| {
        visit(FieldRef::intrinsic(SERVICE), ValueRef::Text(reader.text()?));
        walk_attributes(reader, RESOURCE_ATTRIBUTE, &mut visit)?;
        reader.text()?;
        visit(FieldRef::intrinsic(SCOPE_NAME), ValueRef::Text(reader.text()?));
        visit(FieldRef::intrinsic(SCOPE_VERSION), ValueRef::Text(reader.text()?));
        walk_attributes(reader, SCOPE_ATTRIBUTE, &mut visit)?;
        reader.text().map(drop)
    })
}
