//! Data that is stored beside samples: metadata and exemplars.

use crate::call::{Attempt, AttemptLimit, Client};
use crate::error::ClientError;
use crate::query::ReadLevel;
use crate::series::LabelSet;
use quorate_proto::v1;

/// Exemplars of a series, in time order.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct SeriesExemplars {
    /// The series' labels.
    pub labels: LabelSet,
    /// The most recent exemplars that the cluster still has.
    pub exemplars: Vec<v1::Exemplar>,
}

impl Client {
    /// Returns the tenant's metric metadata, sorted by name. The cluster limits the number of entries.
    pub async fn metadata(&self, level: ReadLevel) -> Result<Vec<v1::MetricMetadata>, ClientError> {
        let message = |timeout| v1::MetadataRequest {
            read: Some(level.to_proto(timeout)),
            ..v1::MetadataRequest::default()
        };
        let send = async |at: Attempt, request| at.query().metadata(request).await;
        Ok(self
            .unary_with(AttemptLimit::WholeCall, message, send)
            .await?
            .metadata)
    }

    /// Exemplars of the series that the selectors in a PromQL expression match. The range is in milliseconds since the
    /// Unix epoch and inclusive.
    pub async fn exemplars(
        &self,
        query: &str,
        start_ms: i64,
        end_ms: i64,
        level: ReadLevel,
    ) -> Result<Vec<SeriesExemplars>, ClientError> {
        let message = |timeout| v1::ExemplarsRequest {
            query: query.to_owned(),
            start_ms,
            end_ms,
            read: Some(level.to_proto(timeout)),
        };
        let send = async |at: Attempt, request| at.query().exemplars(request).await;
        let found = self
            .unary_with(AttemptLimit::WholeCall, message, send)
            .await?
            .series;
        let series = |series: v1::SeriesExemplars| SeriesExemplars {
            labels: series.labels.into(),
            exemplars: series.exemplars,
        };
        Ok(found.into_iter().map(series).collect())
    }
}
