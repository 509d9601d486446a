//! Why a backup fails.

use quorate_api::ApiError;
use quorate_backup_store::StoreError;
use quorate_proto::ErrorCode;

use crate::archive::Refusal;

/// The reason why a backup was not made.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BackupError {
    #[error(transparent)]
    Store(#[from] StoreError),
    #[error("{}", .0.message)]
    Cluster(#[from] ApiError),
    #[error(
        "{0} had backups of this cluster and has none now; check that it is mounted. If they are gone for good, run \
         `quorate backup accept-store`"
    )]
    Emptied(String),
    #[error("no replica of {group} was uploaded: {reasons}")]
    Group { group: String, reasons: String },
    #[error("{0}")]
    NoQuorum(String),
    #[error("{0}")]
    SecondCluster(String),
    #[error(transparent)]
    Archive(#[from] Refusal),
}

impl From<BackupError> for ApiError {
    fn from(error: BackupError) -> ApiError {
        match error {
            BackupError::Cluster(error) => error,
            // The code is `Disabled` because a client would retry on other codes, and each retry would take just as
            // long to fail.
            error => ApiError::new(ErrorCode::Disabled, error.to_string()),
        }
    }
}
