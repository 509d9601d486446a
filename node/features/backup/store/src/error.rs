//! Why the store can't be used.

/// The phrases by which buckets and file systems report that they have no space left.
const FULL: &[&str] = &[
    "507 Insufficient Storage",
    "QuotaExceeded",
    "No space left",
    "Disk quota exceeded",
];

/// Advice for the user, each with the phrases in a store's error to which it applies. The phrases are error codes of
/// S3, GCS and Azure, and messages of the operating system.
const ADVICE: [(&[&str], &str); 6] = [
    (&["RequestTimeTooSkewed"], "correct the clock of this machine"),
    (
        &["NoSuchBucket", "ContainerNotFound"],
        "create the bucket, or correct its name",
    ),
    (
        &[
            "InvalidAccessKeyId",
            "SignatureDoesNotMatch",
            "ExpiredToken",
            "AuthenticationFailed",
        ],
        "check the credentials of the store",
    ),
    (
        FULL,
        "the store has no space left, so enlarge it or keep fewer backups",
    ),
    (
        &["InvalidObjectState", "BlobArchived"],
        "move the object to a storage class that can be read without a restore",
    ),
    (
        &["403 Forbidden"],
        "check the credentials of the store, and that its policies allow this access",
    ),
];

fn advice_for(detail: &str) -> &'static str {
    let known = ADVICE
        .iter()
        .find(|(words, _)| words.iter().any(|word| detail.contains(word)));
    known.map_or(
        "check that the store is reachable, has space and allows this access",
        |(_, advice)| advice,
    )
}

/// An error of the store. Its text says what to do.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoreError {
    /// A setting is wrong, or a file that a setting names is wrong.
    #[error("{0}")]
    Config(String),
    /// The directory or the bucket has refused a request, or hasn't responded.
    #[error("can't {action} {location}: {detail}; {}", advice_for(detail))]
    Request {
        /// What was tried.
        action: &'static str,
        /// The store or its object.
        location: String,
        /// What the store or the system says.
        detail: String,
    },
    /// The bucket was throttling, failing or unreachable during all retries. It may work later.
    #[error(
        "can't {action} {location}: {detail}; check that the store is reachable and working, and try again"
    )]
    Unavailable {
        /// What was tried.
        action: &'static str,
        /// The store or its object.
        location: String,
        /// What the store or the system says.
        detail: String,
        /// Whether the server has responded, so that at least its address is right.
        has_responded: bool,
    },
    /// The bucket doesn't allow changing or deleting an object yet.
    #[error(
        "can't {action} {location}, because the bucket's retention policy or a legal hold makes it immutable; wait until \
         that ends, or use a new store"
    )]
    Immutable {
        /// What was tried.
        action: &'static str,
        /// The object.
        location: String,
    },
    /// Every attempt to change a value has conflicted with another writer.
    #[error("{0} is being changed by others all the time; try again")]
    Contended(String),
    /// The backup with this name can't be deleted, because it is held.
    #[error("backup {0} is held, so nothing was deleted; run `quorate backup release {0}` first")]
    Held(String),
    /// The backup with this name can't be deleted, because there is no later one.
    #[error("backup {0} is the newest one, so nothing was deleted; run `quorate backup create` first")]
    Newest(String),
    /// An object that a backup needs doesn't exist.
    #[error("{0} is missing")]
    Missing(String),
    /// An object doesn't have the bytes that were written.
    #[error("{location} is damaged: {why}")]
    Damaged {
        /// The object.
        location: String,
        /// The check that the object has failed.
        why: &'static str,
    },
    /// A newer version of Quorate has written the data.
    #[error("{0} was written by a newer version of Quorate; use that version")]
    Newer(String),
    /// The location has no store.
    #[error("{0} holds no backups; check the path, and that it is mounted")]
    Empty(String),
    /// The location has backups, but the headers with their key are missing or damaged.
    #[error(
        "{0} has backups, but its objects `store` and `store.copy` are missing or damaged, without which nothing there can be read. \
         If a running cluster has its archive there, run `quorate backup create`, which writes them again if store.key_file has the store's key. \
         Otherwise bring \
         one back from the bucket's versions, or copy a copy of the store there"
    )]
    KeyLost(String),
    /// No key in the file opens the store.
    #[error("no key in {file} opens {store}; give the key file that the backups were made with")]
    WrongKey {
        /// The store.
        store: String,
        /// The key file.
        file: String,
    },
    /// The store is encrypted, and no key was given.
    #[error("{0} is encrypted; give its key with store.key_file or --store-key-file")]
    NeedsKey(String),
    /// A key was given, but the store is not encrypted. Somebody with write access may have replaced the encrypted
    /// store.
    #[error(
        "{0} is not encrypted, and a key file was given; leave the key out if that is expected. To encrypt backups, \
         use an empty store"
    )]
    NotEncrypted(String),
    /// The store doesn't support conditional writes: it ignores the condition or refuses it.
    #[error(
        "{0} ignores conditional writes (If-None-Match) or refuses them. They keep two clusters from damaging each other's \
         backups, so use another server or a directory"
    )]
    Unconditional(String),
    /// Another cluster writes to the store.
    #[error(
        "{store} belongs to cluster {owner}; use another store. If that cluster is gone for good, run \
         `quorate backup take-over --to {store}`"
    )]
    OtherOwner {
        /// The store.
        store: String,
        /// The cluster's id and origin.
        owner: String,
    },
    /// The store isn't a copy of the expected store.
    #[error("{0} holds the backups of another store; use an empty place")]
    OtherStore(String),
    /// The store belongs to a cluster, and only that cluster may delete objects in it.
    #[error("{0} belongs to a cluster, which alone may delete objects there; leave out --delete")]
    Owned(String),
    /// The copy has a later backup than its source.
    #[error(
        "{copy} has backup {backup}, which is newer than all of {original}; check that --to names the copy and not the \
         original, or leave out --delete"
    )]
    CopyIsNewer {
        /// The copy.
        copy: String,
        /// The newest backup in the copy.
        backup: String,
        /// The store that is copied.
        original: String,
    },
    /// No backup matches the request.
    #[error("{store} has no {wanted}; `quorate backup list` shows its backups")]
    NoBackup {
        /// The store.
        store: String,
        /// What was asked for.
        wanted: String,
    },
    /// An object would be larger than readers accept.
    #[error("{location} would have {bytes} bytes, which is more than an object may have")]
    TooLarge {
        /// The object.
        location: String,
        /// The size of the object.
        bytes: usize,
    },
    /// The process is ending.
    #[error("the work was interrupted")]
    Interrupted,
}

impl StoreError {
    /// Whether the store has refused a write for lack of space.
    pub fn is_full(&self) -> bool {
        matches!(self, StoreError::Request { detail, .. } if FULL.iter().any(|words| detail.contains(words)))
    }

    /// Whether an object is missing or damaged, so that trying again won't help.
    pub fn is_damage(&self) -> bool {
        matches!(self, StoreError::Missing(_) | StoreError::Damaged { .. })
    }

    /// Whether an object is damaged, or the store refuses to read it, as a failing disk does. Other objects may still
    /// be readable.
    pub fn is_unreadable(&self) -> bool {
        self.is_damage() || matches!(self, StoreError::Request { action: "read", .. })
    }

    /// Whether the key of a store can't be obtained from its headers.
    pub fn is_locked(&self) -> bool {
        matches!(
            self,
            StoreError::KeyLost(_) | StoreError::WrongKey { .. } | StoreError::Damaged { .. }
        )
    }
}

impl From<tokio::task::JoinError> for StoreError {
    fn from(_: tokio::task::JoinError) -> StoreError {
        StoreError::Interrupted
    }
}
