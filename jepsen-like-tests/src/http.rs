//! An HTTP client for a node or for Prometheus. It returns responses with any status, and doesn't treat 4xx or 5xx as
//! errors.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::Value;

use crate::certificates::Login;

/// The maximum size of a response, in bytes.
const MAX_RESPONSE_BYTES: u64 = 1 << 30;

/// A response.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Response {
    /// HTTP status.
    pub status: u16,
    /// Header names (in lower case) and values.
    pub headers: Vec<(String, String)>,
    /// The body, as it was received.
    pub body: Vec<u8>,
}

impl Response {
    /// The body as text.
    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    /// A header's value.
    pub fn header(&self, name: &str) -> Option<&str> {
        self.headers
            .iter()
            .find(|(known, _)| known == name)
            .map(|(_, value)| value.as_str())
    }
}

/// A client that keeps connections. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Http {
    agent: ureq::Agent,
    base: String,
}

impl Http {
    /// A client of the server at `address` (`host:port`); each request may take `timeout`.
    pub fn new(address: &str, timeout: Duration) -> Http {
        Http::with_login(address, timeout, None)
    }

    /// Like `new`, but uses TLS if there is a login.
    pub fn with_login(address: &str, timeout: Duration, login: Option<&Login>) -> Http {
        let config = ureq::Agent::config_builder()
            .timeout_global(Some(timeout))
            .http_status_as_error(false);
        let (scheme, config) = match login {
            Some(login) => ("https", config.tls_config(login.http.clone())),
            None => ("http", config),
        };
        Http {
            agent: config.build().into(),
            base: format!("{scheme}://{address}"),
        }
    }

    /// Gets a path.
    pub fn get(&self, path: &str) -> Result<Response> {
        self.get_with(path, &[])
    }

    /// Gets a path, and sends these headers.
    pub fn get_with(&self, path: &str, headers: &[(&str, &str)]) -> Result<Response> {
        let mut request = self.agent.get(format!("{}{path}", self.base));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let response = request.call();
        read_response(response.with_context(|| format!("GET {}{path}", self.base))?)
    }

    /// Posts a body.
    pub fn post(&self, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Result<Response> {
        let mut request = self.agent.post(format!("{}{path}", self.base));
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        read_response(
            request
                .send(body)
                .with_context(|| format!("POST {}{path}", self.base))?,
        )
    }

    /// Sends a request of any method.
    pub fn send(&self, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Result<Response> {
        let url = format!("{}{path}", self.base);
        let mut request = ureq::http::Request::builder().method(method).uri(&url);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        // Send no body instead of an empty one, because GET and HEAD requests must not have a body.
        let response = if body.is_empty() {
            self.agent.run(request.body(())?)
        } else {
            self.agent.run(request.body(body)?)
        };
        read_response(response.with_context(|| format!("{method} {url}"))?)
    }

    /// Calls Prometheus's API with form parameters and returns `data`.
    pub fn api(&self, path: &str, parameters: &[(&str, &str)]) -> Result<Value> {
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs(parameters)
            .finish();
        let response = self.post(
            path,
            &[("content-type", "application/x-www-form-urlencoded")],
            form.as_bytes(),
        )?;
        ensure!(
            response.status == 200,
            "{path} {parameters:?}: {} {}",
            response.status,
            response.text()
        );
        let mut json: Value = serde_json::from_slice(&response.body)?;
        Ok(json["data"].take())
    }

    /// The value of a metric at `/metrics`: the sum over all series whose line begins with `prefix`.
    pub fn figure(&self, prefix: &str) -> Result<f64> {
        let text = self.get("/metrics")?.text();
        let lines = text.lines().filter(|line| {
            // Match only a whole metric name, and not the beginning of a longer name.
            line.strip_prefix(prefix)
                .is_some_and(|rest| prefix.ends_with('}') || rest.starts_with(['{', ' ']))
        });
        let values = lines.filter_map(|line| line.rsplit_once(' ')?.1.parse::<f64>().ok());
        Ok(values.sum())
    }
}

fn read_response(mut response: ureq::http::Response<ureq::Body>) -> Result<Response> {
    let headers = response.headers().iter();
    let headers = headers.map(|(name, value)| {
        (
            name.as_str().to_owned(),
            String::from_utf8_lossy(value.as_bytes()).into_owned(),
        )
    });
    let status = response.status().as_u16();
    let headers = headers.collect();
    let body = response
        .body_mut()
        .with_config()
        .limit(MAX_RESPONSE_BYTES)
        .read_to_vec()?;
    Ok(Response {
        status,
        headers,
        body,
    })
}

/// Posts a body in pieces over a new connection, with a pause before each piece. Returns the response even if it
/// arrives before the whole body is sent, because a server needn't read all of a request that it refuses.
pub fn post_in_pieces(
    address: &str,
    path: &str,
    headers: &[(&str, &str)],
    declared_bytes: usize,
    pieces: impl IntoIterator<Item = Vec<u8>>,
    pause: Duration,
    timeout: Duration,
) -> Result<Response> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(timeout))?;
    stream.set_write_timeout(Some(timeout))?;
    let mut head = format!(
        "POST {path} HTTP/1.1\r\nhost: {address}\r\ncontent-length: {declared_bytes}\r\nconnection: close\r\n"
    );
    for (name, value) in headers {
        head.push_str(&format!("{name}: {value}\r\n"));
    }
    head.push_str("\r\n");
    stream.write_all(head.as_bytes())?;
    for piece in pieces {
        std::thread::sleep(pause);
        if stream.write_all(&piece).is_err() {
            // The server has stopped reading. Stop sending, and read the response that it may already have sent.
            break;
        }
    }
    let mut received = Vec::new();
    let mut buffer = [0; 16_384];
    loop {
        match stream.read(&mut buffer) {
            Ok(0) => break,
            Ok(count) => received.extend_from_slice(buffer.get(..count).unwrap_or_default()),
            Err(error) if received.is_empty() => return Err(error).context("no answer"),
            Err(_) => break,
        }
    }
    parse(&received)
}

fn parse(received: &[u8]) -> Result<Response> {
    let end = received
        .windows(4)
        .position(|bytes| bytes == b"\r\n\r\n")
        .context("an answer without a head")?;
    let (head, body) = received.split_at(end);
    let head = String::from_utf8_lossy(head);
    let mut lines = head.lines();
    let status = lines
        .next()
        .and_then(|line| line.split(' ').nth(1)?.parse().ok())
        .context("no status")?;
    let headers = lines.filter_map(|line| line.split_once(':'));
    let headers = headers
        .map(|(name, value)| (name.to_ascii_lowercase(), value.trim().to_owned()))
        .collect();
    Ok(Response {
        status,
        headers,
        body: body.get(4..).unwrap_or_default().to_vec(),
    })
}
