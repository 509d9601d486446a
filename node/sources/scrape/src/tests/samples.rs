use std::io::Read as _;

use quorate_ingest::ExpositionFormat;
use quorate_mocks::{MockServer, Response};
use quorate_series::STALE_NAN_BITS;

use super::*;
use crate::fetch::Exposition;
use crate::samples::{Sampler, Scrape};

fn gzipped(page: &[u8], format: ExpositionFormat, max_bytes: usize) -> Exposition {
    let mut body = Vec::new();
    flate2::read::GzEncoder::new(page, flate2::Compression::fast())
        .read_to_end(&mut body)
        .unwrap();
    Exposition {
        body: body.into(),
        is_gzip: true,
        format,
        max_bytes,
    }
}

/// Scrapes the expositions in `pages` one after another. Returns the sampler and the last scrape.
pub(super) fn last_scrape(
    keys: &str,
    format: ExpositionFormat,
    pages: &[impl AsRef<[u8]>],
) -> (Sampler, Scrape) {
    let job = read(keys).unwrap().jobs.remove(0);
    let mut sampler = Sampler::new(job.clone(), target(&job));
    let mut scrape = Scrape::default();
    for page in pages {
        let page = gzipped(page.as_ref(), format, 500);
        scrape = sampler.read(Ok(page), 9, &scrape.live, &OPTIONS);
    }
    scrape.encode();
    (sampler, scrape)
}

/// Scrapes the expositions in `pages` one after another. Returns the samples and the error of the last scrape.
fn scrape(keys: &str, pages: &[&str]) -> (String, String) {
    let (_, scrape) = last_scrape(keys, ExpositionFormat::Text, pages);
    let samples = decode(&scrape.samples.all().concat()).into_iter().map(|it| {
        let value = if it.value.to_bits() == STALE_NAN_BITS {
            "stale".into()
        } else {
            it.value.to_string()
        };
        format!("{}={value}@{}", it.labels.get("__name__").unwrap(), it.time_ms)
    });
    (
        samples.collect::<Vec<_>>().join(" "),
        scrape.error.map(|error| error.to_string()).unwrap_or_default(),
    )
}

#[test]
fn series_that_go_get_one_marker() {
    for (keys, pages, stored) in [
        ("", &["a 1\nb 2", "a -0"][..], "a=-0@9 b=stale@9"),
        ("", &["a 1", "", ""], ""),
        ("", &["a{b=\"1\",c=\"2\"} 1", "a{c=\"2\",b=\"1\"} 2"], "a=2@9"),
        ("", &["a 1\na{} 2\nup 0\nb 1 5\nb 2 6"], "a=1@9 b=1@5 b=2@6"),
        ("", &["a 1 5", ""], ""),
        ("track_timestamps_staleness: true", &["a 1 5", ""], "a=stale@9"),
        ("honor_timestamps: false", &["a 1 5"], "a=1@9"),
    ] {
        assert_eq!(scrape(keys, pages), (stored.into(), String::new()), "{pages:?}");
    }
}

#[test]
fn a_scrape_says_whether_it_has_the_series_of_the_one_before() {
    for (page, is_same) in [
        ("b 2\na 2", true),
        ("a 1", false),
        ("a 1\nc 1", false),
        ("a 1\nb 1\nc 1", false),
    ] {
        let (_, scrape) = last_scrape("", ExpositionFormat::Text, &["a 1\nb 1", page]);
        assert_eq!(scrape.has_same_series, is_same, "{page}");
    }
}

#[test]
fn only_a_small_page_of_cached_series_is_read_on_an_async_worker() {
    let padded = |bytes: usize| format!("a 2\n#{}", " ".repeat(bytes - 5));
    for (page, is_small, samples) in [
        ("a 2\nb 2".to_owned(), true, 2),
        ("a 2\nc 2".to_owned(), false, 3),
        ("a 2\nb x".to_owned(), false, 2),
        (padded(256 << 10), true, 2),
        (padded((256 << 10) + 1), false, 2),
    ] {
        let (mut sampler, before) = last_scrape("", ExpositionFormat::Text, &["a 1\nb 1"; 2]);
        let exposition = gzipped(page.as_bytes(), ExpositionFormat::Text, 1 << 20);
        let small = sampler.read_small(&exposition, 9, &before.live, &OPTIONS);
        assert_eq!(small.is_some(), is_small, "{page:.20}");
        // A pass that gave up leaves no state behind that changes the next pass.
        let mut scrape = small.unwrap_or_else(|| sampler.read(Ok(exposition), 9, &before.live, &OPTIONS));
        scrape.encode();
        assert_eq!(
            decode(&scrape.samples.all().concat()).len(),
            samples,
            "{page:.20}"
        );
    }
}

#[test]
fn external_labels_fill_in_what_a_series_lacks() {
    let reading = Reading {
        folder: "/".into(),
        allowed: None,
        checks_logins: false,
        environment: None,
    };
    let read = |labels| {
        ScrapeConfig::read(
            &format!(
                "global: {{external_labels: {labels}}}\nscrape_configs: [{{job_name: j, label_limit: 4}}]"
            ),
            &reading,
        )
    };
    let job = read("{site: x, zone: z}").unwrap().jobs.remove(0);
    let page = Exposition {
        body: "a 1\nb{site=\"own\"} 1\nup 0".into(),
        is_gzip: false,
        format: ExpositionFormat::Text,
        max_bytes: 100,
    };
    let mut sampler = Sampler::new(job.clone(), target(&job));
    let mut scrape = sampler.read(Ok(page), 9, &Default::default(), &OPTIONS);
    sampler.add_report(&mut scrape, 9);
    let stored = decode(&scrape.samples.all().concat());
    let sites: Vec<_> = stored.iter().map(|it| it.labels.get("site").unwrap()).collect();
    assert_eq!(sites, ["x", "own", "x", "x", "x", "x"]);
    assert!(read("{job: x}").is_err() && read("{site: $SITE}").is_err());
}

#[test]
fn a_page_over_a_limit_counts_as_empty() {
    for (keys, page, said) in [
        ("sample_limit: 1", "a 1\nb 1", "sample_limit exceeded: 2 > 1"),
        ("label_limit: 3", "a{b=\"c\"} 1", "label_limit"),
        (
            "label_name_length_limit: 8",
            "a{very_long=\"c\"} 1",
            "label_name_length_limit",
        ),
        (
            "label_value_length_limit: 9",
            "a_long_name 1",
            "label_value_length_limit",
        ),
        ("metric_name_validation_scheme: legacy", "{\"a.b\"} 1", "legacy"),
        ("", &"a 1\n".repeat(11), "scrape.max_samples"),
        ("", &"\n".repeat(501), "longer than 500 bytes"),
        ("", "a 1\nb x", "line 2"),
    ] {
        let (stored, error) = scrape(keys, &["a 1", page]);
        assert!(
            stored == "a=stale@9" && error.contains(said),
            "{keys}: {stored} {error}"
        );
    }
}

#[tokio::test]
async fn only_an_empty_page_needs_no_content_type() {
    let job = read("").unwrap().jobs.remove(0);
    for page in ["", "a 1"] {
        let mut target = Target::clone(&target(&job));
        target.url = MockServer::start(move |_| Response::new(200, page)).url("/");
        match crate::fetch::fetch(&job, &target, std::time::Duration::from_secs(60), 100).await {
            Ok(_) => assert_eq!(page, ""),
            Err(error) => assert!(
                !page.is_empty() && error.to_string().contains("Content-Type"),
                "{error}"
            ),
        }
    }
}

#[test]
fn the_report_counts_as_prometheus_does() {
    // The expected numbers are, in order: `up`, scraped samples, kept samples, added series, and bytes.
    for (pages, expected) in [
        (&["a 1\na 2\n# EOF"][..], [1, 2, 2, 1, 13]),
        (&["a 1 5\na 2 6\n# EOF"], [0, 2, 2, 0, 17]),
        (&["a 1"], [0, 1, 1, 0, 3]),
        (&[""], [1, 0, 0, 0, 0]),
        (&["a 1\n# EOF", "<html>", "a 1\n# EOF"], [1, 1, 1, 0, 9]),
        (&["a 1\n# EOF", "b 1\n# EOF", "a 1\n# EOF"], [1, 1, 1, 1, 9]),
    ] {
        let keys = "sample_limit: 1, extra_scrape_metrics: true";
        let (sampler, mut scrape) = last_scrape(keys, ExpositionFormat::OpenMetrics, pages);
        sampler.add_report(&mut scrape, 9);
        let stored = decode(&scrape.samples.all().concat());
        let found = [0_usize, 2, 3, 4, 7].map(|index| {
            let series = &sampler.report[index];
            stored.iter().find(|it| it.labels == *series).unwrap().value as i32
        });
        assert_eq!(found, expected, "{pages:?}");
    }
}

#[test]
fn a_label_in_conflict_moves_aside_unless_it_is_honored() {
    for (keys, page, expected) in [
        ("", r#"a{job="x"} 1"#, ["j", "x", ""]),
        ("", r#"a{job=""} 1"#, ["j", "", ""]),
        ("", r#"a{job="x",exported_job="y"} 1"#, ["j", "y", "x"]),
        ("honor_labels: true", r#"a{job="x"} 1"#, ["x", "", ""]),
        ("honor_labels: true", r#"a{job=""} 1"#, ["", "", ""]),
    ] {
        let (_, scrape) = last_scrape(keys, ExpositionFormat::Text, &[page]);
        let series = scrape.live.iter().next().unwrap();
        let names = ["job", "exported_job", "exported_exported_job"];
        let found = names.map(|name| series.get(name).unwrap_or_default());
        assert_eq!(found, expected, "{keys} {page}");
    }
}

#[test]
fn native_histograms_get_as_coarse_as_the_job_says() {
    let sized = |bytes: &[u8]| [&[bytes.len() as u8][..], bytes].concat();
    let behind = |head: &[u8], message: &[u8]| [head.to_vec(), sized(message)].concat();
    // The histogram has count 7, schema 3, and the bucket counts 1, 2, 0 and 4, starting at index 0.
    let metric = behind(
        b"\x3a",
        b"\x08\x07\x28\x06\x62\x02\x10\x04\x6a\x04\x02\x02\x03\x08",
    );
    let page = sized(&behind(b"\x0a\x01h\x18\x04\x22", &metric));
    let format = ExpositionFormat::Protobuf {
        native_histograms: true,
        classic_too: false,
    };
    for (key, expected) in [
        ("bucket_limit: 0", "3 [] [1, 1, -2, 4]"),
        ("bucket_limit: 3", "3 [1.0, 2.0, 4.0]"),
        ("bucket_limit: 2", "1 [1.0, 6.0]"),
        ("bucket_limit: 1", "h has more buckets than"),
        ("min_bucket_factor: 1", "3 [] [1, 1, -2, 4]"),
        ("min_bucket_factor: 1.03", "3 [1.0, 2.0, 4.0]"),
        ("min_bucket_factor: 1.15", "2 [1.0, 2.0, 4.0]"),
        ("min_bucket_factor: 4", "-1 [1.0, 6.0]"),
        ("min_bucket_factor: 99999", "-4 [1.0, 6.0]"),
    ] {
        let (_, scrape) = last_scrape(
            &format!("native_histogram_{key}"),
            format,
            std::slice::from_ref(&page),
        );
        let request = scrape.samples.all().concat();
        let mut batch = quorate_ingest::Batch::new();
        let limits = quorate_ingest::DecodeLimits::DEFAULT;
        quorate_ingest::decode_write_request(&request, &limits, &mut batch).unwrap();
        let found = match batch.get(0).and_then(|series| series.histograms().next()) {
            Some(it) => format!("{} {:?} {:?}", it.schema, it.positive_counts, it.positive_deltas),
            None => scrape.error.unwrap().to_string(),
        };
        assert!(found.starts_with(expected), "{key}: {found}");
    }
}
