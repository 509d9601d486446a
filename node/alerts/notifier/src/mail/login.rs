//! Logs in at a mail server: PLAIN (RFC 4616), LOGIN and CRAM-MD5 (RFC 2195).

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use quorate_alerting::notify::MailLogin;
use tokio::io::{AsyncRead, AsyncWrite};

use super::MailError;
use super::session::{Session, SessionError};

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mechanism {
    Plain,
    Login,
    CramMd5,
}

impl Mechanism {
    /// Chooses the first of the server's mechanisms for which there are credentials. PLAIN and LOGIN send the password
    /// itself, so they are skipped unless `is_private` is true.
    pub(super) fn choose(offered: &str, login: &MailLogin, is_private: bool) -> Result<Mechanism, MailError> {
        let usable = offered.split_whitespace().filter_map(|name| match name {
            "PLAIN" if !login.password.is_empty() => Some(Mechanism::Plain),
            "LOGIN" if !login.password.is_empty() => Some(Mechanism::Login),
            "CRAM-MD5" if !login.secret.is_empty() => Some(Mechanism::CramMd5),
            _ => None,
        });
        let mut error = MailError::NoMechanism(offered.chars().take(200).collect());
        for mechanism in usable {
            if is_private || mechanism == Mechanism::CramMd5 {
                return Ok(mechanism);
            }
            error = MailError::PasswordInClear;
        }
        Err(error)
    }

    pub(super) async fn log_in<S: AsyncRead + AsyncWrite + Unpin>(
        self,
        session: &mut Session<S>,
        login: &MailLogin,
    ) -> Result<(), SessionError> {
        let MailLogin {
            identity,
            username,
            password,
            secret,
        } = login;
        let encode = |text: &str| BASE64_STANDARD.encode(text);
        let step = "the login";
        let last = match self {
            Mechanism::Plain => {
                let credentials = encode(&format!("{identity}\0{username}\0{password}"));
                format!("AUTH PLAIN {credentials}")
            }
            // Servers word the prompts for the user name and the password differently, but all send them in this order.
            // So the prompts' texts are ignored.
            Mechanism::Login => {
                session.command("AUTH LOGIN").await?.require(3, step)?;
                session.command(&encode(username)).await?.require(3, step)?;
                encode(password)
            }
            Mechanism::CramMd5 => {
                let reply = session.command("AUTH CRAM-MD5").await?.require(3, step)?;
                let challenge = BASE64_STANDARD.decode(reply.lines.concat());
                let digest = hmac_md5(secret.as_bytes(), &challenge.map_err(|_| SessionError::NotSmtp)?);
                encode(&format!("{username} {digest:x}"))
            }
        };
        let mut reply = session.command(&last).await?;
        // Some servers echo a command that they refuse, so the credentials that were sent are masked in the reply.
        let sent = last.rsplit(' ').next().unwrap_or(&last);
        for line in &mut reply.lines {
            *line = line.replace(sent, "<secret>");
        }
        reply.require(2, step).map(drop)
    }
}

/// Computes HMAC-MD5 as in RFC 2104. The crypto library has no HMAC with MD5.
fn hmac_md5(key: &[u8], message: &[u8]) -> md5::Digest {
    const BLOCK_BYTES: usize = 64;
    let mut key = if key.len() > BLOCK_BYTES {
        md5::compute(key).to_vec()
    } else {
        key.to_vec()
    };
    key.resize(BLOCK_BYTES, 0);
    let hash = |pad: u8, text: &[u8]| {
        let padded = key.iter().map(|byte| byte ^ pad);
        md5::compute(padded.chain(text.iter().copied()).collect::<Vec<u8>>())
    };
    hash(0x5c, &hash(0x36, message).0)
}
