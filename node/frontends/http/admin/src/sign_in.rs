//! Signing in by OpenID Connect, signing out, and the sessions of all people.

use axum::extract::State;
use axum::response::{IntoResponse as _, Response};
use http::header::{
    CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, LOCATION, REFERRER_POLICY, SET_COOKIE,
};
use http::request::Parts;
use http::{HeaderValue, StatusCode};
use quorate_access::{Account, Presented, SignIn, SignInError};
use quorate_api::{ApiError, Grant, Need, Sessions};
use quorate_go_template::html_function;
use quorate_http_server::app::{App, grant};
use quorate_http_server::long_uri;
use quorate_http_server::params::{Params, invalid};
use quorate_http_server::response::{self, Envelope, JsonResult, Rfc3339};
use quorate_http_server::routes::description::Body::{Data, Empty};
use quorate_http_server::routes::description::{ErrorFormat, optional, required};
use quorate_http_server::routes::route::Method::{Delete, Get, Post};
use quorate_http_server::routes::route::{ADMIN_ALL, Section, route, typed_route};
use quorate_http_server::routes::schema::Schema::{Boolean, Null, Text};
use quorate_proto::ErrorCode;
use schemars::JsonSchema;
use serde::Serialize;

use crate::access::{texts, time};

pub(super) fn section() -> Section {
    let routes = vec![
        typed_route(&[Get], "/api/v1/status/sign_in", status)
            .guard(Need::Nothing, "status")
            .describe("Get the URL at which people sign in"),
        route(&[Get], "/sign-in", begin)
            .guard(Need::Nothing, "sign_in")
            .describe("Send a browser to the identity provider", 303, Empty)
            .parameters(&[
                optional("return", Text, "The path below `alerting.external_url` at which the sign-in ends. Default: `/`."),
                optional("another_account", Boolean, "`true` has the provider ask for the account, although it remembers one."),
            ])
            .error_format(ErrorFormat::OfProtocol)
            .errors(&[404]),
        route(&[Get], "/sign-in/callback", callback)
            .guard(Need::Nothing, "sign_in")
            .describe("Finish a sign-in, and set the cookie of its session", 303, Empty)
            .details("The identity provider sends the browser here, and any node can respond. An error is a page for people.")
            .error_format(ErrorFormat::OfProtocol)
            .errors(&[400, 403, 404]),
        route(&[Post], "/api/v1/access/sign_out", sign_out)
            .guard(Need::Login, "sign_in")
            .describe("End the session of the request", 200, Data(Null)),
        typed_route(&[Get], "/api/v1/access/sessions", sessions)
            .guard(ADMIN_ALL, "status")
            .describe("List the sessions of all people"),
        typed_route(&[Delete], "/api/v1/access/sessions", end_sessions)
            .guard(ADMIN_ALL, "sign_in")
            .describe("End all sessions of a person")
            .parameters(&[required("person", Text, "The subject, or the name if only one person has it.")])
            .errors(&[404]),
    ];
    Section {
        title: "Sign-in",
        introduction: "These routes are Quorate's own. A browser that has signed in sends the cookie `quorate_session`, or at the root of a host with HTTPS `__Host-quorate_session`.",
        error_format: ErrorFormat::Prometheus,
        routes,
    }
}

fn params(head: &Parts) -> Result<Params, ApiError> {
    Params::new(&[], long_uri::query(head))
}

#[derive(Serialize, JsonSchema)]
struct SignInStatus {
    /// The URL for signing in. It is null if nobody can sign in.
    url: Option<String>,
}

async fn status(State(app): State<App>) -> JsonResult<SignInStatus> {
    let url = app.access.sign_in().map(|sign_in| sign_in.url_of("/sign-in"));
    Envelope::of(&SignInStatus { url })
}

fn configured(app: &App) -> Result<SignIn<'_>, ApiError> {
    let what = "nobody can sign in at this node; an administrator can set oidc.client_id";
    app.access
        .sign_in()
        .ok_or_else(|| ApiError::new(ErrorCode::NotFound, what))
}

/// Returns the error for a failed sign-in, and keeps a record of the failure for administrators.
fn refusal(app: &App, head: &Parts, error: &SignInError) -> ApiError {
    let code = match error {
        SignInError::ForeignReturn | SignInError::UnknownState | SignInError::Invalid(_) => {
            ErrorCode::BadData
        }
        SignInError::Refused(_) | SignInError::Irregular { .. } | SignInError::Roles(_) => {
            ErrorCode::Forbidden
        }
        SignInError::Unavailable(_) => ErrorCode::CredentialRefused,
    };
    let presented =
        Presented::of(&head.headers, &head.extensions).asking(head.method.as_str(), head.uri.path());
    let who = match error {
        SignInError::Roles(person) => &person.who,
        SignInError::Irregular { who, .. } => who,
        _ => "",
    };
    app.access
        .note_refusal(&presented, who, "sign_in", &error.to_string());
    ApiError::new(code, error.to_string())
}

fn with_cookie(mut response: Response, cookie: &str) -> Response {
    if let Ok(cookie) = HeaderValue::from_bytes(cookie.as_bytes()) {
        response.headers_mut().append(SET_COOKIE, cookie);
    }
    response
}

fn redirect((url, cookie): (String, String)) -> Response {
    let response = (
        StatusCode::SEE_OTHER,
        [(LOCATION, url.as_bytes()), (CACHE_CONTROL, b"no-store")],
    );
    with_cookie(response.into_response(), &cookie)
}

async fn begin(State(app): State<App>, head: Parts) -> Response {
    let begun = async {
        let sign_in = configured(&app)?;
        let params = params(&head)?;
        let account = match params.get("another_account") {
            None | Some("false") => Account::Remembered,
            Some("true") => Account::Another,
            Some(_) => return Err(invalid("another_account", "expected true or false")),
        };
        let begun = sign_in.begin(params.get("return").unwrap_or("/"), account, app.clock.now_ms());
        begun.await.map_err(|error| refusal(&app, &head, &error))
    };
    begun
        .await
        .map_or_else(|error| error_page(&app, &error), redirect)
}

async fn callback(State(app): State<App>, head: Parts) -> Response {
    let finished = async {
        let sign_in = configured(&app)?;
        let params = params(&head)?;
        let access = &app.backend.apis()?.access;
        let parameter = |name: &str| params.get(name).map(str::to_owned);
        let person = sign_in
            .finish(&head.headers, &parameter, app.clock.now_ms())
            .await;
        match &person {
            Err(SignInError::Roles(refused)) if refused.ends_sessions => {
                let subject = refused.subject.clone();
                let record = grant(&head.extensions)?
                    .asks(format!("end the sessions of {subject}, who has lost their roles"));
                access.end_sessions(Sessions::OfSubject(subject), record).await?;
            }
            // The Back button or a restored tab has opened the callback of a sign-in that is finished.
            Err(SignInError::UnknownState) if has_session(&app, &head).await? => {
                let cleared = sign_in.cleared_flow(params.get("state").unwrap_or_default());
                return Ok(redirect((sign_in.url_of("/"), cleared)));
            }
            _ => {}
        }
        let person = person.map_err(|error| refusal(&app, &head, &error))?;
        let session = person.session;
        let signed_in = Grant {
            who: session.who().into(),
            ..grant(&head.extensions)?.clone()
        };
        let record = signed_in.asks(format!(
            "sign in as subject {} with {}",
            session.subject,
            texts(&session.scopes).join(", ")
        ));
        access
            .open_session(session, person.hash, record)
            .await
            .map_err(|error| {
                let what = format!(
                    "the session can't be stored: {}; tokens and passwords still work",
                    error.message
                );
                ApiError::new(error.code, what)
            })?;
        let cleared = sign_in.cleared_flow(params.get("state").unwrap_or_default());
        Ok(with_cookie(
            redirect((person.return_url, person.cookie)),
            &cleared,
        ))
    };
    finished.await.unwrap_or_else(|error| error_page(&app, &error))
}

async fn has_session(app: &App, head: &Parts) -> Result<bool, ApiError> {
    let presented = Presented::of(&head.headers, &head.extensions);
    app.access.learn(&presented).await?;
    Ok(app.access.session(&presented).is_some())
}

fn error_page(app: &App, error: &ApiError) -> Response {
    let base = app
        .access
        .sign_in()
        .map_or_else(|| "/".to_owned(), |sign_in| html_function(&sign_in.url_of("/")));
    let page = format!(
        include_str!("sign_in_error.html"),
        base = base,
        reason = html_function(&error.message)
    );
    let headers = [
        (CONTENT_TYPE, "text/html; charset=utf-8"),
        (CACHE_CONTROL, "no-store"),
        (
            CONTENT_SECURITY_POLICY,
            "default-src 'none'; style-src 'unsafe-inline'; frame-ancestors 'none'",
        ),
        // Send no referrer, because the URL may contain an authorization code.
        (REFERRER_POLICY, "no-referrer"),
    ];
    (response::status_of(error), headers, page).into_response()
}

async fn sign_out(State(app): State<App>, head: Parts) -> Response {
    let ended = async {
        let session = app
            .access
            .session(&Presented::of(&head.headers, &head.extensions));
        let Some((session, sign_in)) = session.zip(app.access.sign_in()) else {
            return Ok(response::constant("null"));
        };
        let access = &app.backend.apis()?.access;
        let record = grant(&head.extensions)?.asks("sign out".to_owned());
        // If the session can't be ended, as when there is no majority, still clear the browser's cookie. That matters
        // most on a shared computer.
        let warnings = match access.end_sessions(Sessions::One(session), record).await {
            Ok(_) => Vec::new(),
            Err(error) => vec![format!(
                "this browser is signed out, but the cluster still has the session: {}",
                error.message
            )],
        };
        Ok(with_cookie(
            response::with_warnings("null", &warnings),
            &sign_in.cleared_session(),
        ))
    };
    ended.await.unwrap_or_else(|error| response::failure(&error))
}

#[derive(Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
struct Session {
    name: String,
    /// The identity provider's id of the person.
    subject: String,
    scopes: Vec<String>,
    created_at: Rfc3339,
    expires_at: Rfc3339,
}

async fn sessions(State(app): State<App>) -> JsonResult<Vec<Session>> {
    let sessions = app.backend.apis()?.access.sessions()?.into_iter();
    Envelope::of(&Vec::from_iter(sessions.map(|session| Session {
        name: session.name,
        subject: session.subject,
        scopes: texts(&session.scopes),
        created_at: time(session.created_ms),
        expires_at: time(session.expires_ms),
    })))
}

#[derive(Serialize, JsonSchema)]
struct EndedSessions {
    ended: usize,
}

async fn end_sessions(State(app): State<App>, head: Parts) -> JsonResult<EndedSessions> {
    let person = params(&head)?.get("person").map(str::to_owned);
    let person = person.ok_or_else(|| invalid("person", "it is missing"))?;
    let record = grant(&head.extensions)?.asks(format!("end the sessions of {person:.300}"));
    let ended = app
        .backend
        .apis()?
        .access
        .end_sessions(Sessions::OfPerson(person), record)
        .await?;
    Envelope::of(&EndedSessions { ended })
}
