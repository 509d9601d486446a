//! Sends mail by SMTP.

mod login;
mod mime;
mod session;

use std::io;
use std::path::Path;
use std::time::Duration;

use quorate_alerting::notify::{Mail, MailEncryption, Verdict};
use quorate_outgoing::{TlsConfig, encrypt};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use self::login::Mechanism;
use self::session::{Extensions, Session, SessionError};

/// How long to wait for the response to QUIT. It is short because the outcome of the mail is already known by then.
const QUIT_TIMEOUT: Duration = Duration::from_millis(500);

/// Why a mail wasn't delivered.
#[derive(Debug, thiserror::Error)]
enum MailError {
    #[error("can't connect: {0}")]
    Connect(io::Error),
    #[error("can't begin TLS: {0}")]
    Tls(io::Error),
    #[error("the server offers no STARTTLS; set `require_tls: false` to send without encryption")]
    NoStartTls,
    #[error(
        "the server offers no TLS, and PLAIN sends a password without it only to localhost; turn TLS on there, or remove auth_username"
    )]
    PasswordInClear,
    #[error(
        "the server offers the logins {0:?}; PLAIN and LOGIN need auth_password, and CRAM-MD5 needs auth_secret"
    )]
    NoMechanism(String),
    #[error(transparent)]
    Session(#[from] SessionError),
}

/// How far a delivery has come.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Progress {
    NotSent,
    /// The server may have the whole mail, and has not responded yet.
    Sent,
    Accepted,
}

struct Delivery<'a> {
    mail: &'a Mail,
    tls: TlsConfig,
    progress: Progress,
}

/// Sends one mail. Relative paths in its `tls_config` are resolved against `folder`.
///
/// As in Alertmanager, every failure is retried, because servers respond with 5xx to many temporary problems.
pub(crate) async fn send(mail: Mail, folder: &Path, timeout: Duration) -> Verdict {
    let (mail, mut tls) = (&mail, mail.tls_config.clone());
    for file in [&mut tls.ca_file, &mut tls.cert_file, &mut tls.key_file] {
        *file = file
            .take()
            .filter(|file| !file.as_os_str().is_empty())
            .map(|file| folder.join(file));
    }
    let mut delivery = Delivery {
        mail,
        tls,
        progress: Progress::NotSent,
    };
    let result = tokio::time::timeout(timeout, delivery.run()).await;
    let is_refused = matches!(result, Ok(Err(MailError::Session(SessionError::Refused { .. }))));
    let why = match result {
        Ok(Ok(())) => return Verdict::Delivered,
        Ok(Err(error)) => error.to_string(),
        Err(_) => format!("no answer within {timeout:?}"),
    };
    let why = format!("mail server {}:{}: {why}", mail.host, mail.port);
    match delivery.progress {
        Progress::Accepted => Verdict::Delivered,
        Progress::Sent if !is_refused => Verdict::Unknown(format!("{why}, after the whole mail was sent")),
        Progress::Sent | Progress::NotSent => Verdict::Later(why),
    }
}

impl Delivery<'_> {
    async fn run(&mut self) -> Result<(), MailError> {
        let mail = self.mail;
        let stream = TcpStream::connect((mail.host.as_str(), mail.port))
            .await
            .map_err(MailError::Connect)?;
        stream.set_nodelay(true).map_err(MailError::Connect)?;
        if mail.encryption == MailEncryption::Implicit {
            let stream = encrypt(stream, &mail.host, &self.tls)
                .await
                .map_err(MailError::Tls)?;
            let mut session = Session::new(stream);
            let extensions = session.open(&mail.hello).await?;
            return self.finish(session, &extensions, true).await;
        }
        let mut session = Session::new(stream);
        let extensions = session.open(&mail.hello).await?;
        if mail.encryption == MailEncryption::Optional {
            let is_local = matches!(mail.host.as_str(), "localhost" | "127.0.0.1" | "::1");
            let needs_tls = matches!(
                self.mechanism(&extensions, is_local),
                Err(MailError::PasswordInClear)
            );
            if !(needs_tls && extensions.has("STARTTLS")) {
                // Without TLS, Alertmanager refuses PLAIN but allows LOGIN. The same is done here, because mail relays
                // that offer only LOGIN depend on this behavior.
                let prefers_login = matches!(self.mechanism(&extensions, true), Ok(Some(Mechanism::Login)));
                let may_send_password = is_local || (needs_tls && prefers_login);
                return self.finish(session, &extensions, may_send_password).await;
            }
        }
        if !extensions.has("STARTTLS") {
            return Err(MailError::NoStartTls);
        }
        session.command("STARTTLS").await?.require(2, "STARTTLS")?;
        let stream = encrypt(session.into_stream(), &mail.host, &self.tls).await;
        let mut session = Session::new(stream.map_err(MailError::Tls)?);
        let extensions = session.hello(&mail.hello).await?;
        self.finish(session, &extensions, true).await
    }

    /// Chooses the login mechanism. Returns `None` unless credentials are configured and the server offers a login,
    /// because credentials in the global settings must not stop mail to a server that needs none.
    fn mechanism(&self, extensions: &Extensions, is_private: bool) -> Result<Option<Mechanism>, MailError> {
        let both = self.mail.login.as_ref().zip(extensions.get("AUTH"));
        both.map(|(login, offered)| Mechanism::choose(offered, login, is_private))
            .transpose()
    }

    async fn finish<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        mut session: Session<S>,
        extensions: &Extensions,
        is_private: bool,
    ) -> Result<(), MailError> {
        let result = self.transfer(&mut session, extensions, is_private).await;
        let _unanswered = tokio::time::timeout(QUIT_TIMEOUT, session.command("QUIT")).await;
        result
    }

    async fn transfer<S: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        session: &mut Session<S>,
        extensions: &Extensions,
        is_private: bool,
    ) -> Result<(), MailError> {
        let mail = self.mail;
        if let Some((mechanism, login)) = self.mechanism(extensions, is_private)?.zip(mail.login.as_ref()) {
            mechanism.log_in(session, login).await?;
        }
        let message = mime::write(mail);
        let is_ascii = message.is_ascii() && mail.from.is_ascii() && mail.to.iter().all(|to| to.is_ascii());
        let mut from = format!("MAIL FROM:<{}>", mail.from);
        for (extension, parameter) in [("8BITMIME", " BODY=8BITMIME"), ("SMTPUTF8", " SMTPUTF8")] {
            if !is_ascii && extensions.has(extension) {
                from.push_str(parameter);
            }
        }
        session.command(&from).await?.require(2, &from)?;
        for to in &mail.to {
            let to = format!("RCPT TO:<{to}>");
            session.command(&to).await?.require(2, &to)?;
        }
        session.command("DATA").await?.require(3, "DATA")?;
        session.write_message(&message).await?;
        self.progress = Progress::Sent;
        session.command(".").await?.require(2, "the mail")?;
        self.progress = Progress::Accepted;
        Ok(())
    }
}
