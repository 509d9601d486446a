//! What a mock server receives.

use axum::body::{Body, Bytes};
use axum::http::request::Parts;

/// A request that has arrived.
#[derive(Debug, Clone)]
pub struct Request {
    head: Parts,
    /// The whole body.
    pub body: Bytes,
}

impl Request {
    /// The method, such as `GET`.
    pub fn method(&self) -> &str {
        self.head.method.as_str()
    }

    /// The path, without the query and not decoded.
    pub fn path(&self) -> &str {
        self.head.uri.path()
    }

    /// The query, not decoded. It is empty if there is none.
    pub fn query(&self) -> &str {
        self.head.uri.query().unwrap_or_default()
    }

    /// The first value of a header. It is empty if there is none.
    pub fn header(&self, name: &str) -> &str {
        let value = self.head.headers.get(name);
        value.and_then(|value| value.to_str().ok()).unwrap_or_default()
    }

    /// The request line, and a line for each header with its name in lower case.
    pub fn head(&self) -> String {
        let mut text = format!("{} {} {:?}", self.head.method, self.head.uri, self.head.version);
        for (name, value) in &self.head.headers {
            text += &format!("\n{name}: {}", String::from_utf8_lossy(value.as_bytes()));
        }
        text
    }
}

/// A request whose body hasn't been read.
#[derive(Debug)]
pub struct Incoming {
    /// The request with an empty body.
    pub head: Request,
    body: Body,
}

impl Incoming {
    pub(crate) fn new(request: axum::extract::Request) -> Incoming {
        let (head, body) = request.into_parts();
        let head = Request {
            head,
            body: Bytes::new(),
        };
        Incoming { head, body }
    }

    /// Reads the body. Returns `None` if the client hangs up before its end.
    pub async fn read(self) -> Option<Request> {
        let body = axum::body::to_bytes(self.body, usize::MAX).await.ok()?;
        Some(Request { body, ..self.head })
    }

    /// Like `read`, but blocking, for the handler of [`listen`](crate::listen).
    pub fn blocking_read(self) -> Option<Request> {
        tokio::runtime::Handle::current().block_on(self.read())
    }
}
