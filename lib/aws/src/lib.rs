//! Calls to AWS's query APIs. A call is a form that is signed with Signature Version 4, and the response is XML.
//!
//! The SNS integration and the discovery of EC2 instances share this crate. The crate only builds the requests, and its
//! callers send them.

mod answer;
mod call;
mod credentials;

pub use answer::element;
pub use call::{Call, HttpRequest, endpoint, is_region};
pub use credentials::Credentials;
