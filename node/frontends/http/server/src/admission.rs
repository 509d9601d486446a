//! Admits requests by their credentials, and refuses the others in the format that their clients read.
//!
//! Enforces ACC-7.

use axum::extract::Request;
use axum::response::Response;
use http::header::{AUTHORIZATION, HOST, ORIGIN, WWW_AUTHENTICATE};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method};
use quorate_access::{Presented, WebLogin};
use quorate_api::{ApiError, Grant, Need, Role};
use quorate_proto::ErrorCode;

use super::app::{App, grant, tenant};
use super::origins::OfWriteOrigin;
use super::{body, response, rpc};

/// The header that the web UI sends with every request. Pages of other origins can't send it, because it isn't among
/// the headers that CORS allows them.
pub const PAGE_HEADER: &str = "quorate-page";

/// Admits a request if it has the role that its route needs.
pub(super) async fn admit(app: &App, mut need: Need, request: &mut Request) -> Result<Grant, ApiError> {
    // A CORS preflight needs no role, because browsers send it without credentials.
    let is_preflight = request.method() == Method::OPTIONS;
    if is_preflight {
        need = Need::Nothing;
    }
    // Unlike in Prometheus, health probes are exempt from the passwords and the rate limit of the web configuration
    // file, because they can neither log in nor wait. Calendar programs are exempt too, because they can't log in.
    let is_exempt = ["/-/", "/alertmanager/-/", "/calendars/"]
        .iter()
        .any(|probes| request.uri().path().starts_with(probes));
    // If sign-in is configured, routes that need no role are exempt too. People need the web UI's files and the sign-in
    // routes before they have a credential.
    let is_free = need == Need::Nothing && (is_preflight || is_exempt || app.access.sign_in().is_some());
    let mut has_web_users = false;
    if let Some(web) = app.web.as_ref().filter(|_| !is_free) {
        web.take()?;
        let presented = Presented::of(request.headers(), request.extensions());
        if let Some(login) = web.login(presented.basic(), presented.address()).await? {
            request.extensions_mut().insert(login);
            has_web_users = true;
            if need == Need::Nothing {
                need = Need::Login;
            }
        }
    }
    let access = &app.access;
    let headers = request.headers();
    let path = rpc::audited_path(request.uri(), request.extensions());
    let presented = Presented::of(headers, request.extensions()).asking(request.method().as_str(), &path);
    if need != Need::Nothing {
        access.learn(&presented).await?;
    }
    let grant = access.admit(need, &presented)?;
    let changes = matches!(need, Need::Tenant(role) | Need::Cluster(role) if role != Role::Read);
    // Compare the origin with the external URL too, because a proxy may send a different `Host` than the browser did.
    let origin = headers.get(ORIGIN);
    let is_own = origin.is_some_and(|origin| app.limits.proxy.is_own(origin.as_bytes()));
    if is_own || request.extensions().get::<OfWriteOrigin>().is_some() {
        return Ok(grant);
    }
    // Protect against cross-site request forgery. Any page can make a browser send a request. The browser adds
    // certificates and passwords automatically, and may reach nodes that the page's owner can't reach.
    let why = if changes && is_of_foreign_page(headers) {
        "a page of another site may not change anything here, except that those of http_write_origin may send OTLP \
         and Zipkin's spans"
    } else if changes && !has_web_users && may_be_rebound(headers) && access.trusts_this_machine() {
        "without a login, only a page at localhost, at an IP address or at alerting.external_url may change something; \
         open it there, or make a token"
    } else {
        return Ok(grant);
    };
    access.note_refusal(&presented, &grant.who, "foreign_page", why);
    Err(ApiError::new(ErrorCode::Forbidden, why))
}

/// Checks that the request which opened a WebSocket would still be admitted. Its credential may have expired or been
/// revoked since then.
pub async fn admit_again(app: &App, need: Need, head: &Parts) -> Result<(), ApiError> {
    let mut extensions = head.extensions.clone();
    extensions.remove::<WebLogin>();
    if let Some(web) = &app.web {
        let presented = Presented::of(&head.headers, &head.extensions);
        if let Some(login) = web.login(presented.basic(), presented.address()).await? {
            extensions.insert(login);
        }
    }
    let presented = Presented::of(&head.headers, &extensions).asking(head.method.as_str(), head.uri.path());
    app.access.learn(&presented).await?;
    if app.access.admit(need, &presented)?.tenant == tenant(&head.extensions)? {
        Ok(())
    } else {
        Err(ApiError::new(
            ErrorCode::Forbidden,
            "the credential is now for another tenant",
        ))
    }
}

/// Checks the origin of a WebSocket request, because browsers apply no CORS to WebSockets. A page of another site is
/// accepted only if it matches `http_cors_origin` and the node needs no login. Otherwise the page could use a password
/// or a certificate that the browser adds.
pub fn check_websocket_origin(app: &App, head: &Parts) -> Result<(), ApiError> {
    let Some(origin) = head.headers.get(ORIGIN) else {
        return Ok(());
    };
    let who = &grant(&head.extensions)?.who;
    let is_own = app.limits.proxy.is_own(origin.as_bytes()) || !is_of_foreign_page(&head.headers);
    if is_own || (app.limits.origins.contains(origin) && **who == *Grant::ANYBODY) {
        return Ok(());
    }
    let why =
        "a page of another site may open a WebSocket only if it matches http_cors_origin and needs no login";
    let presented =
        Presented::of(&head.headers, &head.extensions).asking(head.method.as_str(), head.uri.path());
    app.access.note_refusal(&presented, who, "foreign_page", why);
    Err(ApiError::new(ErrorCode::Forbidden, why))
}

/// Refuses a request from a web page unless the page's origin is explicitly allowed. This is stricter than the check
/// for other routes, which any page may read with the default `http_cors_origin`. Comparing the origin with `Host`
/// would prove nothing, because the two are equal under DNS rebinding.
pub fn check_listed_origin(app: &App, head: &Parts) -> Result<(), ApiError> {
    let Some(origin) = head.headers.get(ORIGIN) else {
        return Ok(());
    };
    if app.limits.proxy.is_own(origin.as_bytes()) || app.limits.origins.lists(origin) {
        return Ok(());
    }
    let why = "a web page may use this route only if it is at alerting.external_url, or if http_cors_origin names it; \
               with the default of that, only a page at localhost";
    let path = rpc::audited_path(&head.uri, &head.extensions);
    let presented = Presented::of(&head.headers, &head.extensions).asking(head.method.as_str(), &path);
    let who = &grant(&head.extensions)?.who;
    app.access.note_refusal(&presented, who, "foreign_page", why);
    Err(ApiError::new(ErrorCode::Forbidden, why))
}

/// Whether the page's origin has a host name that its owner may have pointed at this machine (DNS rebinding). The
/// browser treats such a page as if this node had served it.
fn may_be_rebound(headers: &HeaderMap) -> bool {
    let origin = headers.get(ORIGIN).and_then(|origin| origin.to_str().ok());
    let Some(authority) = origin.and_then(|origin| origin.strip_prefix("http://")) else {
        return false;
    };
    let host = authority.split(':').next().unwrap_or_default();
    let is_address = host.starts_with('[') || host.parse::<std::net::Ipv4Addr>().is_ok();
    !is_address && host.rsplit('.').next() != Some("localhost")
}

/// Whether a browser sent the request on behalf of a page that this node didn't serve.
fn is_of_foreign_page(headers: &HeaderMap) -> bool {
    if headers.contains_key(PAGE_HEADER) {
        return false;
    }
    if let Some(from) = headers.get("sec-fetch-site") {
        return from != "same-origin" && from != "none";
    }
    // Fall back to `Origin`. Over plain HTTP, browsers send `Sec-Fetch-Site` only to localhost.
    let Some(origin) = headers.get(ORIGIN) else {
        return false;
    };
    let host = headers.get(HOST).map_or(&b""[..], HeaderValue::as_bytes);
    let origin = origin.as_bytes();
    let authority = [&b"http://"[..], b"https://"]
        .iter()
        .find_map(|scheme| origin.strip_prefix(*scheme));
    authority != Some(host)
}

/// The response to a request that was not admitted.
pub(super) async fn refused(need: Need, error: &ApiError, request: Request) -> Response {
    let (head, body) = request.into_parts();
    body::refuse(&head.headers, body).await;
    let mut response = match need {
        Need::Tenant(Role::Write) => response::refused(error),
        _ => response::failure(error),
    };
    if error.code == ErrorCode::Unauthenticated {
        // Don't offer `Basic` to the web UI. The web UI asks for credentials itself, and a `Basic` challenge would make
        // the browser show its own login dialog first.
        let headers = response.headers_mut();
        if !head.headers.contains_key(PAGE_HEADER) {
            let basic = HeaderValue::from_static("Basic realm=\"quorate\", charset=\"UTF-8\"");
            headers.append(WWW_AUTHENTICATE, basic);
        }
        // This scheme gets its own header line, because Chromium can't parse a line with two schemes.
        headers.append(WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
    }
    response
}

/// Rewrites Elasticsearch's `Authorization: ApiKey` to `Basic`, because such a key is `ID:TOKEN` in base64, like a user
/// and a password. Some clients send the key without encoding it, so a key that doesn't have this form becomes a
/// `Bearer` token.
fn translate_api_key(request: &mut Request) -> Option<()> {
    let (scheme, key) = request
        .headers()
        .get(AUTHORIZATION)?
        .to_str()
        .ok()?
        .split_once(' ')?;
    let key = scheme.eq_ignore_ascii_case("apikey").then_some(key)?;
    let [basic, bearer] = ["Basic", "Bearer"].map(|scheme| HeaderValue::try_from(format!("{scheme} {key}")));
    request.headers_mut().insert(AUTHORIZATION, basic.ok()?);
    if Presented::of(request.headers(), request.extensions())
        .basic()
        .is_none()
    {
        request.headers_mut().insert(AUTHORIZATION, bearer.ok()?);
    }
    Some(())
}

/// Moves a token to where access control looks for it. Clients of InfluxDB, Datadog and Elasticsearch use their own
/// headers or parameters for it.
pub(crate) async fn find_token(mut request: Request) -> Request {
    translate_api_key(&mut request);
    let header = |name: &str| request.headers().get(name)?.to_str().ok();
    let in_url = || {
        form_urlencoded::parse(request.uri().query().unwrap_or_default().as_bytes())
            .find(|(name, _)| name == "p" || name == "api_key")
    };
    let token = match header(AUTHORIZATION.as_str()) {
        Some(given) => given.strip_prefix("Token ").map(String::from),
        None => header("dd-api-key")
            .map(String::from)
            .or_else(|| Some(in_url()?.1.into_owned())),
    };
    if let Some(Ok(bearer)) = token.map(|token| HeaderValue::try_from(format!("Bearer {token}").into_bytes()))
    {
        request.headers_mut().insert(AUTHORIZATION, bearer);
    }
    request
}
