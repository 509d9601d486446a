//! A direct encoder of protobuf and of remote write 1.0. It is deterministic, and cheap enough not to disturb a measurement.

/// Appends a series with its samples (milliseconds since the Unix epoch, value) to a `WriteRequest`.
pub(crate) fn put_series(body: &mut Vec<u8>, labels: &[u8], samples: impl Iterator<Item = (i64, f64)>) {
    let mut series = labels.to_vec();
    for (t, value) in samples {
        // The second byte is filled in below with the sample's length. One byte is enough, because the length is always
        // below 128.
        let start = series.len();
        let [a, b, c, d, e, f, g, h] = value.to_le_bytes();
        series.extend_from_slice(&[0x12, 0, 0x09, a, b, c, d, e, f, g, h, 0x10]);
        put_varint(&mut series, t as u64);
        series[start + 1] = (series.len() - start - 2) as u8;
    }
    body.push(0x0a);
    put_varint(body, series.len() as u64);
    body.extend_from_slice(&series);
}

/// Encodes labels as fields of a `TimeSeries`. The caller must pass them sorted by name.
pub(crate) fn encode_labels<'a>(labels: impl IntoIterator<Item = (&'a str, &'a str)>) -> Vec<u8> {
    let mut out = Vec::new();
    for (name, value) in labels {
        let mut label = Vec::new();
        for (tag, text) in [(0x0a, name), (0x12, value)] {
            label.push(tag);
            put_varint(&mut label, text.len() as u64);
            label.extend_from_slice(text.as_bytes());
        }
        out.push(0x0a);
        put_varint(&mut out, label.len() as u64);
        out.extend_from_slice(&label);
    }
    out
}

/// A base-128 varint.
pub(crate) fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Encodes a length-delimited protobuf field with this field number. Its content is the concatenation of `pieces`.
pub(crate) fn message(number: u8, pieces: &[&[u8]]) -> Vec<u8> {
    let length: usize = pieces.iter().map(|piece| piece.len()).sum();
    let mut out = Vec::with_capacity(length + 4);
    out.push(number << 3 | 2);
    put_varint(&mut out, length as u64);
    pieces.iter().for_each(|piece| out.extend_from_slice(piece));
    out
}

/// A field that holds a `KeyValue` of OTLP.
pub(crate) fn attribute(field: u8, key: &str, value: &[u8]) -> Vec<u8> {
    message(field, &[&message(1, &[key.as_bytes()]), &message(2, &[value])])
}

/// An `AnyValue` of OTLP with a string.
pub(crate) fn text(text: &str) -> Vec<u8> {
    message(1, &[text.as_bytes()])
}

/// An `AnyValue` of OTLP with an integer.
pub(crate) fn integer(number: u64) -> Vec<u8> {
    let mut value = vec![0x18];
    put_varint(&mut value, number);
    value
}
