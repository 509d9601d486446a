//! The errors of requests that got no response.

use std::path::PathBuf;
use std::time::Duration;

use rustls::{AlertDescription, CertificateError, InvalidMessage, PeerIncompatible};

use crate::trust::Unverifiable;

/// The maximum number of headers in an HTTP/1 response.
pub(crate) const MAX_HEADERS: usize = 1_000;
/// The maximum total size of the headers of a response.
pub(crate) const MAX_HEAD_BYTES: u32 = 400 << 10;

/// Why a request got no response. The message names the server, but never the path or the credentials.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The configuration or the request is wrong. Sending it again changes nothing.
    #[error("{0}")]
    Config(String),
    /// A file that the configuration names can't be read now.
    #[error("can't read {}: {error}", path.display())]
    File {
        /// The file.
        path: PathBuf,
        /// The error of the operating system.
        error: std::io::Error,
    },
    /// No connection could be opened.
    #[error("can't connect to {server}: {why}")]
    Connect {
        /// `scheme://host:port`.
        server: String,
        /// What went wrong, and what to do.
        why: String,
    },
    /// The request may have arrived, but the connection broke before the response, or the response is malformed.
    #[error("{}: {why}", what_broke(.server, *.is_malformed))]
    Broken {
        /// `scheme://host:port`.
        server: String,
        /// What went wrong.
        why: String,
        /// Whether the response was malformed, as opposed to a broken connection.
        is_malformed: bool,
    },
    /// The response took too long.
    #[error("{server} gave no answer within {timeout:?}")]
    Timeout {
        /// `scheme://host:port`.
        server: String,
        /// The timeout that expired.
        timeout: Duration,
    },
    /// The response is longer than the request allows.
    #[error("the answer of {server} is longer than {max_bytes} bytes")]
    TooLong {
        /// `scheme://host:port`.
        server: String,
        /// The size limit that the response exceeded.
        max_bytes: usize,
    },
    /// There were too many redirects, or one had an invalid location.
    #[error("{server} redirects {why}")]
    Redirect {
        /// `scheme://host:port`.
        server: String,
        /// The rest of the message, which says what is wrong with the redirect.
        why: String,
    },
    /// The token endpoint gave no token.
    #[error("oauth2: no token from {server}: {why}")]
    Token {
        /// `scheme://host:port`.
        server: String,
        /// What the endpoint said.
        why: String,
        /// Whether the error is transient, so that a retry may succeed.
        is_passing: bool,
    },
}

fn what_broke(server: &str, is_malformed: bool) -> String {
    if is_malformed {
        return format!("the answer of {server} can't be read");
    }
    format!("the connection to {server} broke")
}

impl From<quorate_http_config::ConfigError> for Error {
    fn from(error: quorate_http_config::ConfigError) -> Error {
        Error::Config(error.to_string())
    }
}

impl Error {
    /// Returns the error for a failure on an established connection.
    pub(crate) fn broken(error: &(dyn std::error::Error + 'static), server: String, host: &str) -> Error {
        let flaw = std::iter::successors(Some(error), |error| error.source()).find_map(flaw_of_answer);
        Error::Broken {
            server,
            is_malformed: flaw.is_some(),
            why: flaw.unwrap_or_else(|| explain(error, host).to_string()),
        }
    }

    /// Whether the same request may succeed later.
    pub fn is_passing(&self) -> bool {
        match self {
            Error::Config(_) | Error::TooLong { .. } | Error::Redirect { .. } => false,
            Error::Token { is_passing, .. } => *is_passing,
            Error::File { .. } | Error::Connect { .. } | Error::Broken { .. } | Error::Timeout { .. } => true,
        }
    }
}

/// Why a connection failed, and what to do about it.
#[derive(Debug, Clone)]
pub struct Explanation {
    cause: String,
    advice: Option<&'static str>,
}

impl Explanation {
    fn new(cause: String, advice: Option<&'static str>) -> Explanation {
        Explanation { cause, advice }
    }

    /// Returns the text of `error` without advice. This is for the command line, because the advice names configuration
    /// keys that commands don't have.
    pub fn cause_of(error: &std::io::Error) -> String {
        wrapped::<Explanation>(error).map_or_else(|| error.to_string(), |known| known.cause.clone())
    }
}

impl std::fmt::Display for Explanation {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str(&self.cause)?;
        self.advice.map_or(Ok(()), |advice| write!(out, "; {advice}"))
    }
}

impl std::error::Error for Explanation {}

/// Explains an error. It follows the chain of sources, and uses the first TLS error or existing explanation in it. If
/// there is neither, it uses the innermost error.
pub(crate) fn explain(mut error: &(dyn std::error::Error + 'static), host: &str) -> Explanation {
    loop {
        if let Some(tls) = as_tls(error) {
            return explain_tls(tls, host);
        }
        if let Some(known) = wrapped::<Explanation>(error) {
            return known.clone();
        }
        match error.source() {
            Some(source) => error = source,
            None => return Explanation::new(error.to_string(), None),
        }
    }
}

/// Describes how an HTTP/1 response is malformed, or returns `None` if the error has another cause. Hyper gives most
/// causes only as text.
fn flaw_of_answer(error: &(dyn std::error::Error + 'static)) -> Option<String> {
    let words = error.to_string().to_lowercase();
    let what = match error
        .downcast_ref::<hyper::Error>()
        .filter(|error| error.is_parse())
    {
        Some(error) if error.is_parse_too_large() => {
            let kib = MAX_HEAD_BYTES >> 10;
            return Some(format!(
                "it has more than {MAX_HEADERS} headers, or more than {kib} KiB of them"
            ));
        }
        Some(error) if error.is_parse_status() => {
            "its status line needs exactly one blank behind the version, then three digits"
        }
        Some(_) if words.contains("http version") => "it begins with neither HTTP/1.0 nor HTTP/1.1",
        Some(_) if words.contains("unexpected transfer-encoding") => {
            "it has Transfer-Encoding, which HTTP/1.0 doesn't allow"
        }
        Some(_) => &words,
        None if words.starts_with("invalid chunk") => {
            "its chunks are malformed: each size has to be hexadecimal, and each size and chunk has to end with CR LF, not a bare LF"
        }
        None => return None,
    };
    Some(format!(
        "{what}; correct the server, or put a proxy in front of it"
    ))
}

/// If an I/O error wraps a TLS error, replaces the TLS error with a readable explanation. This has to happen here,
/// because the layers above keep only the error's text.
pub(crate) fn explain_io(error: std::io::Error, host: &str) -> std::io::Error {
    match as_tls(&error) {
        Some(tls) => std::io::Error::new(error.kind(), explain_tls(tls, host)),
        None => error,
    }
}

/// Returns the TLS error that `error` is or wraps.
pub(crate) fn as_tls<'a>(error: &'a (dyn std::error::Error + 'static)) -> Option<&'a rustls::Error> {
    error.downcast_ref().or_else(|| wrapped(error))
}

/// Returns the error of type `E` that an I/O error wraps. `Error::source` doesn't return that error.
fn wrapped<'a, E: std::error::Error + 'static>(
    error: &'a (dyn std::error::Error + 'static),
) -> Option<&'a E> {
    error.downcast_ref::<std::io::Error>()?.get_ref()?.downcast_ref()
}

fn explain_tls(error: &rustls::Error, host: &str) -> Explanation {
    use rustls::Error::{AlertReceived, InvalidCertificate};
    let (cause, advice) = match error {
        InvalidCertificate(error) => return explain_certificate(error, host),
        AlertReceived(
            alert @ (AlertDescription::CertificateRequired
            | AlertDescription::BadCertificate
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateRevoked
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnknownCA),
        ) => (
            format!("{host} refused our certificate ({alert:?})"),
            Some("give one that it trusts in tls_config.cert_file and key_file"),
        ),
        AlertReceived(AlertDescription::ProtocolVersion)
        | rustls::Error::PeerIncompatible(
            PeerIncompatible::ServerDoesNotSupportTls12Or13
            | PeerIncompatible::ServerTlsVersionIsDisabledByOurConfig,
        ) => (
            format!("{host} speaks no version of TLS that tls_config allows"),
            Some("TLS 1.0 and 1.1 are not supported"),
        ),
        rustls::Error::InvalidMessage(InvalidMessage::InvalidContentType) => (
            format!("{host} answers without TLS on this port"),
            Some("use another port, or no TLS"),
        ),
        other => (other.to_string(), None),
    };
    Explanation::new(cause, advice)
}

fn explain_certificate(error: &CertificateError, host: &str) -> Explanation {
    const REPLACE: Option<&str> = Some("replace it, or set tls_config.insecure_skip_verify");
    let flaw = |what: &str, advice| Explanation::new(format!("the certificate of {host} {what}"), advice);
    match error {
        // A bad signature also means an untrusted authority. Such a signature occurs if an authority was replaced by
        // another one with the same name.
        CertificateError::UnknownIssuer | CertificateError::BadSignature => Explanation::new(
            format!("no trusted authority has signed the certificate of {host}"),
            Some("name the right one in tls_config.ca_file"),
        ),
        CertificateError::NotValidForNameContext { presented, .. } if presented.is_empty() => flaw(
            "names no host in subjectAltName, and its common name doesn't count",
            REPLACE,
        ),
        CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. } => {
            Explanation::new(
                format!("the certificate isn't for {host}"),
                Some("use the name that it is for, or give that as tls_config.server_name"),
            )
        }
        CertificateError::Expired | CertificateError::ExpiredContext { .. } => flaw("has expired", None),
        CertificateError::NotValidYet | CertificateError::NotValidYetContext { .. } => {
            flaw("isn't valid yet", Some("compare the clocks"))
        }
        CertificateError::InvalidPurpose | CertificateError::InvalidPurposeContext { .. } => flaw(
            "isn't meant for servers: its extendedKeyUsage lacks serverAuth",
            REPLACE,
        ),
        CertificateError::UnsupportedSignatureAlgorithmContext { .. }
        | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => flaw(
            "is signed by an algorithm that is not supported, such as SHA-1 or MD5",
            REPLACE,
        ),
        CertificateError::BadEncoding => flaw("is malformed", REPLACE),
        CertificateError::Other(why) => match (why.0.downcast_ref::<Unverifiable>(), why.0.downcast_ref()) {
            (Some(why), _) => flaw(&format!("can't be checked: {why}"), None),
            (_, Some(webpki::Error::CaUsedAsEndEntity)) => flaw(
                "is marked as an authority (CA:TRUE), which is not supported for a server, whoever has signed it",
                Some("to trust it, name this certificate itself in tls_config.ca_file"),
            ),
            (_, Some(webpki::Error::UnsupportedCertVersion)) => flaw(
                "or of its authority is of X.509 version 1, which can't say whom it is for",
                REPLACE,
            ),
            (_, Some(webpki::Error::UnsupportedCriticalExtension)) => flaw(
                "or of an intermediate has an unsupported extension, such as certificatePolicies, that is marked as critical",
                REPLACE,
            ),
            _ => flaw(&format!("is refused ({})", why.0), REPLACE),
        },
        other => flaw(&format!("is refused ({other})"), REPLACE),
    }
}
