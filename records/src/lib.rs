//! The columnar store of spans.
