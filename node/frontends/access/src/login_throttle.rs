//! Counts wrong passwords per source address and user. Only distinct passwords count, so an agent that repeats its old
//! password locks nobody out.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use tokio::time::Instant;

const MAX_FAILED_LOGINS: usize = 10;
/// How long a failed login counts.
const WINDOW: Duration = Duration::from_secs(60);
const MAX_SOURCES: usize = 4_096;

/// A salted hash of a user name, or of a login (a user name with a password).
pub(crate) type Key = [u8; 32];

/// A source address together with the user that it tries to log in as.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct LoginSource {
    from: Option<IpAddr>,
    user: Key,
    user_exists: bool,
}

impl LoginSource {
    pub(crate) fn new(from: Option<IpAddr>, user: Key, user_exists: bool) -> LoginSource {
        let from = from.map(|address| match address {
            // Identify an IPv6 host by its /64 prefix, because it can choose the lower 64 bits itself.
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            IpAddr::V4(_) => address,
        });
        LoginSource {
            from,
            user,
            user_exists,
        }
    }
}

struct FailedLogin {
    login: Key,
    at: Instant,
    is_checked: bool,
}

/// The logins of the last minute that have failed or are still being checked.
#[derive(Default)]
pub(crate) struct LoginThrottle(HashMap<LoginSource, Vec<FailedLogin>>);

impl LoginThrottle {
    pub(crate) fn is_throttled(&mut self, source: LoginSource) -> bool {
        self.0.get_mut(&source).is_some_and(|failures| {
            failures.retain(|failure| failure.at.elapsed() < WINDOW);
            failures.len() >= MAX_FAILED_LOGINS
        })
    }

    pub(crate) fn add(&mut self, source: LoginSource, login: Key) {
        if self.0.len() >= MAX_SOURCES {
            self.make_room();
        }
        let failures = self.0.entry(source).or_default();
        if failures.iter().all(|failure| failure.login != login) {
            failures.push(FailedLogin {
                login,
                at: Instant::now(),
                is_checked: false,
            });
        }
    }

    /// Whether the login has already been checked and found wrong.
    pub(crate) fn is_wrong(&self, source: LoginSource, login: Key) -> bool {
        let mut failures = self.0.get(&source).into_iter().flatten();
        failures.any(|failure| failure.login == login && failure.is_checked)
    }

    /// Records the result of checking a login.
    pub(crate) fn settle(&mut self, source: LoginSource, login: Key, is_right: bool) {
        if let Some(failures) = self.0.get_mut(&source) {
            failures.retain_mut(|failure| {
                failure.is_checked |= failure.login == login;
                failure.login != login || !is_right
            });
        }
    }

    /// Evicts expired sources. Also evicts sources with unknown user names, since anybody can send thousands of such
    /// names. If the table is still more than half full, it is cleared.
    fn make_room(&mut self) {
        self.0.retain(|source, failures| {
            source.user_exists
                && failures
                    .last()
                    .is_some_and(|failure| failure.at.elapsed() < WINDOW)
        });
        if self.0.len() > MAX_SOURCES / 2 {
            self.0.clear();
        }
    }
}
