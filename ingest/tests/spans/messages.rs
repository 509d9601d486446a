//! OTLP's messages for traces, as prost types.

use prost::{Message, Oneof};

macro_rules! messages {
    ($($name:ident { $(#[$wire:meta] $field:ident: $kind:ty,)+ })+) => {$(
        #[derive(Clone, PartialEq, Message)]
        pub(super) struct $name {
            $(#[$wire] pub(super) $field: $kind,)+
        }
    )+};
}

messages! {
    TracesData {
        #[prost(message, repeated, tag = "1")] resource_spans: Vec<ResourceSpans>,
    }
    ResourceSpans {
        #[prost(message, required, tag = "1")] resource: Resource,
        #[prost(message, repeated, tag = "2")] scope_spans: Vec<ScopeSpans>,
        #[prost(string, tag = "3")] schema_url: String,
    }
    Resource {
        #[prost(message, repeated, tag = "1")] attributes: Vec<KeyValue>,
        #[prost(uint32, tag = "2")] dropped_attributes_count: u32,
    }
    ScopeSpans {
        #[prost(message, required, tag = "1")] scope: Scope,
        #[prost(message, repeated, tag = "2")] spans: Vec<Span>,
        #[prost(string, tag = "3")] schema_url: String,
    }
    Scope {
        #[prost(string, tag = "1")] name: String,
        #[prost(string, tag = "2")] version: String,
        #[prost(message, repeated, tag = "3")] attributes: Vec<KeyValue>,
        #[prost(uint32, tag = "4")] dropped_attributes_count: u32,
    }
    Span {
        #[prost(bytes, tag = "1")] trace_id: Vec<u8>,
        #[prost(bytes, tag = "2")] span_id: Vec<u8>,
        #[prost(string, tag = "3")] trace_state: String,
        #[prost(bytes, tag = "4")] parent_span_id: Vec<u8>,
        #[prost(string, tag = "5")] name: String,
        #[prost(int32, tag = "6")] kind: i32,
        #[prost(fixed64, tag = "7")] start_time_unix_nano: u64,
        #[prost(fixed64, tag = "8")] end_time_unix_nano: u64,
        #[prost(message, repeated, tag = "9")] attributes: Vec<KeyValue>,
        #[prost(uint32, tag = "10")] dropped_attributes_count: u32,
        #[prost(message, repeated, tag = "11")] events: Vec<Event>,
        #[prost(uint32, tag = "12")] dropped_events_count: u32,
        #[prost(message, repeated, tag = "13")] links: Vec<Link>,
        #[prost(uint32, tag = "14")] dropped_links_count: u32,
        #[prost(message, required, tag = "15")] status: Status,
        #[prost(fixed32, tag = "16")] flags: u32,
    }
    Event {
        #[prost(fixed64, tag = "1")] time_unix_nano: u64,
        #[prost(string, tag = "2")] name: String,
        #[prost(message, repeated, tag = "3")] attributes: Vec<KeyValue>,
        #[prost(uint32, tag = "4")] dropped_attributes_count: u32,
    }
    Link {
        #[prost(bytes, tag = "1")] trace_id: Vec<u8>,
        #[prost(bytes, tag = "2")] span_id: Vec<u8>,
        #[prost(string, tag = "3")] trace_state: String,
        #[prost(message, repeated, tag = "4")] attributes: Vec<KeyValue>,
        #[prost(uint32, tag = "5")] dropped_attributes_count: u32,
        #[prost(fixed32, tag = "6")] flags: u32,
    }
    Status {
        #[prost(string, tag = "2")] message: String,
        #[prost(int32, tag = "3")] code: i32,
    }
    KeyValue {
        #[prost(string, tag = "1")] key: String,
        #[prost(message, required, tag = "2")] value: AnyValue,
    }
    AnyValue {
        #[prost(oneof = "Value", tags = "1, 2, 3, 4, 5, 6, 7")] value: Option<Value>,
    }
    ArrayValue {
        #[prost(message, repeated, tag = "1")] values: Vec<AnyValue>,
    }
    KeyValueList {
        #[prost(message, repeated, tag = "1")] values: Vec<KeyValue>,
    }
}

#[derive(Clone, PartialEq, Oneof)]
pub(super) enum Value {
    #[prost(string, tag = "1")]
    Text(String),
    #[prost(bool, tag = "2")]
    Bool(bool),
    #[prost(int64, tag = "3")]
    Int(i64),
    #[prost(double, tag = "4")]
    Double(f64),
    #[prost(message, tag = "5")]
    Array(ArrayValue),
    #[prost(message, tag = "6")]
    Map(KeyValueList),
    #[prost(bytes, tag = "7")]
    Bytes(Vec<u8>),
}
