//! Receivers: their settings, the texts that they get, and the requests that carry them.
//!
//! Texts are written once, when a notification is decided; they hold no secrets and are stored. The request is made of
//! them each time it is sent, with secrets, times and signatures.

mod judge;
mod mail;
mod request;
mod settings;
mod signature;
mod spec;
mod texts;

pub use judge::Verdict;
pub use mail::Mail;
pub use request::{Request, Secrets, TokenFrom};
pub(super) use settings::Globals;
pub use settings::Integration;
pub(super) use spec::is_secret;
pub use texts::TextWriter;

#[cfg(test)]
mod tests;
