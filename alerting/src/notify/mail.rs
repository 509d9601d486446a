//! An email, in the form in which the email receiver passes it to the transport.

use std::collections::BTreeMap;

use quorate_http_config::TlsConfig;

/// A mail and how it is sent. The type has no `Debug`, because it holds secrets.
#[derive(Clone, PartialEq, Eq)]
pub struct Mail {
    /// The name or IP address of the mail server.
    pub host: String,
    /// The server's port.
    pub port: u16,
    /// The name for EHLO.
    pub hello: String,
    /// When the connection is encrypted.
    pub encryption: MailEncryption,
    /// The trusted authorities and the client certificate.
    pub tls_config: TlsConfig,
    /// The credentials, which are used if the server offers a login.
    pub login: Option<MailLogin>,
    /// The sender's address for the envelope.
    pub from: String,
    /// The recipients' addresses for the envelope. Addresses in the headers are not added to them.
    pub to: Vec<String>,
    /// All headers except the MIME headers, not yet encoded.
    pub headers: BTreeMap<String, String>,
    /// The plain text; empty if there is none.
    pub text: String,
    /// The HTML version of the text; empty if there is none.
    pub html: String,
}

/// When the connection to a mail server is encrypted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MailEncryption {
    /// The connection is encrypted from its first byte.
    Implicit,
    /// The connection is encrypted after STARTTLS, which the server has to offer.
    StartTls,
    /// The connection is encrypted only if a password needs it.
    Optional,
}

/// The credentials for a mail server. Those that aren't configured are empty.
#[derive(Clone, PartialEq, Eq)]
pub struct MailLogin {
    /// The authorization identity of PLAIN.
    pub identity: String,
    /// The user name.
    pub username: String,
    /// The password for PLAIN and LOGIN.
    pub password: String,
    /// The secret for CRAM-MD5.
    pub secret: String,
}
