//! The connections of a node: their sockets, who is on the other side, and their limits.
//!
//! This code runs for each read and write of a socket. It is a separate crate from `quorate-access`, which sets
//! connections up, so that the compiler has to optimise only this crate for speed.

mod connections;
mod first_connection;
mod listen_addrs;
mod resolver;
pub mod socket;
pub mod subject;

pub use connections::{Busy, ClientKind, Connection, Connections, SPARE, Sending};
pub use listen_addrs::ListenAddrs;
