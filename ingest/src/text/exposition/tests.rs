use proptest::prelude::*;

use super::*;
use crate::wire::{fixed64_key, len_key, put_varint, varint_key};

impl ExpositionReader for Vec<String> {
    fn sample(&mut self, sample: &ExpositionSample<'_>) -> Result<(), ExpositionError> {
        let mut words: Vec<String> = sample
            .labels()?
            .into_iter()
            .map(|(_, value)| value.into())
            .collect();
        words.push(match sample.value {
            ExpositionValue::Float(value) => format!("={value}"),
            ExpositionValue::Histogram(it) => format!(
                "={:?} {} {} {:?}",
                it.count, it.schema, it.positive_spans[0].offset, it.positive_deltas
            ),
        });
        words.extend(sample.timestamp_ms.map(|ms| format!("@{ms}")));
        words.extend(
            sample
                .exemplars
                .iter()
                .map(|it| format!("#{} {:?}", it.value, it.timestamp_ms)),
        );
        self.push(words.join(" "));
        Ok(())
    }

    fn description(&mut self, _: TextDescription<'_>) {}
}

fn read(body: impl AsRef<[u8]>, format: ExpositionFormat) -> Result<Vec<String>, String> {
    let mut lines = Vec::new();
    read_exposition(body.as_ref(), format, &mut lines).map_err(|error| error.to_string())?;
    Ok(lines)
}

const OPENMETRICS: &str = "# TYPE h histogram\nh_bucket{le=\"1\"} 2 # {id=\"x\"} 0.5 7.25\n# TYPE g gauge\n\
                           g{le=\"1\",a=\"} \\\"ä\"} 3 1.5\n{\"a.b\"} NaN\n# EOF\n";

#[test]
fn both_text_formats_are_read() {
    let found = read(OPENMETRICS, ExpositionFormat::OpenMetrics).unwrap();
    assert_eq!(
        found,
        [
            "h_bucket 1.0 =2 #0.5 Some(7250)",
            "g 1 } \"ä =3 @1500",
            "a.b =NaN"
        ]
    );
    let found = read(
        "\u{feff}# note\r\n a {b=\"c\",}\t1 15\r\n\nb -Inf",
        ExpositionFormat::Text,
    )
    .unwrap();
    assert_eq!(found, ["a c =1 @15", "b =-inf"]);
}

#[test]
fn errors_name_their_line() {
    for (body, format, said) in [
        (
            &b"a 1\n"[..],
            ExpositionFormat::OpenMetrics,
            "doesn't end with # EOF",
        ),
        (b"# EOF\na 1", ExpositionFormat::OpenMetrics, "text after # EOF"),
        (b"a 1\na{b=\"\xff\"} 1", ExpositionFormat::Text, "not UTF-8"),
        (
            b"a 1\na{b=\"c} 1",
            ExpositionFormat::Text,
            "without closing quote",
        ),
        (
            b"a 1\na{b=\"c\",b=\"d\"} 1",
            ExpositionFormat::Text,
            "occurs already",
        ),
        (b"a 1\na 1 # {} 1", ExpositionFormat::Text, "timestamp"),
        (b"a 1\ndisk-1 5", ExpositionFormat::Text, "expected a blank"),
        (b"\n<html>", ExpositionFormat::Text, "expected a metric name"),
    ] {
        let error = read(body, format).unwrap_err();
        assert!(error.starts_with("line 2") && error.contains(said), "{error}");
    }
}

#[test]
fn bounds_are_spelled_as_openmetrics_does() {
    for text in [
        "0.0",
        "-1.0",
        "0.0001",
        "1e-05",
        "100000.0",
        "1e+06",
        "1.048576e+06",
        "1e+100",
        "+Inf",
        "NaN",
    ] {
        assert_eq!(show_bound(text.parse().unwrap()), text);
    }
}

fn keyed(key: u32, number: u64) -> Vec<u8> {
    let mut out = Vec::new();
    put_varint(&mut out, key.into());
    put_varint(&mut out, number);
    out
}

fn histogram_body() -> Vec<u8> {
    let int = |field, number| keyed(varint_key(field), number);
    let double = |field, number: f64| [&[fixed64_key(field) as u8][..], &number.to_le_bytes()].concat();
    let bytes = |field, bytes: &[u8]| [&keyed(len_key(field), bytes.len() as u64), bytes].concat();
    let message = |field, parts: &[Vec<u8>]| bytes(field, &parts.concat());
    let exemplar = message(
        3,
        &[double(2, 0.5), message(3, &[int(1, 7), int(2, 250_000_000)])],
    );
    let bucket = message(3, &[int(1, 2), double(2, 1.0), exemplar]);
    let span = message(12, &[int(1, 1), int(2, 2)]);
    let histogram = message(
        7,
        &[
            int(1, 3),
            double(2, 4.5),
            bucket,
            int(5, 6),
            span,
            bytes(13, &[4]),
            int(13, 1),
        ],
    );
    let label = message(1, &[bytes(1, b"a"), bytes(2, b"\\n\"")]);
    message(1, &[bytes(1, b"h"), int(3, 4), message(4, &[label, histogram])]).split_off(1)
}

fn protobuf(native_histograms: bool, classic_too: bool) -> ExpositionFormat {
    ExpositionFormat::Protobuf {
        native_histograms,
        classic_too,
    }
}

#[test]
fn a_histogram_is_native_or_classic_or_both() {
    let both = [
        r#"h \n" =Int(3) 3 -1 [2, -1] #0.5 Some(7250)"#,
        r#"h_count \n" =3"#,
        r#"h_sum \n" =4.5"#,
        r#"h_bucket \n" 1.0 =2 #0.5 Some(7250)"#,
        r#"h_bucket \n" +Inf =3"#,
    ];
    let body = histogram_body();
    assert_eq!(read(&body, protobuf(true, true)).unwrap(), both);
    assert_eq!(read(&body, protobuf(true, false)).unwrap(), both[..1]);
    assert_eq!(read(&body, protobuf(false, false)).unwrap(), both[1..]);
    for length in 1..body.len() {
        assert!(read(&body[..length], protobuf(true, true)).is_err());
    }
}

/// Looks at all labels, and keeps nothing.
struct LabelVisitor;

impl ExpositionReader for LabelVisitor {
    fn sample(&mut self, sample: &ExpositionSample<'_>) -> Result<(), ExpositionError> {
        Ok(sample.labels().map(drop)?)
    }

    fn description(&mut self, _: TextDescription<'_>) {}
}

proptest! {
    #[test]
    fn no_damage_makes_a_reader_panic(damage in prop::collection::vec(any::<(usize, u8)>(), 1..4)) {
        for mut body in [histogram_body(), OPENMETRICS.into()] {
            let length = body.len();
            damage.iter().for_each(|(at, byte)| body[at % length] = *byte);
            for format in [ExpositionFormat::Text, ExpositionFormat::OpenMetrics, protobuf(true, true)] {
                let _any = read_exposition(&body, format, &mut LabelVisitor);
            }
        }
    }

    /// The fast scan for the end of a series must find the same end as the full parser.
    #[test]
    fn the_quick_way_agrees_with_the_parser(line in r#"a? ?\{(b="[a\\"{} ]{0,4}",?){0,2}\} 1"#) {
        let slow = crate::parse_text(&line, 0).ok().map(|samples| {
            let values: Vec<&str> = samples[0].label_pairs().map(|(_, value)| value).collect();
            vec![format!("{} =1", values.join(" "))]
        });
        prop_assert_eq!(read(&line, ExpositionFormat::Text).ok(), slow);
    }
}
