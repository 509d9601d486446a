//! A connection to one broker, with one request at a time. After an error it must not be used again.

use std::collections::BTreeMap;
use std::io;
use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::{BufMut as _, Bytes};
use quorate_api::{BytesInFlight, Charge};
use quorate_config::{HostPort, KafkaConfig};
use quorate_outgoing::{TlsConfig, encrypt};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::wire::{Reader, check, put_text};

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum size of a response. A broker sends at least one whole batch, even if that exceeds the requested size,
/// and by default accepts no batch above 1 MiB.
const MAX_RESPONSE_BYTES: u32 = 64 << 20;
const HINT: &str =
    "if this stays, check kafka.tls and kafka.sasl_mechanism, and that it is Kafka 2.1 or newer";

/// The API key and the version of a request.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Api(pub i16, pub i16);

const API_VERSIONS: Api = Api(18, 0);

trait Stream: AsyncRead + AsyncWrite + Send + Sync + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Sync + Unpin> Stream for S {}

pub(crate) struct Connection {
    stream: Box<dyn Stream>,
    requests: u32,
    budget: BytesInFlight,
    /// The versions that the broker supports, by the key of the request.
    versions: BTreeMap<i16, RangeInclusive<i16>>,
}

impl Connection {
    pub(super) async fn open(
        broker: &HostPort,
        config: &KafkaConfig,
        budget: BytesInFlight,
    ) -> io::Result<Connection> {
        let plain = timeout(CONNECT_TIMEOUT, TcpStream::connect((&*broker.host, broker.port))).await??;
        plain.set_nodelay(true)?;
        let tls = TlsConfig {
            ca_file: config.tls_ca_file.clone(),
            cert_file: config.tls_cert_file.clone(),
            key_file: config.tls_key_file.clone(),
            server_name: Some(config.tls_server_name.clone()),
            ..TlsConfig::default()
        };
        // The TLS errors name the keys of Prometheus's `tls_config`. Replace them with the keys of the section `kafka`.
        let with_our_keys = |error: io::Error| {
            let said = error
                .to_string()
                .replace(", or set tls_config.insecure_skip_verify", "");
            io::Error::other(said.replace("tls_config.", "kafka.tls_"))
        };
        let stream: Box<dyn Stream> = if config.tls {
            Box::new(
                timeout(CONNECT_TIMEOUT, encrypt(plain, &broker.host, &tls))
                    .await?
                    .map_err(with_our_keys)?,
            )
        } else {
            Box::new(plain)
        };
        Ok(Connection {
            stream,
            requests: 0,
            budget,
            versions: BTreeMap::new(),
        })
    }

    /// Asks the broker which requests it [supports](Self::supports).
    pub(super) async fn learn_versions(&mut self) -> io::Result<()> {
        let (response, _charge) = self.call(API_VERSIONS, &[]).await?;
        let mut response = Reader(&response);
        check(response.i16()?)?;
        self.versions = BTreeMap::from_iter(response.list(|it| Ok((it.i16()?, it.i16()?..=it.i16()?)))?);
        Ok(())
    }

    pub(super) fn supports(&self, Api(key, version): Api) -> bool {
        self.versions
            .get(&key)
            .is_some_and(|versions| versions.contains(&version))
    }

    /// Sends a request, and returns the body of the response and the charge for its memory. Fails with
    /// [`io::ErrorKind::ConnectionAborted`] if the broker hangs up.
    pub(super) async fn call(&mut self, Api(key, version): Api, body: &[u8]) -> io::Result<(Bytes, Charge)> {
        self.requests = self.requests.wrapping_add(1);
        let mut head = Vec::new();
        head.put_i16(key);
        head.put_i16(version);
        head.put_u32(self.requests);
        put_text(&mut head, "quorate");
        let length = ((head.len() + body.len()) as u32).to_be_bytes();
        let response = timeout(
            REQUEST_TIMEOUT,
            self.exchange(&[&length[..], &head, body].concat()),
        )
        .await?;
        response.map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset | io::ErrorKind::BrokenPipe => {
                io::Error::new(
                    io::ErrorKind::ConnectionAborted,
                    format!("the broker hung up; {HINT}"),
                )
            }
            _ => error,
        })
    }

    async fn exchange(&mut self, request: &[u8]) -> io::Result<(Bytes, Charge)> {
        self.stream.write_all(request).await?;
        self.stream.flush().await?;
        let length = self.stream.read_u32().await?.saturating_sub(4);
        if self.stream.read_u32().await? != self.requests {
            return Err(io::Error::other(format!(
                "the answer isn't to our request; {HINT}"
            )));
        }
        if length > MAX_RESPONSE_BYTES {
            return Err(io::Error::other(format!(
                "an answer has {length} bytes, more than {MAX_RESPONSE_BYTES}"
            )));
        }
        let charge = self.budget.charge(length.into()).map_err(io::Error::other)?;
        let mut response = vec![0; length as usize];
        self.stream.read_exact(&mut response).await?;
        Ok((response.into(), charge))
    }
}
