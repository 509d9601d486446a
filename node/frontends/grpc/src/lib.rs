//! The gRPC frontend: the public services Write, Query, StreamingQuery, Cluster, Membership, Backups, Recovery, Alerts,
//! Scrape, Cleaning, Dashboards, Traces and Logs, and those of OpenTelemetry.
//!
//! The node behind them is reached through the traits in [`quorate_api`] alone.

mod admission;
mod alerts;
mod backups;
mod caller;
mod cardinality;
mod cleaning;
mod cluster;
mod dashboards;
mod gate;
mod health;
mod histogram;
mod labels;
mod logs;
mod membership;
mod otlp;
mod pieces;
mod query;
mod raw;
mod records;
mod scrape;
mod stream_order;
mod streaming_query;
mod trace_pages;
mod traces;
mod write;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use quorate_api::{ApiError, BytesInFlight};
use quorate_backend::Apis;
use quorate_ingest::push::Naming;
use quorate_metrics::Metrics;
use quorate_promql::Features;
use quorate_proto::ErrorCode;
use quorate_proto::v1::alerts_server::{Alerts, AlertsServer};
use quorate_proto::v1::backups_server::{Backups, BackupsServer};
use quorate_proto::v1::cleaning_server::{Cleaning, CleaningServer};
use quorate_proto::v1::cluster_server::{Cluster, ClusterServer};
use quorate_proto::v1::dashboards_server::{Dashboards, DashboardsServer};
use quorate_proto::v1::logs_server::{Logs, LogsServer};
use quorate_proto::v1::membership_server::{Membership, MembershipServer};
use quorate_proto::v1::query_server::{Query, QueryServer};
use quorate_proto::v1::recovery_server::{Recovery, RecoveryServer};
use quorate_proto::v1::scrape_server::{Scrape, ScrapeServer};
use quorate_proto::v1::streaming_query_server::{StreamingQuery, StreamingQueryServer};
use quorate_proto::v1::traces_server::{Traces, TracesServer};
use quorate_runtime::Clock;
use tonic::codec::CompressionEncoding::Gzip;
use tonic::service::Routes;

pub use admission::{Admission, Admitted};
pub use gate::{Inside, PublicGate};
pub use otlp::OtlpService;
pub use write::WriteService;

/// The state that the public services share. Clones share it too.
#[derive(Clone)]
pub struct Frontend {
    /// Counts running requests, and refuses new ones during a shutdown.
    pub gate: PublicGate,
    /// The node's APIs. They are set once the node has started.
    pub apis: Arc<OnceLock<Apis>>,
    /// Limits the memory that requests with samples hold. The limit for spans is in `metrics`.
    pub bytes_in_flight: BytesInFlight,
    /// The node's metrics, which count the values that are skipped.
    pub metrics: Arc<Metrics>,
    /// The timeout of a write.
    pub write_timeout: Duration,
    /// How OpenTelemetry's series are named.
    pub naming: Arc<Naming>,
    /// Which experimental parts of PromQL are on.
    pub features: Features,
    /// Whether no credentials are checked, because the setting `insecure` is on.
    pub admits_everybody: bool,
    /// The source of the current time for queries.
    pub clock: Arc<dyn Clock>,
}

impl Frontend {
    /// Adds the services that carry samples, spans and lines to `routes`.
    ///
    /// The code that decodes and encodes a service's messages is compiled in the crate that adds the service. So these
    /// services are added here, in an optimised crate. The server's crate, which is not optimised, adds the
    /// administrative services.
    pub fn add_data_services(&self, routes: Routes, max_write_bytes: usize) -> Routes {
        routes
            .add_service(self.write(max_write_bytes))
            .add_service(self.otlp())
            .add_service(self.otlp_traces())
            .add_service(self.otlp_logs())
            .add_service(self.query())
            .add_service(self.streaming_query())
            .add_service(self.traces())
            .add_service(self.logs())
    }

    /// `quorate.v1.Write`.
    pub fn write(&self, max_message_bytes: usize) -> WriteService {
        WriteService {
            frontend: self.clone(),
            max_message_bytes,
        }
    }

    /// OpenTelemetry's `MetricsService`.
    pub fn otlp(&self) -> OtlpService {
        OtlpService(self.clone())
    }

    /// OpenTelemetry's `TraceService`.
    pub fn otlp_traces(&self) -> OtlpService<{ otlp::TRACES }> {
        OtlpService(self.clone())
    }

    /// OpenTelemetry's `LogsService`.
    pub fn otlp_logs(&self) -> OtlpService<{ otlp::LOGS }> {
        OtlpService(self.clone())
    }

    /// `quorate.v1.Query`.
    pub fn query(&self) -> QueryServer<impl Query + use<>> {
        QueryServer::new(query::QueryService(self.clone())).accept_compressed(Gzip)
    }

    /// `quorate.v1.StreamingQuery`.
    pub fn streaming_query(&self) -> StreamingQueryServer<impl StreamingQuery + use<>> {
        StreamingQueryServer::new(streaming_query::Streaming(query::QueryService(self.clone())))
            .accept_compressed(Gzip)
    }

    /// `quorate.v1.Cluster`.
    pub fn cluster(&self) -> ClusterServer<impl Cluster + use<>> {
        ClusterServer::new(cluster::ClusterService(self.clone())).accept_compressed(Gzip)
    }

    /// `quorate.v1.Membership`.
    pub fn membership(&self) -> MembershipServer<impl Membership + use<>> {
        MembershipServer::new(membership::MembershipService(self.clone())).accept_compressed(Gzip)
    }

    /// `quorate.v1.Backups`.
    pub fn backups(&self) -> BackupsServer<impl Backups + use<>> {
        BackupsServer::new(backups::BackupService(self.clone())).accept_compressed(Gzip)
    }

    /// `quorate.v1.Recovery`.
    pub fn recovery(&self) -> RecoveryServer<impl Recovery + use<>> {
        RecoveryServer::new(backups::BackupService(self.clone()))
            .accept_compressed(Gzip)
            .max_decoding_message_size(backups::MAX_RECOVERY_BYTES)
    }

    /// `quorate.v1.Alerts`.
    pub fn alerts(&self) -> AlertsServer<impl Alerts + use<>> {
        AlertsServer::new(alerts::AlertsService(self.clone()))
            .accept_compressed(Gzip)
            .max_decoding_message_size(alerts::MAX_REQUEST_BYTES)
    }

    /// `quorate.v1.Cleaning`.
    pub fn cleaning(&self) -> CleaningServer<impl Cleaning + use<>> {
        CleaningServer::new(cleaning::CleaningService(self.clone())).accept_compressed(Gzip)
    }

    /// `quorate.v1.Dashboards`.
    pub fn dashboards(&self) -> DashboardsServer<impl Dashboards + use<>> {
        DashboardsServer::new(dashboards::DashboardsService(self.clone()))
            .accept_compressed(Gzip)
            .max_decoding_message_size(dashboards::MAX_REQUEST_BYTES)
    }

    /// `quorate.v1.Scrape`.
    pub fn scrape(&self) -> ScrapeServer<impl Scrape + use<>> {
        ScrapeServer::new(scrape::ScrapeService(self.clone())).accept_compressed(Gzip)
    }

    /// `quorate.v1.Traces`.
    pub fn traces(&self) -> TracesServer<impl Traces + use<>> {
        TracesServer::new(traces::TracesService(self.clone())).accept_compressed(Gzip)
    }

    /// `quorate.v1.Logs`.
    pub fn logs(&self) -> LogsServer<impl Logs + use<>> {
        LogsServer::new(logs::LogsService(self.clone())).accept_compressed(Gzip)
    }

    fn apis(&self) -> Result<&Apis, ApiError> {
        let apis = self.apis.get();
        apis.ok_or_else(|| ApiError::new(ErrorCode::Starting, "this node is still starting; retry"))
    }
}
