//! The client with servers and proxies on this machine.

#![expect(clippy::unwrap_used, reason = "a test fails by panicking")]

mod answers;
mod certificates;
mod devices;
mod logins;
mod proxies;
mod server;
mod tokens;
