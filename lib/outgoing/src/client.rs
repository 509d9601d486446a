//! Sends requests as the configuration says.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::header::{
    AUTHORIZATION, CONTENT_ENCODING, CONTENT_LENGTH, CONTENT_TYPE, COOKIE, LOCATION, USER_AGENT,
};
use http::{HeaderMap, HeaderValue, Method, StatusCode};
use http_body_util::Full;
use hyper::body::Incoming;
use percent_encoding::{AsciiSet, CONTROLS, percent_encode};

use crate::credentials::{Credentials, basic, secret_value};
use crate::oauth2::TokenSource;
use crate::target::Target;
use crate::transport::{Deadline, Transport, blocking, read, read_next, read_start};
use crate::{Error, HttpConfig};

/// The maximum number of redirects. Go's clients and browsers have similar limits.
const MAX_REDIRECTS: usize = 10;

/// A request to any server.
#[derive(Debug, Clone)]
pub struct Request {
    /// The HTTP method.
    pub method: Method,
    /// The URL, which begins with `http://` or `https://`. It may hold a user and a password.
    pub url: String,
    /// The headers of the request. The headers from the configuration are added to them.
    pub headers: HeaderMap,
    /// The body of the request.
    pub body: Bytes,
    /// The timeout for receiving the whole response, including redirects and fetching tokens.
    pub timeout: Duration,
    /// The maximum size of the response's body. A longer body is an error.
    pub max_response_bytes: usize,
}

/// A server's response, with any status.
#[derive(Debug, Clone)]
pub struct Response {
    /// The status.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    /// The whole body.
    pub body: Bytes,
}

/// A response whose body is read as it arrives.
pub struct StreamedResponse {
    /// The status.
    pub status: StatusCode,
    /// The headers.
    pub headers: HeaderMap,
    from: Target,
    body: Incoming,
    deadline: Deadline,
}

impl StreamedResponse {
    /// The next bytes of the body, or `None` at its end.
    ///
    /// # Errors
    /// If the body breaks off, or the request's timeout passes.
    pub async fn chunk(&mut self) -> Result<Option<Bytes>, Error> {
        read_next(&self.from, &mut self.body, self.deadline).await
    }
}

/// Sends requests. Clones share connections and tokens.
///
/// Files that the configuration names are read again when they have changed.
#[derive(Clone)]
pub struct Client {
    transport: Arc<Transport>,
    credentials: Arc<Credentials>,
    tokens: Option<Arc<TokenSource>>,
    follows_redirects: bool,
}

impl std::fmt::Debug for Client {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Client")
    }
}

impl Client {
    /// Creates a client for this configuration. Relative paths in it are resolved against `folder`.
    ///
    /// # Errors
    /// If keys contradict each other, or certificates can't be read.
    pub fn new(config: &HttpConfig, folder: &Path) -> Result<Client, Error> {
        config.check()?;
        let speaks_http2 = config.enable_http2;
        let tokens = config
            .oauth2
            .as_ref()
            .map(|oauth2| TokenSource::new(oauth2, folder, speaks_http2));
        Ok(Client {
            credentials: Arc::new(Credentials::new(config, folder)?),
            tokens: tokens.transpose()?.map(Arc::new),
            transport: Arc::new(Transport::new(
                config.tls_config.as_ref(),
                config.proxy(),
                folder,
                speaks_http2,
            )?),
            follows_redirects: config.follow_redirects,
        })
    }

    /// Creates a client without credentials that sends every request to a Unix socket. Its URLs must begin with
    /// `http://`, and their host is arbitrary.
    ///
    /// # Errors
    /// If TLS can't be set up at all.
    pub fn over_socket(path: &Path) -> Result<Client, Error> {
        let config = HttpConfig::default();
        let folder = Path::new("");
        let transport = Transport::new(None, config.proxy(), folder, false)?;
        Ok(Client {
            transport: Arc::new(transport.over_socket(path.to_owned())),
            credentials: Arc::new(Credentials::new(&config, folder)?),
            tokens: None,
            follows_redirects: false,
        })
    }

    /// Sends a request and returns the response, whatever its status.
    ///
    /// # Errors
    /// If there is no response, or its body breaks off, is too long or takes too long.
    pub fn send(&self, request: Request) -> BoxFuture<'_, Result<Response, Error>> {
        Box::pin(async move {
            let deadline = Deadline::after(request.timeout);
            let max_bytes = request.max_response_bytes;
            let (from, answer) = self.follow(request, deadline).await?;
            let (head, body) = answer.into_parts();
            Ok(Response {
                status: head.status,
                headers: head.headers,
                body: read(&from, body, max_bytes, deadline).await?,
            })
        })
    }

    /// Sends a request, and returns as soon as the response's status has arrived. `max_response_bytes` has no effect,
    /// so the caller has to limit how much of the body it keeps.
    ///
    /// # Errors
    /// If no status arrives.
    pub fn stream(&self, request: Request) -> BoxFuture<'_, Result<StreamedResponse, Error>> {
        Box::pin(async move {
            let deadline = Deadline::after(request.timeout);
            let (from, answer) = self.follow(request, deadline).await?;
            Ok(StreamedResponse {
                status: answer.status(),
                headers: answer.headers().clone(),
                from,
                body: answer.into_body(),
                deadline,
            })
        })
    }

    /// Sends a request whose status matters more than its body. If the body is too long, breaks off or takes longer
    /// than `body_timeout`, the part that has arrived is returned. The second value says whether the body is complete.
    ///
    /// # Errors
    /// If no status arrives.
    pub fn send_for_status(
        &self,
        request: Request,
        body_timeout: Duration,
    ) -> BoxFuture<'_, Result<(Response, bool), Error>> {
        Box::pin(async move {
            let deadline = Deadline::after(request.timeout);
            let max_bytes = request.max_response_bytes;
            let (head, body) = self.follow(request, deadline).await?.1.into_parts();
            let (body, is_whole) = read_start(body, max_bytes, deadline.within(body_timeout)).await;
            let status = head.status;
            let headers = head.headers;
            Ok((
                Response {
                    status,
                    headers,
                    body,
                },
                is_whole,
            ))
        })
    }

    /// Sends a request and follows its redirects. Returns the head of the final response, and the server that sent it.
    async fn follow(
        &self,
        mut request: Request,
        deadline: Deadline,
    ) -> Result<(Target, http::Response<Incoming>), Error> {
        let first = Target::parse(&request.url)?;
        let mut to = first.clone();
        let mut is_trusted = true;
        for _ in 0..=MAX_REDIRECTS {
            let answer = self.ask(&to, &request, is_trusted, deadline).await?;
            let Some(location) = self.leads_on(&answer) else {
                return Ok((to, answer));
            };
            let nowhere = |_| Error::Redirect {
                server: to.server(),
                why: "to something that is no URL".into(),
            };
            let next = to.join(&location).map_err(nowhere)?;
            // After one redirect to another host, or from TLS to plain text, credentials aren't sent for any later
            // redirect either, because an untrusted party may choose all later locations.
            is_trusted = is_trusted && first.trusts(&next);
            if !is_trusted {
                request.headers.remove(AUTHORIZATION);
                request.headers.remove(COOKIE);
            }
            redirect(&mut request, answer.status());
            to = next;
        }
        Err(Error::Redirect {
            server: first.server(),
            why: format!("more than {MAX_REDIRECTS} times"),
        })
    }

    /// Sends one request, or two if an OAuth 2.0 token has to be replaced. The configured credentials and headers are
    /// added only if `is_trusted`.
    async fn ask(
        &self,
        to: &Target,
        request: &Request,
        is_trusted: bool,
        deadline: Deadline,
    ) -> Result<http::Response<Incoming>, Error> {
        let mut headers = request.headers.clone();
        let agent = HeaderValue::from_static(concat!("quorate/", env!("CARGO_PKG_VERSION")));
        headers.entry(USER_AGENT).or_insert(agent);
        if is_trusted {
            let credentials = self.credentials.clone();
            let mut own = blocking(move || credentials.read()).await?;
            if let Some(login) = own.remove(AUTHORIZATION) {
                headers.entry(AUTHORIZATION).or_insert(login);
            }
            for (name, value) in &own {
                headers.append(name, value.clone());
            }
        }
        let tokens = self
            .tokens
            .as_ref()
            .filter(|_| is_trusted && !headers.contains_key(AUTHORIZATION));
        let Some(tokens) = tokens else {
            if let Some((user, password)) = &to.login {
                let login = secret_value(&basic(user, password), "authorization")?;
                headers.entry(AUTHORIZATION).or_insert(login);
            }
            return self.exchange(to, request, headers, deadline).await;
        };
        let mut may_repeat = true;
        loop {
            let token = tokens.header(deadline).await?;
            headers.insert(AUTHORIZATION, token.clone());
            let answer = self.exchange(to, request, headers.clone(), deadline).await?;
            let was_taken = answer.status() != StatusCode::UNAUTHORIZED;
            if !tokens.judge(&token, was_taken).await || !may_repeat {
                return Ok(answer);
            }
            may_repeat = false;
        }
    }

    async fn exchange(
        &self,
        to: &Target,
        request: &Request,
        headers: HeaderMap,
        deadline: Deadline,
    ) -> Result<http::Response<Incoming>, Error> {
        let mut sent = http::Request::new(Full::new(request.body.clone()));
        *sent.method_mut() = request.method.clone();
        *sent.uri_mut() = to.uri.clone();
        *sent.headers_mut() = headers;
        self.transport.exchange(to, sent, deadline).await
    }

    /// The location that a response redirects to, if it is to be followed.
    fn leads_on(&self, answer: &http::Response<Incoming>) -> Option<String> {
        let leads = matches!(answer.status().as_u16(), 301 | 302 | 303 | 307 | 308);
        let location = answer
            .headers()
            .get(LOCATION)
            .filter(|_| leads && self.follows_redirects)?;
        // Servers send locations with spaces and other characters that are invalid in a URL, so such characters are
        // percent-encoded.
        const ESCAPED: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'<').add(b'>').add(b'`');
        Some(percent_encode(location.as_bytes(), ESCAPED).to_string())
    }
}

/// Adapts a request to a redirect. After 301, 302 and 303, a request with any method other than GET or HEAD becomes a
/// GET without a body, as a POST does in every browser.
fn redirect(request: &mut Request, status: StatusCode) {
    let keeps_all = matches!(status.as_u16(), 307 | 308);
    if keeps_all || request.method == Method::GET || request.method == Method::HEAD {
        return;
    }
    request.method = Method::GET;
    request.body = Bytes::new();
    for name in [CONTENT_TYPE, CONTENT_ENCODING, CONTENT_LENGTH] {
        request.headers.remove(name);
    }
}
