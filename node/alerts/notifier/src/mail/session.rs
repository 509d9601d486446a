//! Commands and replies of SMTP (RFC 5321), over a connection that may or may not be encrypted.

use std::io;

use tokio::io::{
    AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufReader,
};

/// The maximum size of a reply. This is ample: the standard allows 512 bytes for each line, and the longest replies
/// list about twenty extensions.
const MAX_REPLY_BYTES: u64 = 64 << 10;
/// An error shows at most this much of a reply.
const MAX_SHOWN_CHARS: usize = 300;

/// Why a step of a session failed.
#[derive(Debug, thiserror::Error)]
pub(super) enum SessionError {
    #[error("{step} was answered with {code} {text}")]
    Refused { step: String, code: u16, text: String },
    #[error("the server closed the connection")]
    Closed,
    #[error("the server's reply is not SMTP; check the port, and force_implicit_tls")]
    NotSmtp,
    #[error("the server's reply is longer than {MAX_REPLY_BYTES} bytes")]
    TooLong,
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// A server's reply to one command.
pub(super) struct Reply {
    pub(super) code: u16,
    pub(super) lines: Vec<String>,
}

impl Reply {
    /// Fails unless the code begins with the digit `class`.
    pub(super) fn require(self, class: u16, step: &str) -> Result<Reply, SessionError> {
        if self.code / 100 == class {
            return Ok(self);
        }
        let text = self.lines.join(" ");
        Err(SessionError::Refused {
            step: step.to_owned(),
            code: self.code,
            text: text
                .chars()
                .filter(|c| !c.is_control())
                .take(MAX_SHOWN_CHARS)
                .collect(),
        })
    }
}

/// The SMTP extensions that a server has advertised, in upper case.
#[derive(Default)]
pub(super) struct Extensions(Vec<String>);

impl Extensions {
    /// The parameters of an extension, if it is offered.
    pub(super) fn get(&self, keyword: &str) -> Option<&str> {
        self.0.iter().find_map(|line| {
            let (name, parameters) = line.split_once(' ').unwrap_or((line, ""));
            (name == keyword).then_some(parameters)
        })
    }

    pub(super) fn has(&self, keyword: &str) -> bool {
        self.get(keyword).is_some()
    }
}

/// A connection to a mail server.
pub(super) struct Session<S>(BufReader<S>);

impl<S: AsyncRead + AsyncWrite + Unpin> Session<S> {
    pub(super) fn new(stream: S) -> Session<S> {
        Session(BufReader::new(stream))
    }

    /// Returns the underlying connection. Bytes that are still buffered are dropped, so that nothing that the server
    /// sent before STARTTLS is taken for encrypted data.
    pub(super) fn into_stream(self) -> S {
        self.0.into_inner()
    }

    /// Waits for the server's greeting, and sends EHLO or HELO.
    pub(super) async fn open(&mut self, name: &str) -> Result<Extensions, SessionError> {
        self.reply().await?.require(2, "the connection")?;
        self.hello(name).await
    }

    /// Sends EHLO, and falls back to HELO if the server doesn't know EHLO.
    pub(super) async fn hello(&mut self, name: &str) -> Result<Extensions, SessionError> {
        let reply = self.command(&format!("EHLO {name}")).await?;
        if reply.code / 100 == 5 {
            self.command(&format!("HELO {name}")).await?.require(2, "HELO")?;
            return Ok(Extensions::default());
        }
        let lines = reply.require(2, "EHLO")?.lines;
        Ok(Extensions(
            lines
                .iter()
                .skip(1)
                .map(|line| line.to_ascii_uppercase())
                .collect(),
        ))
    }

    pub(super) async fn command(&mut self, line: &str) -> Result<Reply, SessionError> {
        self.write(format!("{line}\r\n").as_bytes()).await?;
        self.reply().await
    }

    /// Sends a message whose lines all end in CRLF, without the dot that completes it.
    pub(super) async fn write_message(&mut self, message: &[u8]) -> Result<(), SessionError> {
        let mut stuffed = Vec::with_capacity(message.len());
        for line in message.split_inclusive(|byte| *byte == b'\n') {
            if line.starts_with(b".") {
                stuffed.push(b'.');
            }
            stuffed.extend_from_slice(line);
        }
        self.write(&stuffed).await
    }

    async fn write(&mut self, bytes: &[u8]) -> Result<(), SessionError> {
        self.0.write_all(bytes).await?;
        Ok(self.0.flush().await?)
    }

    async fn reply(&mut self) -> Result<Reply, SessionError> {
        let mut bounded = (&mut self.0).take(MAX_REPLY_BYTES);
        let mut lines = Vec::new();
        loop {
            let mut line = Vec::new();
            bounded.read_until(b'\n', &mut line).await?;
            if !line.ends_with(b"\n") {
                return Err(if bounded.limit() == 0 {
                    SessionError::TooLong
                } else {
                    SessionError::Closed
                });
            }
            let line = String::from_utf8_lossy(&line);
            let (code, rest) = line.trim_end().split_at_checked(3).ok_or(SessionError::NotSmtp)?;
            let code = code.parse().map_err(|_| SessionError::NotSmtp)?;
            lines.push(rest.get(1..).unwrap_or_default().to_owned());
            if !rest.starts_with('-') {
                return Ok(Reply { code, lines });
            }
        }
    }
}
