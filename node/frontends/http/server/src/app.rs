//! The state that all handlers share.

use std::sync::Arc;
use std::time::Duration;

use http::Extensions;
use http::request::Parts;
use quorate_access::{AccessControl, Descriptors, Presented, WebConfig};
use quorate_api::{ApiError, Grant};
use quorate_config::{Config, effective};
use quorate_ingest::push::Naming;
use quorate_metrics::Metrics;
use quorate_promql::Features;
use quorate_proto::ErrorCode;
use quorate_runtime::{Bound, Clock, FairQueue, QueueOptions};

use crate::backend::Backend;
use crate::body::BodyLimits;
use crate::long_uri::HeadLimits;
use crate::origins::Origins;
use crate::proxy::Proxy;

/// The queue for requests that read and serialise a list. Each request holds a copy of its tenant's state. The total
/// state of all tenants is bounded, so limiting the requests per tenant also bounds the memory of the copies.
const ALERT_RESPONSES: QueueOptions = QueueOptions {
    max_running_per_tenant: Bound::fixed(4),
    max_waiting_per_tenant: Bound::fixed(256),
    ..QueueOptions::new("alert_responses", "lists of rules, alerts and silences")
};

/// The limits and settings of this frontend.
#[derive(Debug, Clone)]
pub struct HttpLimits {
    pub(crate) max_connections: u32,
    pub(crate) header_timeout: Duration,
    pub(crate) max_header_bytes: usize,
    /// The limits of the body of a write.
    pub write_body: BodyLimits,
    /// How long a write may take.
    pub write_timeout: Duration,
    /// How the names in other protocols are converted to Prometheus's names.
    pub naming: Arc<Naming>,
    /// The limits of any other body.
    pub query_body: BodyLimits,
    /// How long a query may take.
    pub query_timeout: Duration,
    /// How far a selector looks back for a sample.
    pub lookback_ms: i64,
    /// The optional parts of PromQL that are enabled.
    pub features: Features,
    pub(crate) origins: Arc<Origins>,
    pub(crate) write_origins: Arc<Origins>,
    pub(crate) proxy: Arc<Proxy>,
    /// Every key of the configuration and its value.
    pub settings: Arc<[(String, String)]>,
}

impl HttpLimits {
    /// The limits that follow from the configuration.
    pub fn new(config: &Config) -> HttpLimits {
        let timeout = config.write.read_body_timeout;
        HttpLimits {
            max_connections: Descriptors::of(config).http,
            header_timeout: config.http_header_timeout,
            max_header_bytes: config.http_max_header_bytes.bytes(),
            write_body: BodyLimits {
                max_bytes: config.write.max_request_bytes.0,
                timeout,
            },
            write_timeout: config.write.request_timeout,
            naming: Arc::new(config.naming()),
            query_body: BodyLimits {
                max_bytes: config.read.max_request_bytes.0,
                timeout,
            },
            query_timeout: config.read.timeout,
            lookback_ms: i64::try_from(config.read.lookback.as_millis()).unwrap_or(i64::MAX),
            features: config.query_features(),
            origins: Arc::new(Origins::new(&config.http_cors_origin.0)),
            write_origins: Arc::new(Origins::new(&config.http_write_origin.0)),
            proxy: Arc::new(Proxy::new(config)),
            settings: effective(config).into(),
        }
    }
}

/// What handlers share.
#[derive(Clone)]
pub struct App {
    /// The node behind the frontend.
    pub backend: Arc<Backend>,
    /// The node's own metrics.
    pub metrics: Arc<Metrics>,
    /// The limits and settings.
    pub limits: HttpLimits,
    /// The source of the current time.
    pub clock: Arc<dyn Clock>,
    /// Who may do what.
    pub access: Arc<AccessControl>,
    pub(crate) web: Option<Arc<WebConfig>>,
    /// When the frontend started, in Unix milliseconds.
    pub started_ms: i64,
    /// The queue of requests for lists of rules, alerts and silences.
    pub alert_responses: FairQueue,
}

impl App {
    /// Refuses a request that names no tenant, if its login implies one tenant for writing and another for reading.
    /// This is for requests that change or delete data and need only the role `write`.
    pub fn check_writers_tenant(&self, head: &Parts) -> Result<(), ApiError> {
        let presented = Presented::of(&head.headers, &head.extensions);
        let presented = presented.asking(head.method.as_str(), head.uri.path());
        self.access.check_writers_tenant(&presented)
    }

    /// A frontend to `backend` for the clients that `access` admits. Queries take the current time from `clock`.
    pub fn new(
        backend: Arc<Backend>,
        metrics: Arc<Metrics>,
        limits: HttpLimits,
        clock: Arc<dyn Clock>,
        access: Arc<AccessControl>,
    ) -> App {
        let alert_responses = FairQueue::new(ALERT_RESPONSES);
        metrics.observe_queues([&alert_responses]);
        App {
            backend,
            alert_responses,
            metrics,
            limits,
            started_ms: clock.now_ms(),
            clock,
            access,
            web: None,
        }
    }

    /// Also applies Prometheus's web configuration file, if there is one.
    #[must_use]
    pub fn with_web_config(self, web: Option<Arc<WebConfig>>) -> App {
        App { web, ..self }
    }

    /// The limits of a request line with its headers.
    pub(crate) fn head_limits(&self) -> HeadLimits {
        HeadLimits {
            max_bytes: self.limits.max_header_bytes,
            budget: self.metrics.read_bytes_in_flight().clone(),
        }
    }
}

/// The identity that access control has admitted.
pub fn grant(extensions: &Extensions) -> Result<&Grant, ApiError> {
    let unasked = || ApiError::new(ErrorCode::Internal, "the request passed no access control");
    extensions.get::<Grant>().ok_or_else(unasked)
}

/// The tenant that a request was admitted for.
pub fn tenant(extensions: &Extensions) -> Result<Arc<str>, ApiError> {
    Ok(grant(extensions)?.tenant.clone())
}
