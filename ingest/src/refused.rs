//! Series that were refused while a request was read.

use crate::{InvalidReason, SeriesError};

/// Series refused for one reason.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RefusedSeries {
    /// What is wrong with the first of these series.
    pub first: SeriesError,
    /// The number of samples in all of these series, including native histograms. It is 0 if only exemplars were
    /// refused.
    pub samples: u64,
}

/// Records refused samples. `detail` is called only for the first refusal with this reason.
pub(crate) fn refuse(
    refused: &mut Vec<RefusedSeries>,
    reason: InvalidReason,
    samples: u64,
    detail: impl FnOnce() -> String,
) {
    match refused.iter_mut().find(|known| known.first.reason == reason) {
        Some(known) => known.samples += samples,
        None => refused.push(RefusedSeries {
            first: SeriesError {
                reason,
                detail: detail(),
            },
            samples,
        }),
    }
}
