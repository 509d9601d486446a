//! A span, with its events and links.

use std::sync::Arc;

use quorate_attribute::{Attribute, Stream, Text, list_bytes, text_bytes};
use serde::{Deserialize, Serialize};

use crate::ids::{SpanId, TraceId};

macro_rules! numbered {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $number:literal, $word:literal;)+ }) => {
        $(#[$doc])*
        #[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        pub enum $name {
            $($(#[$variant_doc])* $variant = $number,)+
        }

        impl $name {
            /// All values, in the order of their numbers.
            pub const ALL: &'static [$name] = &[$($name::$variant),+];

            /// Returns the value that has this number in OTLP. To convert a value to its number, use `as u8`.
            pub fn from_number(number: u64) -> Option<$name> {
                $name::ALL.get(usize::try_from(number).ok()?).copied()
            }

            /// Returns the value's keyword in TraceQL.
            pub const fn name(self) -> &'static str {
                match self { $($name::$variant => $word,)+ }
            }

            /// Returns the value that has this keyword in TraceQL.
            pub fn from_name(name: &str) -> Option<$name> {
                $name::ALL.iter().copied().find(|value| value.name() == name)
            }
        }
    };
}

numbered!(
    /// The role of a span in a request.
    Kind {
        /// The sender didn't say.
        #[default]
        Unspecified = 0, "unspecified";
        /// Work within one process.
        Internal = 1, "internal";
        /// The span handles a request.
        Server = 2, "server";
        /// The span sends a request.
        Client = 3, "client";
        /// The span sends a message.
        Producer = 4, "producer";
        /// The span handles a message.
        Consumer = 5, "consumer";
    }
);

numbered!(
    /// The outcome of a span.
    Status {
        /// The sender didn't say.
        #[default]
        Unset = 0, "unset";
        /// The operation succeeded.
        Ok = 1, "ok";
        /// The operation failed.
        Error = 2, "error";
    }
);

/// Something that happened during a span.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Event {
    /// Nanoseconds since the Unix epoch.
    pub time_ns: u64,
    /// The name of the event.
    pub name: Text,
    /// The attributes of the event.
    pub attributes: Vec<Attribute>,
    /// The number of the event's attributes that were dropped.
    pub dropped_attributes: u32,
}

/// A reference to another span.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Link {
    /// The trace of the linked span.
    pub trace_id: TraceId,
    /// The id of the linked span.
    pub span_id: SpanId,
    /// The W3C `tracestate` of the linked span.
    pub trace_state: Text,
    /// OTLP's flags.
    pub flags: u32,
    /// The attributes of the link.
    pub attributes: Vec<Attribute>,
    /// The number of the link's attributes that were dropped.
    pub dropped_attributes: u32,
}

/// One operation of a trace.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Span {
    /// The resource and instrumentation scope that the span comes from.
    pub stream: Arc<Stream>,
    /// The id of the span's trace.
    pub trace_id: TraceId,
    /// The id of the span.
    pub span_id: SpanId,
    /// The id of the parent span. That span may be missing, and parents may form a cycle.
    pub parent_id: Option<SpanId>,
    /// The W3C `tracestate`.
    pub trace_state: Text,
    /// OTLP's flags.
    pub flags: u32,
    /// The name of the operation.
    pub name: Text,
    /// The role of the span in a request.
    pub kind: Kind,
    /// When the span began, in nanoseconds since the Unix epoch, by the sender's clock.
    pub start_ns: u64,
    /// How long the operation took, in nanoseconds.
    pub duration_ns: u64,
    /// The outcome of the operation.
    pub status: Status,
    /// What the sender says about an error.
    pub status_message: Text,
    /// The attributes of the span.
    pub attributes: Vec<Attribute>,
    /// The number of attributes that were dropped.
    pub dropped_attributes: u32,
    /// The events that happened during the span.
    pub events: Vec<Event>,
    /// The number of events that were dropped.
    pub dropped_events: u32,
    /// The links to other spans.
    pub links: Vec<Link>,
    /// The number of links that were dropped.
    pub dropped_links: u32,
}

impl Span {
    /// Returns the name of the span's service.
    pub fn service(&self) -> &str {
        self.stream.service()
    }

    /// Returns when the span ended, in nanoseconds since the Unix epoch.
    pub fn end_ns(&self) -> u64 {
        self.start_ns.saturating_add(self.duration_ns)
    }

    /// Estimates the memory that the span takes, in bytes. The estimate excludes `stream`, and assumes that the span
    /// shares no other memory with other spans.
    pub fn memory_bytes(&self) -> usize {
        let event = |one: &Event| size_of::<Event>() + text_bytes(&one.name) + list_bytes(&one.attributes);
        let link =
            |one: &Link| size_of::<Link>() + text_bytes(&one.trace_state) + list_bytes(&one.attributes);
        let texts = [&self.trace_state, &self.name, &self.status_message].map(text_bytes);
        size_of::<Span>()
            + texts.iter().sum::<usize>()
            + list_bytes(&self.attributes)
            + self.events.iter().map(event).sum::<usize>()
            + self.links.iter().map(link).sum::<usize>()
    }
}
