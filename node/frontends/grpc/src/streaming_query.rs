//! `quorate.v1.StreamingQuery`: the single-message responses of `Query`, split into as many messages as they need.

use std::mem::take;

use quorate_proto::v1;
use quorate_proto::v1::instant_response::Value;
use quorate_proto::v1::query_server::Query as _;
use quorate_proto::v1::streaming_query_server::StreamingQuery;
use tonic::{Request, Response, Status};

use super::pieces::{cut, pack};
use super::query::{Messages, QueryService, in_messages};

/// The service.
pub(super) struct Streaming(pub(super) QueryService);

#[tonic::async_trait]
impl StreamingQuery for Streaming {
    type InstantStream = Messages<v1::InstantResponse>;

    async fn instant(
        &self,
        request: Request<v1::InstantRequest>,
    ) -> Result<Response<Self::InstantStream>, Status> {
        let inside = self.0.0.gate.enter()?;
        let mut whole = self.0.instant(request).await?.into_inner();
        let values: Box<dyn Iterator<Item = (Option<Value>, bool)> + Send> = match take(&mut whole.value) {
            Some(Value::Vector(vector)) => {
                let value = |samples| Some(Value::Vector(v1::Vector { samples }));
                Box::new(pack(vector.samples.into_iter()).map(move |(part, is_last)| (value(part), is_last)))
            }
            Some(Value::Matrix(matrix)) => {
                let value = |series| Some(Value::Matrix(v1::Matrix { series }));
                let parts = pack(matrix.series.into_iter().flat_map(cut));
                Box::new(parts.map(move |(part, is_last)| (value(part), is_last)))
            }
            single => Box::new(std::iter::once((single, true))),
        };
        Ok(in_messages(inside, whole, values, |message, value| {
            message.value = value
        }))
    }

    type SeriesStream = Messages<v1::SeriesResponse>;

    async fn series(
        &self,
        request: Request<v1::SeriesRequest>,
    ) -> Result<Response<Self::SeriesStream>, Status> {
        let inside = self.0.0.gate.enter()?;
        let mut whole = self.0.series(request).await?.into_inner();
        let parts = pack(take(&mut whole.series).into_iter());
        Ok(in_messages(inside, whole, parts, |message, series| {
            message.series = series
        }))
    }

    type LabelValuesStream = Messages<v1::LabelValuesResponse>;

    async fn label_values(
        &self,
        request: Request<v1::LabelValuesRequest>,
    ) -> Result<Response<Self::LabelValuesStream>, Status> {
        let inside = self.0.0.gate.enter()?;
        let mut whole = self.0.label_values(request).await?.into_inner();
        let parts = pack(take(&mut whole.values).into_iter());
        Ok(in_messages(inside, whole, parts, |message, values| {
            message.values = values
        }))
    }
}
