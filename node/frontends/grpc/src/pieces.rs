//! Splits responses into messages that every client accepts. By default, clients refuse more than 4 MiB.

use prost::Message;
use quorate_proto::v1;

/// The target size of a message. An item that is larger than this gets a message of its own.
const MESSAGE_BYTES: usize = 1 << 20;
/// A series is split only if its samples are larger than this. Its labels can add another 1 MiB.
const SERIES_BYTES: usize = 2 << 20;
/// The maximum encoded size of a float with its timestamp.
const SAMPLE_BYTES: usize = 18;
/// The maximum encoding overhead of an item, beyond its content.
const TAG_BYTES: usize = 6;

/// Groups `items` into messages. Yields the items of each message, and whether that message is the last. There is at
/// least one message.
pub(super) fn pack<T: Message>(items: impl Iterator<Item = T>) -> impl Iterator<Item = (Vec<T>, bool)> {
    let mut items = items
        .map(|item| (item.encoded_len() + TAG_BYTES, item))
        .peekable();
    let mut is_last = false;
    std::iter::from_fn(move || {
        if is_last {
            return None;
        }
        let mut packed = Vec::new();
        let mut bytes = 0;
        while let Some((more, item)) = items.next_if(|(more, _)| bytes == 0 || bytes + more <= MESSAGE_BYTES)
        {
            bytes += more;
            packed.push(item);
        }
        is_last = items.peek().is_none();
        Some((packed, is_last))
    })
}

/// Splits a large series into pieces that follow each other in time. A small series stays in one piece.
pub(super) fn cut(series: v1::MatrixSeries) -> Vec<v1::MatrixSeries> {
    let histogram_bytes = |histogram: &v1::Histogram| histogram.encoded_len() + TAG_BYTES;
    let all_histograms: usize = series.histograms.iter().map(histogram_bytes).sum();
    if series.timestamps.len() * SAMPLE_BYTES + all_histograms <= SERIES_BYTES {
        return vec![series];
    }
    let mut numbers = series.timestamps.into_iter().zip(series.value_bits).peekable();
    let mut histograms = series.histograms.into_iter().peekable();
    let mut pieces = Vec::new();
    while numbers.peek().is_some() || histograms.peek().is_some() {
        let mut piece = v1::MatrixSeries::default();
        let mut bytes = 0;
        while bytes < MESSAGE_BYTES {
            let next_histogram = histograms.peek().map(|histogram| histogram.timestamp);
            if let Some((at, bits)) = numbers.next_if(|(at, _)| next_histogram.is_none_or(|next| *at < next))
            {
                piece.timestamps.push(at);
                piece.value_bits.push(bits);
                bytes += SAMPLE_BYTES;
            } else if let Some(histogram) = histograms.next() {
                bytes += histogram_bytes(&histogram);
                piece.histograms.push(histogram);
            } else {
                break;
            }
        }
        piece.labels.clone_from(&series.labels);
        pieces.push(piece);
    }
    pieces
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nothing_is_one_empty_message() {
        assert_eq!(
            pack(std::iter::empty::<String>()).collect::<Vec<_>>(),
            [(vec![], true)]
        );
    }

    #[test]
    fn a_long_series_with_the_longest_labels_comes_in_small_messages_in_time_order() {
        let histogram = |timestamp| v1::Histogram {
            timestamp,
            positive_counts: vec![1.0; 200],
            ..v1::Histogram::default()
        };
        let series = v1::MatrixSeries {
            labels: vec![v1::Label {
                name: "a".into(),
                value: "x".repeat(1 << 20),
            }],
            timestamps: (0..400_000).map(|at| i64::MAX / 2 + at * 2).collect(),
            value_bits: (0..400_000).collect(),
            histograms: (0..4_000)
                .map(|at| histogram(i64::MAX / 2 + at * 200 + 1))
                .collect(),
        };
        let mut joined = v1::MatrixSeries::default();
        let mut newest = 0;
        for (pieces, _) in pack(cut(series.clone()).into_iter()) {
            assert!(pieces.iter().map(Message::encoded_len).sum::<usize>() < 3 << 20);
            for piece in pieces {
                let histograms = piece.histograms.iter().map(|histogram| &histogram.timestamp);
                let times: Vec<i64> = piece.timestamps.iter().chain(histograms).copied().collect();
                assert!(times.iter().all(|at| *at > newest));
                newest = times.into_iter().max().unwrap();
                joined.labels = piece.labels;
                joined.timestamps.extend(piece.timestamps);
                joined.value_bits.extend(piece.value_bits);
                joined.histograms.extend(piece.histograms);
            }
        }
        assert!(joined == series);
    }
}
