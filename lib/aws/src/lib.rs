//! Calls of AWS's query APIs: a form, signed by Signature Version 4, that is answered in XML.
//!
//! The integration for SNS and the discovery of EC2 instances share this. Each sends the calls by its own means.

mod answer;
mod call;
mod credentials;

pub use answer::element;
pub use call::{Call, HttpRequest, endpoint, is_region};
pub use credentials::Credentials;
