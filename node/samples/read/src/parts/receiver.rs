//! Unpacks the messages of one replica's response to a part, within the limits of the query.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_proto::internal::EvaluatePartResponse;
use quorate_query::part::{PartAnswer, PartSeries};

use super::{PushDown, Room, message};
use crate::columns::Unpacker;
use crate::fetched::FetchedPart;

/// The series that one replica has sent so far.
pub(super) struct Receiver<'p> {
    node: u64,
    room: Room<'p>,
    unpacker: Unpacker,
    series: Vec<PartSeries>,
}

impl<'p> Receiver<'p> {
    pub(super) fn new(part: &'p PushDown, node: u64) -> Receiver<'p> {
        Receiver {
            node,
            room: part.room(),
            unpacker: Unpacker::default(),
            series: Vec::new(),
        }
    }

    /// Adds the series of a message.
    pub(super) fn add(&mut self, message: &EvaluatePartResponse) -> Result<(), ApiError> {
        for sent in &message.series {
            self.room.take(message::numbers(sent))?;
            let series = message::unpack(&mut self.unpacker, sent);
            self.series
                .push(series.map_err(|what| malformed(self.node, &what))?);
        }
        Ok(())
    }

    /// Completes the result with the totals of the last message, whose series must have been added.
    pub(super) fn finish(self, last: EvaluatePartResponse) -> Result<PartAnswer, ApiError> {
        let end = message::end(last).map_err(|what| malformed(self.node, &what))?;
        self.room.keep();
        Ok(PartAnswer {
            series: self.series,
            end,
        })
    }
}

/// Unpacks a result of a batch within the limits of the query. Returns `None` if the series have to be read instead.
pub(crate) fn unpack_fetched(fetched: FetchedPart, part: &PushDown) -> Result<Option<PartAnswer>, ApiError> {
    if fetched.response.gather {
        return Ok(None);
    }
    let mut receiver = Receiver::new(part, fetched.node);
    receiver.add(&fetched.response)?;
    receiver.finish(fetched.response).map(Some)
}

fn malformed(node: u64, what: &str) -> ApiError {
    let message = format!("a part of a query from node {node}: {what}");
    ApiError::new(ErrorCode::Internal, message)
}
