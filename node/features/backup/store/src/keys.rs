//! The random key of a store, and the header object that holds this key, wrapped with the operator's key.

use std::path::Path;

use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, Nonce, UnboundKey};
use aws_lc_rs::hmac;

use quorate_config::StoreConfig;

use crate::error::StoreError;

const MAGIC: &[u8; 3] = b"QBS";
const VERSION: u8 = 1;
const PLAIN: u8 = 0;
const WRAPPED: u8 = 1;
/// The minimum length of a key in the key file. Unlike a password, the key isn't stretched, so it has to be long.
const MIN_SECRET_BYTES: usize = 32;

pub(crate) type Salt = [u8; 32];
pub(crate) type Name = [u8; 16];

/// AES-256-GCM with a key that is used for only one object.
pub(crate) struct Cipher(LessSafeKey);

impl Cipher {
    fn derived(key: &hmac::Key, salt: &Salt) -> Result<Cipher, StoreError> {
        let key =
            UnboundKey::new(&AES_256_GCM, hmac::sign(key, salt).as_ref()).map_err(|_| cipher_failed())?;
        Ok(Cipher(LessSafeKey::new(key)))
    }

    fn nonce(number: u64) -> Nonce {
        let mut nonce = [0; 12];
        nonce[..8].copy_from_slice(&number.to_le_bytes());
        Nonce::assume_unique_for_key(nonce)
    }

    /// Encrypts `bytes` and appends the authentication tag. `number` is the nonce, so it must not be used twice with
    /// one cipher.
    pub(crate) fn seal(
        &self,
        (location, number): (&str, u64),
        bytes: &mut Vec<u8>,
    ) -> Result<(), StoreError> {
        let sealed = self
            .0
            .seal_in_place_append_tag(Self::nonce(number), Aad::from(location), bytes);
        sealed.map_err(|_| cipher_failed())
    }

    /// Decrypts `sealed`. Returns `None` unless it was sealed by this key, for this `location` and `number`.
    pub(crate) fn open(&self, (location, number): (&str, u64), sealed: &[u8]) -> Option<Vec<u8>> {
        let mut bytes = sealed.to_vec();
        let length = self
            .0
            .open_in_place(Self::nonce(number), Aad::from(location), &mut bytes)
            .ok()?
            .len();
        bytes.truncate(length);
        Some(bytes)
    }
}

fn cipher_failed() -> StoreError {
    StoreError::Config("the library for encryption doesn't work on this machine".into())
}

/// The key of a store, and the keys that are derived from it.
#[derive(Clone)]
pub(crate) struct Keys {
    store: [u8; 32],
    names: hmac::Key,
    objects: hmac::Key,
}

/// The reason why no keys can be read from the header of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum HeaderError {
    Damaged,
    Newer,
    NeedsKey,
    NotEncrypted,
    WrongKey,
}

impl Keys {
    pub(crate) fn new(store: [u8; 32]) -> Keys {
        let derive = |purpose: &[u8]| {
            let key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &store), purpose);
            hmac::Key::new(hmac::HMAC_SHA256, key.as_ref())
        };
        Keys {
            store,
            names: derive(b"names"),
            objects: derive(b"objects"),
        }
    }

    /// Returns the name of an object with this content. To someone without the key, the name reveals nothing about the
    /// content.
    pub(crate) fn name(&self, content: &[u8]) -> Name {
        let mut name = Name::default();
        name.copy_from_slice(&hmac::sign(&self.names, content).as_ref()[..size_of::<Name>()]);
        name
    }

    pub(crate) fn cipher(&self, salt: &Salt) -> Result<Cipher, StoreError> {
        Cipher::derived(&self.objects, salt)
    }

    /// Returns the header of the store. Without a secret, the header holds the key unencrypted.
    pub(crate) fn header(&self, secret: Option<&Secret>, salt: Salt) -> Result<Vec<u8>, StoreError> {
        let mut header = [&MAGIC[..], &[VERSION]].concat();
        let mut key = self.store.to_vec();
        header.push(if secret.is_some() { WRAPPED } else { PLAIN });
        if let Some(secret) = secret {
            Cipher::derived(&secret.0, &salt)?.seal(("store", 0), &mut key)?;
            header.extend_from_slice(&salt);
        }
        header.extend_from_slice(&key);
        header.extend_from_slice(&crc32c::crc32c(&header).to_le_bytes());
        Ok(header)
    }

    /// Returns the keys in a header, and the index in `secrets` of the secret that opened it. The index is 0 for an
    /// unencrypted header.
    pub(crate) fn of_header(header: &[u8], secrets: &[Secret]) -> Result<(Keys, usize), HeaderError> {
        let (body, crc) = header.split_last_chunk::<4>().ok_or(HeaderError::Damaged)?;
        let body = body
            .strip_prefix(MAGIC)
            .filter(|_| crc32c::crc32c(body) == u32::from_le_bytes(*crc));
        let keys = |key: &[u8]| key.try_into().map(Keys::new).map_err(|_| HeaderError::Damaged);
        match body.ok_or(HeaderError::Damaged)? {
            [VERSION, PLAIN, key @ ..] if secrets.is_empty() => Ok((keys(key)?, 0)),
            [VERSION, PLAIN, ..] => Err(HeaderError::NotEncrypted),
            [VERSION, WRAPPED, ..] if secrets.is_empty() => Err(HeaderError::NeedsKey),
            [VERSION, WRAPPED, rest @ ..] => {
                let (salt, sealed) = rest.split_first_chunk().ok_or(HeaderError::Damaged)?;
                let open =
                    |secret: &Secret| Cipher::derived(&secret.0, salt).ok()?.open(("store", 0), sealed);
                let mut opened = secrets.iter().map(open).enumerate();
                let (at, key) = opened
                    .find_map(|(at, key)| Some((at, key?)))
                    .ok_or(HeaderError::WrongKey)?;
                Ok((keys(&key)?, at))
            }
            _ => Err(HeaderError::Newer),
        }
    }
}

/// A line of the key file.
pub(crate) struct Secret(hmac::Key);

impl Secret {
    pub(crate) fn new(line: &str) -> Secret {
        Secret(hmac::Key::new(hmac::HMAC_SHA256, line.as_bytes()))
    }

    /// The keys in `store.key_file`, or none if that isn't set.
    pub(crate) fn of(config: &StoreConfig) -> Result<Vec<Secret>, StoreError> {
        config.key_file.as_deref().map_or(Ok(Vec::new()), Secret::read)
    }

    /// The keys in a file, the current one first.
    pub(crate) fn read(file: &Path) -> Result<Vec<Secret>, StoreError> {
        let wrong = |what: String| StoreError::Config(format!("store.key_file: {what}"));
        let text = quorate_config::read_file(file).map_err(|error| wrong(format!("{error:#}")))?;
        let lines = text.lines().map(str::trim);
        let lines: Vec<&str> = lines
            .filter(|line| !line.is_empty() && !line.starts_with('#'))
            .collect();
        if lines.is_empty() || lines.iter().any(|line| line.len() < MIN_SECRET_BYTES) {
            return Err(wrong(format!(
                "{}: expected a key of at least {MIN_SECRET_BYTES} characters on each line, as \
                 `openssl rand -base64 32` prints it",
                file.display()
            )));
        }
        // Quotes and comments are refused. They would become part of the key, so a copy of the bare key, as in a
        // password manager, wouldn't open the store.
        if lines
            .iter()
            .any(|line| line.contains(['"', '\'', '“', '‘']) || line.contains(" #"))
        {
            return Err(wrong(format!(
                "{}: expected a key alone on its line; remove the quotes or the comment",
                file.display()
            )));
        }
        Ok(lines.into_iter().map(Secret::new).collect())
    }
}
