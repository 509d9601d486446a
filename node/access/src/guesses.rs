//! Counts wrong passwords by address and user. Only different ones count: an agent that repeats its old password locks
//! nobody out.

use std::collections::HashMap;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

use tokio::time::Instant;

const MOST_GUESSES: usize = 10;
/// For how long a guess counts.
const WINDOW: Duration = Duration::from_secs(60);
const MOST_GUESSERS: usize = 4_096;

/// A salted hash, which stands for a name or a login.
pub(crate) type Key = [u8; 32];

/// An address that tries to be a user.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct Guesser {
    from: Option<IpAddr>,
    user: Key,
    user_exists: bool,
}

impl Guesser {
    pub(crate) fn new(from: Option<IpAddr>, user: Key, user_exists: bool) -> Guesser {
        let from = from.map(|address| match address {
            // A machine chooses the second half itself.
            IpAddr::V6(address) => Ipv6Addr::from_bits(address.to_bits() >> 64 << 64).into(),
            IpAddr::V4(_) => address,
        });
        Guesser {
            from,
            user,
            user_exists,
        }
    }
}

struct Guess {
    login: Key,
    at: Instant,
    is_checked: bool,
}

/// The logins of the last minute that weren't found right.
#[derive(Default)]
pub(crate) struct Guesses(HashMap<Guesser, Vec<Guess>>);

impl Guesses {
    pub(crate) fn are_used_up(&mut self, guesser: Guesser) -> bool {
        self.0.get_mut(&guesser).is_some_and(|guesses| {
            guesses.retain(|guess| guess.at.elapsed() < WINDOW);
            guesses.len() >= MOST_GUESSES
        })
    }

    pub(crate) fn add(&mut self, guesser: Guesser, login: Key) {
        if self.0.len() >= MOST_GUESSERS {
            self.make_room();
        }
        let guesses = self.0.entry(guesser).or_default();
        if guesses.iter().all(|guess| guess.login != login) {
            guesses.push(Guess {
                login,
                at: Instant::now(),
                is_checked: false,
            });
        }
    }

    /// Whether the login was checked already.
    pub(crate) fn is_wrong(&self, guesser: Guesser, login: Key) -> bool {
        let mut guesses = self.0.get(&guesser).into_iter().flatten();
        guesses.any(|guess| guess.login == login && guess.is_checked)
    }

    /// Notes what the check of a login has found.
    pub(crate) fn settle(&mut self, guesser: Guesser, login: Key, is_right: bool) {
        if let Some(guesses) = self.0.get_mut(&guesser) {
            guesses.retain_mut(|guess| {
                guess.is_checked |= guess.login == login;
                guess.login != login || !is_right
            });
        }
    }

    /// Made-up names go first, since anybody can send thousands of them.
    fn make_room(&mut self) {
        self.0.retain(|guesser, guesses| {
            guesser.user_exists && guesses.last().is_some_and(|guess| guess.at.elapsed() < WINDOW)
        });
        if self.0.len() > MOST_GUESSERS / 2 {
            self.0.clear();
        }
    }
}
