//! Reads the parameters, the tenant and the deadline of a request in the form of Prometheus's query API.

use std::time::{Duration, Instant};

use axum::body::Body;
use axum::extract::Request;
use bytes::Bytes;
use http::header::CONTENT_TYPE;
use http::{HeaderMap, Method};
use quorate_api::parsing::parse_matches;
use quorate_api::{ApiError, Caller, Charge};
use quorate_backend::Apis;
use quorate_proto::ErrorCode;
use quorate_series::Matcher;

use crate::app::{App, tenant};
use crate::params::{Params, invalid};
use crate::{body, long_uri};

/// What every query needs of its request.
pub struct QueryCall {
    /// The interfaces of the node.
    pub apis: Apis,
    /// The tenant and the deadline.
    pub caller: Caller,
    /// The parameters of the URL and of a form.
    pub params: Params,
}

/// Reads a request, and returns it with its timeout.
pub async fn read_call(app: &App, request: Request) -> Result<(QueryCall, Duration), ApiError> {
    let arrived = Instant::now();
    let (parts, body) = request.into_parts();
    let params = read_params(app, &parts, body).await?;
    let tenant = tenant(&parts.extensions)?;
    let apis = app.backend.apis()?.clone();
    let timeout = params.timeout(app.limits.query_timeout)?;
    Ok((
        QueryCall {
            apis,
            caller: Caller {
                tenant,
                deadline: arrived + timeout,
            },
            params,
        },
        timeout,
    ))
}

/// Runs `work`, and cancels it at `deadline`. `timeout` is only for the error message.
pub async fn within<T>(
    deadline: Instant,
    timeout: Duration,
    work: impl Future<Output = Result<T, ApiError>>,
) -> Result<T, ApiError> {
    let finished = tokio::time::timeout_at(deadline.into(), work).await;
    finished.unwrap_or_else(|_| {
        let message = format!("the request timed out after {} ms", timeout.as_millis());
        Err(ApiError::new(ErrorCode::Timeout, message))
    })
}

/// Reads only the parameters of a request, for handlers that don't need the node's APIs.
pub async fn params(app: &App, request: Request) -> Result<Params, ApiError> {
    let (parts, body) = request.into_parts();
    read_params(app, &parts, body).await
}

async fn read_params(app: &App, parts: &http::request::Parts, body: Body) -> Result<Params, ApiError> {
    let url_query = long_uri::query(parts);
    let mut charges = vec![
        app.metrics
            .read_bytes_in_flight()
            .charge(url_query.len() as u64)?,
    ];
    let form = match parts.method {
        Method::POST | Method::PUT => {
            let (form, charge) = read_form(app, &parts.headers, body).await?;
            charges.push(charge);
            form
        }
        _ => Default::default(),
    };
    let params = Params::new(&form, url_query)?;
    Ok(params.with_headers(&parts.headers).with_charges(charges))
}

async fn read_form(app: &App, headers: &HeaderMap, body: Body) -> Result<(Bytes, Charge), ApiError> {
    let budget = app.metrics.read_bytes_in_flight();
    let (bytes, charge) = body::read_charged(headers, body, app.limits.query_body, budget).await?;
    let content_type = headers
        .get(CONTENT_TYPE)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default();
    let media = content_type.split(';').next().unwrap_or_default().trim();
    // As in Prometheus, a body that is not a form holds no parameters. The parameters of the URL still count.
    let is_form = media.eq_ignore_ascii_case("application/x-www-form-urlencoded");
    Ok((if is_form { bytes } else { Bytes::new() }, charge))
}

/// Checks the selectors of a request for series or labels.
pub async fn check_matches(tenant: &str, matches: Vec<String>) -> Result<(), ApiError> {
    let sets = parse_matches(tenant, matches).await?;
    if sets.iter().any(|set| set.iter().all(Matcher::matches_empty)) {
        let message = "match[] must contain at least one non-empty matcher";
        return Err(ApiError::new(ErrorCode::BadData, message));
    }
    Ok(())
}

/// Adds the name of the invalid parameter to a `BadData` error. Other errors are returned unchanged.
pub fn about(error: ApiError, parameter: &str) -> ApiError {
    match error.code {
        ErrorCode::BadData => invalid(parameter, &error.message),
        _ => error,
    }
}
