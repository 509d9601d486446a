//! The errors of EC2 discovery.

use std::path::PathBuf;

use http::StatusCode;

use crate::discovery::inventory::InventoryTooLarge;
use crate::http_client::HttpError;
use crate::keys::FileError;

const OTHER_WAYS: &str = "give `access_key` and `secret_key`, or `credentials_file`";

/// Why instances can't be listed. No message quotes a response, because responses may quote the request.
#[derive(Debug, thiserror::Error)]
pub(in crate::discovery) enum Ec2Error {
    #[error(
        "no region is known; set `region`, or AWS_REGION together with scrape.allow_aws_credentials on the nodes"
    )]
    NoRegion,
    #[error("expected a region such as eu-west-1, found {0:?}")]
    InvalidRegion(String),
    #[error("{action}: {source}")]
    Call { action: String, source: HttpError },
    /// `code` is AWS's error code.
    #[error("{action}: {}{}", HttpError::Status(*status), code.as_ref().map(|code| format!(" ({code})")).unwrap_or_default())]
    Refused {
        action: String,
        status: StatusCode,
        code: Option<String>,
    },
    #[error("byte {position} of the answer: expected the XML of a {root}")]
    Xml { position: u64, root: &'static str },
    #[error("the list of instances has more than {max_pages} pages")]
    TooManyPages { max_pages: usize },
    #[error(transparent)]
    TooLarge(#[from] InventoryTooLarge),
    #[error(
        "this node's own credentials may not be used; set scrape.allow_aws_credentials on every node, or {OTHER_WAYS}"
    )]
    NodeCredentialsForbidden,
    #[error(
        "the environment has no credentials ({0}); {OTHER_WAYS}, or `instance_metadata_url` for the role of the machine"
    )]
    Environment(Box<Ec2Error>),
    #[error("HOME isn't set")]
    NoHome,
    #[error("{}: {source}", path.display())]
    File { path: PathBuf, source: FileError },
    #[error("{} has no aws_access_key_id and aws_secret_access_key for the profile {profile:?}", path.display())]
    NoProfile { path: PathBuf, profile: String },
    #[error("the answer of STS has no credentials")]
    NoStsCredentials,
    /// A failure of the instance metadata service, which wraps one of the three errors below.
    #[error("instance_metadata_url: {0}")]
    InstanceMetadata(Box<Ec2Error>),
    #[error(transparent)]
    MetadataRequest(#[from] HttpError),
    #[error("the machine has no role: {0}")]
    NoRole(HttpError),
    #[error("the answer has no credentials")]
    NoMachineCredentials,
}
