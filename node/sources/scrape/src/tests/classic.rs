use prost::Message as _;
use quorate_ingest::ExpositionFormat;
use quorate_proto::v1::TimeSeries;

use super::samples::last_scrape;

const CONVERT: &str = "convert_classic_histograms_to_nhcb: true";

#[derive(prost::Message)]
struct Request {
    #[prost(message, repeated, tag = "1")]
    series: Vec<TimeSeries>,
}

/// Scrapes the expositions in `pages` one after another. Returns the samples that are stored for the last exposition,
/// and its problems. A timestamp is shown only if it differs from the time of the cycle.
fn stored(keys: &str, format: ExpositionFormat, pages: &[impl AsRef<[u8]>]) -> String {
    let (_, scrape) = last_scrape(keys, format, pages);
    let request = Request::decode(&scrape.samples.all().concat()[..]).unwrap();
    let shown = request.series.iter().map(|series| {
        let own = series
            .labels
            .iter()
            .filter(|it| it.name != "job" && it.name != "instance");
        let mut words: Vec<String> = own.map(|label| label.value.clone()).collect();
        words.extend(series.samples.iter().map(|sample| sample.value.to_string()));
        for it in &series.histograms {
            let bounds = &it.custom_values;
            let counts = &it.positive_counts;
            let sum = it.sum.unwrap();
            let from = it.positive_spans.first().map_or(0, |span| span.offset);
            words.push(format!("{bounds:?} {from}:{counts:?} {sum}"));
            words.extend((it.timestamp != 9).then(|| format!("@{}", it.timestamp)));
            words.extend((it.reset_hint != 0).then(|| "gauge".to_owned()));
        }
        words.extend(series.exemplars.iter().map(|it| format!("#{}", it.timestamp)));
        words.join(" ")
    });
    let all: Vec<String> = shown
        .chain(scrape.error.map(|error| error.to_string()))
        .chain(scrape.warning)
        .collect();
    all.join(" | ")
}

/// Returns an exposition with the histogram `h`. Each of `lines` is the text that follows `h_`, and `<1>` stands for
/// the bucket `le="1"`.
fn page(lines: &[&str]) -> String {
    let lines: Vec<String> = lines.iter().map(|line| format!("h_{line}\n")).collect();
    format!(
        "# TYPE h histogram\n{}",
        lines.concat().replace("_<", "_bucket{le=\"").replace('>', "\"}")
    )
}

#[test]
fn the_series_of_a_histogram_become_one() {
    for (lines, expected) in [
        (
            &["<1> 2", "<2.5> 5", "<+Inf> 6", "sum 7", "count 6"][..],
            "h [1.0, 2.5] 0:[2.0, 3.0, 1.0] 7",
        ),
        (
            &["count 6", "<2> 5", "<-1> 0", "<2.0> 9"],
            "h [-1.0, 2.0] 1:[5.0, 1.0] 0",
        ),
        (&["<1> 0.5", "sum 1"], "h [1.0] 0:[0.5] 1"),
        (&["count 3", "sum 1", "created 5"], "h_created 5 | h [] 0:[3.0] 1"),
        (
            &[
                "count{a=\"x\"} 1",
                "count{a=\"y\"} 2",
                "sum{a=\"x\"} 3",
                "sum{a=\"y\"} 4",
            ],
            "h x [] 0:[1.0] 3 | h y [] 0:[2.0] 4",
        ),
        (
            &["<+Inf> 1 5", "sum 1 5", "count 1 6", "<+Inf> 2 7"],
            "h [] 0:[1.0] 1 @5 | h [] 0:[2.0] 0 @7",
        ),
        (&["bucket 1", "<NaN> 2"], "h_bucket 1 | h_bucket NaN 2"),
        (
            &["<1> 2", "<2> 1"],
            "the histogram h can't be converted: its buckets aren't cumulative counts",
        ),
        (
            &["<+Inf> 2", "count 3"],
            "the histogram h can't be converted: its _count differs from its bucket le=\"+Inf\"",
        ),
    ] {
        assert_eq!(stored(CONVERT, ExpositionFormat::Text, &[page(lines)]), expected);
    }
    let others = "# TYPE s summary\ns_count 1\n# TYPE h histogram\nh_count 2\nx_count 3\n# TYPE g gauge\ng 4";
    assert_eq!(
        stored(CONVERT, ExpositionFormat::Text, &[others]),
        "s_count 1 | x_count 3 | h [] 0:[2.0] 0 | g 4"
    );
}

#[test]
fn keys_and_labels_say_which_forms_are_stored() {
    let label =
        |name, value| format!("relabel_configs: [{{target_label: __{name}__, replacement: '{value}'}}]");
    let classic = "h_bucket 1.0 1 | h_count 2";
    let native = "h [1.0] 0:[1.0, 1.0] 0";
    let both = format!("{classic} | {native}");
    let rename = "{source_labels: [__name__], regex: h, target_label: __name__, replacement: i}";
    for (keys, expected) in [
        (String::new(), classic),
        (label("convert_classic_histograms_to_nhcb", true), native),
        (
            format!(
                "{CONVERT}, {}",
                label("convert_classic_histograms_to_nhcb", false)
            ),
            classic,
        ),
        (
            format!("{CONVERT}, always_scrape_classic_histograms: true"),
            &both,
        ),
        (
            format!("{CONVERT}, {}", label("always_scrape_classic_histograms", true)),
            &both,
        ),
        (
            format!(
                "{CONVERT}, sample_limit: 1, native_histogram_bucket_limit: 2, native_histogram_min_bucket_factor: 4"
            ),
            native,
        ),
        (
            format!("{CONVERT}, native_histogram_bucket_limit: 1"),
            "h has more buckets than native_histogram_bucket_limit=1",
        ),
        (
            format!("{CONVERT}, metric_relabel_configs: [{rename}]"),
            &native.replacen('h', "i", 1),
        ),
    ] {
        assert_eq!(
            stored(&keys, ExpositionFormat::Text, &[page(&["<1> 1", "count 2"])]),
            expected,
            "{keys}"
        );
    }
}

#[test]
fn converted_histograms_have_exemplars_stale_markers_and_a_limit() {
    let text = page(&[
        "<1> 1 # {t=\"a\"} 1 4",
        "<2> 2 # {t=\"b\"} 2",
        "<+Inf> 3 # {t=\"c\"} 3 3",
    ]) + "# EOF";
    assert_eq!(
        stored(CONVERT, ExpositionFormat::OpenMetrics, &[&text]),
        "h [1.0, 2.0] 0:[1.0, 1.0, 1.0] 0 #3000 #4000"
    );
    assert_eq!(
        stored(CONVERT, ExpositionFormat::OpenMetrics, &[&text, "# EOF"]),
        "h NaN"
    );
    for (count, is_refused) in [(10, false), (11, true)] {
        let lines = (0..count).map(|a| format!("h_sum{{a=\"{a}\"}} 0\nh_count{{a=\"{a}\"}} 0\n"));
        let said = stored(
            CONVERT,
            ExpositionFormat::Text,
            &[page(&[]) + &lines.collect::<String>()],
        );
        assert_eq!(said.contains("scrape.max_samples"), is_refused, "{said}");
    }
}

#[test]
fn protobuf_is_converted_unless_its_native_histogram_is_read() {
    let sized = |head: &[u8], bytes: &[u8]| [head, &[bytes.len() as u8][..], bytes].concat();
    // The histogram has 3 observations, of which 2 are in the bucket `le="1"`. The native part has all 3 in its zero
    // bucket.
    let bucket = [&b"\x08\x02\x11"[..], &1_f64.to_le_bytes()].concat();
    let metric = sized(b"\x3a", &sized(b"\x08\x03\x38\x03\x1a", &bucket));
    let page = |kind: u8| [sized(b"", &sized(&[0x0a, 1, b'h', 0x18, kind, 0x22], &metric))];
    let format = |native_histograms| ExpositionFormat::Protobuf {
        native_histograms,
        classic_too: false,
    };
    assert_eq!(stored(CONVERT, format(false), &page(4)), "h [1.0] 0:[2.0, 1.0] 0");
    assert_eq!(
        stored(CONVERT, format(false), &page(5)),
        "h [1.0] 0:[2.0, 1.0] 0 gauge"
    );
    assert_eq!(
        stored(
            &format!("{CONVERT}, always_scrape_classic_histograms: true"),
            format(true),
            &page(4)
        ),
        "h [] 0:[] 0 | h_count 3 | h_sum 0 | h_bucket 1.0 2 | h_bucket +Inf 3"
    );
}
