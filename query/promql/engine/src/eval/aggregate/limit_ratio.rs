//! `limit_ratio(r, vector)`: selects a deterministic fraction of the series.

use quorate_series::Labels;
use xxhash_rust::xxh64::xxh64;

use crate::ast::AggregateExpr;
use crate::eval::annotate;
use crate::eval::bits::steps_in;
use crate::eval::column::Column;
use crate::eval::context::Context;
use crate::eval::grid::Grid;
use crate::eval::scalar::Scalar;
use crate::eval::vector::{Columns, Unlabelled, Vector};
use crate::value::EvalError;

/// Evaluates the aggregation. Each series is mapped to a position between 0 and 1 by Prometheus's label hash, so that
/// Quorate and Prometheus select the same series.
///
/// A positive `r` selects the positions below `r`. A negative `r` selects the positions from `1 + r` on.
pub(super) fn evaluate<'q>(
    ctx: &'q Context<'q>,
    expr: &'q AggregateExpr,
    ratio: Scalar<'q>,
    grid: Grid,
) -> Result<Vector<'q>, EvalError> {
    if ratio.has_nan() {
        return Err(EvalError::Execution("Ratio value is NaN".to_owned()));
    }
    if let Some(param) = &expr.param {
        let span = param.without_parens().span();
        let (smallest, largest) = ratio.extremes();
        if largest > 1.0 {
            annotate::invalid_ratio(ctx, largest, 1.0, span);
        }
        if smallest < -1.0 {
            annotate::invalid_ratio(ctx, smallest, -1.0, span);
        }
    }
    let (labels, input) = ctx.vector(&expr.expr, grid)?.split();
    let offsets: Vec<f64> = labels.iter().map(offset).collect();
    let columns = Share {
        input,
        ratio,
        offsets: offsets.into_iter(),
    };
    Vector::new(&ctx.memory, labels, columns)
}

struct Share<'q> {
    input: Unlabelled<'q>,
    ratio: Scalar<'q>,
    offsets: std::vec::IntoIter<f64>,
}

impl<'q> Columns<'q> for Share<'q> {
    fn next(&mut self, out: &mut Column<'q>) -> Result<(), EvalError> {
        self.input.next(out)?;
        let offset = self.offsets.next().unwrap_or_default();
        let present = out.present_mut();
        for word in present.used() {
            for step in steps_in(word, present.word(word)) {
                if !is_taken(offset, self.ratio.get(step).clamp(-1.0, 1.0)) {
                    present.remove(step);
                }
            }
        }
        Ok(())
    }
}

fn is_taken(offset: f64, ratio: f64) -> bool {
    if ratio >= 0.0 {
        offset < ratio
    } else {
        offset >= 1.0 + ratio
    }
}

/// Maps a label set to a position in [0, 1]. The position is the xxHash64 of all names and values, each prefixed with
/// its length.
fn offset(labels: &Labels) -> f64 {
    let mut bytes = Vec::with_capacity(labels.as_bytes().len());
    for (name, value) in labels.iter() {
        for text in [name, value] {
            put_length(&mut bytes, text.len());
            bytes.extend_from_slice(text.as_bytes());
        }
    }
    xxh64(&bytes, 0) as f64 / u64::MAX as f64
}

/// Appends a length as one byte, or as 255 followed by three bytes.
fn put_length(bytes: &mut Vec<u8>, length: usize) {
    match u8::try_from(length) {
        Ok(short) if short < 255 => bytes.push(short),
        _ => {
            bytes.push(255);
            bytes.extend_from_slice(&(length as u32).to_le_bytes()[..3]);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_share_and_its_complement_are_everything() {
        for index in 0..200 {
            let labels = Labels::from_pairs([("s", index.to_string().as_str())]).unwrap();
            let offset = offset(&labels);
            assert!((0.0..=1.0).contains(&offset));
            assert!(is_taken(offset, 0.3) != is_taken(offset, -0.7));
            assert!(is_taken(offset, -1.0) && !is_taken(offset, 0.0));
        }
    }

    #[test]
    fn long_lengths_take_four_bytes() {
        let mut bytes = Vec::new();
        put_length(&mut bytes, 254);
        put_length(&mut bytes, 255);
        put_length(&mut bytes, 70_000);
        assert_eq!(bytes, [254, 255, 255, 0, 0, 255, 0x70, 0x11, 0x01]);
    }
}
