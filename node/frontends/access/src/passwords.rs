//! Checks passwords. A check deliberately takes a tenth of a second of CPU time, so that nobody can try many passwords.
//! Correct passwords are cached, since agents send their password with each request.

use std::collections::HashSet;
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;

use argon2::{Algorithm, Argon2, Params, Version};
use aws_lc_rs::constant_time::verify_slices_are_equal;
use aws_lc_rs::digest::{Context, SHA256};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use parking_lot::Mutex;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use tokio::sync::Semaphore;

use crate::login_throttle::{Key, LoginSource, LoginThrottle};

/// The lengths that a password may have.
pub const PASSWORD_BYTES: RangeInclusive<usize> = 8..=1_024;
/// The maximum number of checks that run or wait. More are refused, so that password guessing can't use up the node's
/// CPU time.
const MAX_WAITING: usize = 32;
const MAX_REMEMBERED: usize = 4_096;
/// A hash that matches no password. It is checked for unknown users, so that their logins take as long as those of
/// known users.
const DUMMY_BCRYPT: &str = "$2b$10$CwTycUXWue0Thq9StjUM0uJ8r1d0Zb8eGJ4gOQ5rYxQwT0bqzqB9W";
/// Like `DUMMY_BCRYPT`, but for users of the cluster.
pub(crate) const DUMMY_ARGON: &str =
    "$argon2id$v=19$m=19456,t=2,p=1$AAAAAAAAAAAAAAAAAAAAAA$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA";

/// The prefix of the hashes that Quorate makes: the algorithm, its version, 19 MiB of memory, two rounds and one
/// thread. That is the minimum that OWASP advises.
const ARGON: &str = "$argon2id$v=19$m=19456,t=2,p=1$";
const MEMORY_KIB: u32 = 19_456;
const ROUNDS: u32 = 2;
const SALT_BYTES: usize = 16;
const HASH_BYTES: usize = 32;

/// Hashes a password for storage. It takes a while, on purpose.
pub fn hash_password(password: &str) -> String {
    let salt: [u8; SALT_BYTES] = rand::random();
    let hash = argon(password, &salt);
    format!(
        "{ARGON}{}${}",
        STANDARD_NO_PAD.encode(salt),
        STANDARD_NO_PAD.encode(hash)
    )
}

fn argon(password: &str, salt: &[u8]) -> [u8; HASH_BYTES] {
    let params = Params::new(MEMORY_KIB, ROUNDS, 1, Some(HASH_BYTES)).expect("the constants are in range");
    let mut hash = [0; HASH_BYTES];
    Argon2::new(Algorithm::Argon2id, Version::V0x13, params)
        .hash_password_into(password.as_bytes(), salt, &mut hash)
        .expect("passwords are shorter than 4 GiB, and salts as long as they have to be");
    hash
}

/// Whether a password matches `hash`, which may be an Argon2 or a bcrypt hash.
fn verify(password: &str, hash: &str) -> bool {
    let Some(own) = hash.strip_prefix(ARGON) else {
        return bcrypt::verify(password, hash).unwrap_or(false);
    };
    let parts = own
        .split_once('$')
        .map(|(salt, hash)| (STANDARD_NO_PAD.decode(salt), STANDARD_NO_PAD.decode(hash)));
    match parts {
        Some((Ok(salt), Ok(hash))) if salt.len() == SALT_BYTES => {
            verify_slices_are_equal(&argon(password, &salt), &hash).is_ok()
        }
        _ => false,
    }
}

/// A login attempt.
#[derive(Clone, Copy)]
pub(crate) struct Attempt<'a> {
    pub(crate) from: Option<IpAddr>,
    pub(crate) user: &'a str,
    pub(crate) password: &'a str,
    /// The hash of the user's password, if there is such a user.
    pub(crate) hash: Option<&'a str>,
}

/// The result of checking a password.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Right,
    Wrong,
    /// The password was not checked, because too many wrong ones for this user came from the client's address.
    Limited,
}

pub(crate) struct Passwords {
    turn: Arc<Semaphore>,
    waiting: Semaphore,
    dummy_hash: &'static str,
    /// Makes the cached hashes useless outside this process.
    salt: [u8; 32],
    right: Mutex<HashSet<Key>>,
    throttle: Mutex<LoginThrottle>,
}

impl Default for Passwords {
    fn default() -> Passwords {
        Passwords::new(DUMMY_BCRYPT)
    }
}

impl Passwords {
    /// Creates a checker. `dummy_hash` must be of the same kind as the hashes that will be checked, and match no
    /// password.
    pub(crate) fn new(dummy_hash: &'static str) -> Passwords {
        Passwords {
            turn: Arc::new(Semaphore::new(1)),
            waiting: Semaphore::new(MAX_WAITING),
            dummy_hash,
            salt: rand::random(),
            right: Mutex::default(),
            throttle: Mutex::default(),
        }
    }

    /// Returns the verdict if it is known without hashing. Until a password is found to be correct, it counts as a
    /// failed attempt for throttling.
    pub(crate) fn known(&self, attempt: Attempt<'_>) -> Option<Verdict> {
        let (source, key) = self.keys(attempt);
        let mut throttle = self.throttle.lock();
        // Throttle the correct password too. Otherwise an attacker could keep guessing, and recognize the correct
        // password by its response.
        if throttle.is_throttled(source) {
            return Some(Verdict::Limited);
        }
        if self.right.lock().contains(&key) {
            return Some(Verdict::Right);
        }
        throttle.add(source, key);
        throttle.is_wrong(source, key).then_some(Verdict::Wrong)
    }

    /// Checks whether a password is the user's password.
    pub(crate) async fn check(&self, attempt: Attempt<'_>) -> Result<Verdict, ApiError> {
        if let Some(verdict) = self.known(attempt) {
            return Ok(verdict);
        }
        let busy = || ApiError::new(ErrorCode::Overloaded, "too many logins are being checked; retry");
        let _waiting = self.waiting.try_acquire().map_err(|_| busy())?;
        let turn = self.turn.clone().acquire_owned().await.map_err(|_| busy())?;
        let (source, key) = self.keys(attempt);
        // Look in the cache again. The panels of a dashboard send their requests all at once, so another request may
        // have verified the password meanwhile.
        let is_remembered = self.right.lock().contains(&key);
        let password = attempt.password.to_owned();
        let hash = attempt.hash.unwrap_or(self.dummy_hash).to_owned();
        // The permit moves into the blocking task, because that task keeps running if the client hangs up.
        let checked = tokio::task::spawn_blocking(move || (is_remembered || verify(&password, &hash), turn));
        let (fits, _turn) = checked.await.map_err(|_| busy())?;
        let is_right = fits && attempt.hash.is_some();
        let mut throttle = self.throttle.lock();
        throttle.settle(source, key, is_right);
        if !is_right {
            return Ok(Verdict::Wrong);
        }
        let mut right = self.right.lock();
        if right.len() >= MAX_REMEMBERED {
            right.clear();
        }
        right.insert(key);
        Ok(Verdict::Right)
    }

    fn keys(&self, attempt: Attempt<'_>) -> (LoginSource, Key) {
        let Attempt {
            from,
            user,
            password,
            hash,
        } = attempt;
        let source = LoginSource::new(from, self.key(&[user]), hash.is_some());
        (source, self.key(&[user, password, hash.unwrap_or_default()]))
    }

    /// Returns the salted hash of `parts`. Each part is hashed together with its length, so that no two logins have the
    /// same key.
    fn key(&self, parts: &[&str]) -> Key {
        let mut context = Context::new(&SHA256);
        context.update(&self.salt);
        for part in parts {
            context.update(&part.len().to_be_bytes());
            context.update(part.as_bytes());
        }
        let mut key = [0; 32];
        key.copy_from_slice(context.finish().as_ref());
        key
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    async fn check(passwords: &Passwords, from: &str, password: &str, hash: Option<&str>) -> Verdict {
        let attempt = Attempt {
            from: from.parse().ok(),
            user: "ann",
            password,
            hash,
        };
        passwords.check(attempt).await.unwrap()
    }

    #[tokio::test]
    async fn a_remembered_password_ends_with_its_hash() {
        let passwords = Passwords::default();
        let [old, new] = ["old", "new"].map(|password| bcrypt::hash(password, 4).unwrap());
        assert_eq!(check(&passwords, "::1", "old", Some(&old)).await, Verdict::Right);
        assert_eq!(check(&passwords, "::1", "new", Some(&old)).await, Verdict::Wrong);
        assert_eq!(check(&passwords, "::1", "old", Some(&new)).await, Verdict::Wrong);
        assert_eq!(check(&passwords, "::1", "new", Some(&new)).await, Verdict::Right);
        assert_eq!(check(&passwords, "::1", "new", None).await, Verdict::Wrong);
    }

    #[tokio::test(start_paused = true)]
    async fn ten_wrong_passwords_stop_their_address_for_a_minute() {
        let passwords = Passwords::default();
        let hash = bcrypt::hash("secret", 4).unwrap();
        let log_in = async |from, password: &str| check(&passwords, from, password, Some(&hash)).await;
        for _ in 0..50 {
            assert_eq!(log_in("fd00::1", "the old one").await, Verdict::Wrong);
        }
        for failure in 1..10 {
            assert_eq!(log_in("fd00::1", "secret").await, Verdict::Right);
            assert_eq!(log_in("fd00::1", &failure.to_string()).await, Verdict::Wrong);
        }
        // Attempts with made-up user names must not evict the count of failures.
        for user in 0..5_000 {
            passwords.known(Attempt {
                from: None,
                user: &user.to_string(),
                password: "",
                hash: None,
            });
        }
        assert_eq!(log_in("fd00::1", "secret").await, Verdict::Limited);
        assert_eq!(log_in("fd00::2", "another").await, Verdict::Limited);
        assert_eq!(log_in("10.0.0.1", "secret").await, Verdict::Right);
        tokio::time::advance(std::time::Duration::from_secs(60)).await;
        assert_eq!(log_in("fd00::1", "secret").await, Verdict::Right);
    }

    #[test]
    fn hashes_are_those_of_the_standard() {
        let hash = hash_password("secret");
        assert!(verify("secret", &hash) && !verify("Secret", &hash));
        assert_ne!(hash, hash_password("secret"), "the salt is random");
        assert!(!verify("", DUMMY_ARGON) && !verify("secret", ARGON) && !verify("secret", "secret"));
    }
}
