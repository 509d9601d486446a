//! Where records come from.

use crate::value::{Attribute, Text, Value, find, list_bytes, text_bytes};

/// The attribute of a resource that names its service.
pub const SERVICE_NAME: &str = "service.name";
/// The service name for a resource that has none. OpenTelemetry's SDKs use the same name.
pub const UNKNOWN_SERVICE: &str = "unknown_service";

/// Where records come from: OTLP's resource and instrumentation scope.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Stream {
    /// The attributes of the resource.
    pub resource: Vec<Attribute>,
    /// The number of resource attributes that were dropped.
    pub dropped_resource_attributes: u32,
    /// The schema of the resource.
    pub resource_schema_url: Text,
    /// The name of the instrumentation scope.
    pub scope_name: Text,
    /// The version of the instrumentation scope.
    pub scope_version: Text,
    /// The attributes of the instrumentation scope.
    pub scope_attributes: Vec<Attribute>,
    /// The number of scope attributes that were dropped.
    pub dropped_scope_attributes: u32,
    /// The schema of the scope and its records.
    pub scope_schema_url: Text,
}

impl Stream {
    /// Returns the name of the stream's service.
    pub fn service(&self) -> &str {
        let name = find(&self.resource, SERVICE_NAME).and_then(Value::as_text);
        name.unwrap_or(UNKNOWN_SERVICE)
    }

    /// Estimates the memory that the stream takes, in bytes.
    pub fn memory_bytes(&self) -> usize {
        let urls = text_bytes(&self.resource_schema_url) + text_bytes(&self.scope_schema_url);
        let scope = text_bytes(&self.scope_name) + text_bytes(&self.scope_version);
        size_of::<Stream>() + urls + scope + list_bytes(&self.resource) + list_bytes(&self.scope_attributes)
    }
}
