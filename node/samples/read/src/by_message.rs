//! For test scripts: encodes and decodes the data of queries as if it were sent between nodes, but within one process.

use prost::Message;
use quorate_proto::internal::{EvaluatePartResponse, ShardSeries};
use quorate_query::eval_part;
use quorate_query::part::{PartAnswer, PartRequest};
use quorate_query::source::{SampleColumns, SeriesCursor, Source, SourceError};
use quorate_query::value::EvalError;

use super::columns::{Packer, Unpacker};
use super::parts::message::{self, Writer};
use super::remote::{cursor, shard_series};

/// Encodes and decodes a message.
fn sent<M: Message + Default>(message: &M) -> Result<M, SourceError> {
    M::decode(message.encode_to_vec().as_slice()).map_err(SourceError::new)
}

/// Reads series through the messages that another node would receive.
pub fn read_by_message(
    selected: Vec<Box<dyn SeriesCursor>>,
) -> Result<Vec<Box<dyn SeriesCursor>>, SourceError> {
    let mut packer = Packer::default();
    let mut unpacker = Unpacker::default();
    let mut received: Vec<Box<dyn SeriesCursor>> = Vec::with_capacity(selected.len());
    for mut series in selected {
        let mut columns = SampleColumns::default();
        series.samples(&mut columns)?;
        let message: ShardSeries = sent(&shard_series(&mut packer, series.labels(), &columns))?;
        received.push(Box::new(
            cursor(&mut unpacker, message, 0).map_err(SourceError::new)?,
        ));
    }
    Ok(received)
}

/// Evaluates a part over a source, either directly or through the messages that another node would get.
pub fn evaluate_part(
    request: &PartRequest<'_>,
    source: &dyn Source,
    by_message: bool,
) -> Result<Option<PartAnswer>, SourceError> {
    let mut response = PartAnswer::default();
    let mut writer = Writer::default();
    let mut messages: Vec<EvaluatePartResponse> = Vec::new();
    let mut emit = |series| -> Result<(), EvalError> {
        if by_message {
            messages.extend(writer.push(series))
        } else {
            response.series.push(series)
        }
        Ok(())
    };
    let end = eval_part(request.query, &request.spec, source, request.abort, &mut emit);
    let Some(end) = end.map_err(SourceError::new)? else {
        return Ok(None);
    };
    if !by_message {
        response.end = end;
        return Ok(Some(response));
    }
    messages.push(writer.end(end));
    let mut unpacker = Unpacker::default();
    for message in messages {
        let message = sent(&message)?;
        for series in &message.series {
            let series = message::unpack(&mut unpacker, series).map_err(SourceError::new)?;
            response.series.push(series);
        }
        response.end = message::end(message).map_err(SourceError::new)?;
    }
    Ok(Some(response))
}
