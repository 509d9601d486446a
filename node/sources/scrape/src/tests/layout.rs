use hashbrown::HashSet;
use proptest::collection::vec;
use proptest::prelude::{any, proptest};
use proptest::sample::select;
use quorate_ingest::ExpositionFormat;

use super::*;
use crate::fetch::Exposition;
use crate::samples::{Sampler, Scrape};

const KEYS: &[&str] = &[
    "",
    "sample_limit: 2",
    "honor_labels: true",
    "honor_timestamps: false",
    "convert_classic_histograms_to_nhcb: true",
    "metric_relabel_configs: [{action: labeldrop, regex: x}]",
];

/// Lines of an exposition, in which `$` stands for a value. Many of the series share a prefix.
const LINES: &[&str] = &[
    "a $",
    "a\u{a0}$\r",
    "a1 $",
    "a-$",
    "a{} $",
    "a {x=\"1\"} $",
    "a{x=\"1\"}$",
    "a{x=\"1\",job=\"}\"} $",
    "a $ 5",
    "a $ # {} 1",
    "a x",
    " b -$",
    "up $",
    "# HELP a $",
    "# TYPE h histogram",
    "h_bucket{le=\"1\"} $",
    "",
];

/// Reads an exposition as a scrape loop does, and adds the report series.
fn scrape(sampler: &mut Sampler, page: &str, time_ms: i64, before: &HashSet<Labels>) -> Scrape {
    let exposition = Exposition {
        body: page.to_owned().into(),
        is_gzip: false,
        format: if page.ends_with("# EOF") {
            ExpositionFormat::OpenMetrics
        } else {
            ExpositionFormat::Text
        },
        max_bytes: 1_000,
    };
    let small = sampler.read_small(&exposition, time_ms, before, &OPTIONS);
    let mut scrape = small.unwrap_or_else(|| sampler.read(Ok(exposition), time_ms, before, &OPTIONS));
    sampler.add_report(&mut scrape, time_ms);
    scrape
}

fn sampler(keys: &str) -> Sampler {
    let job = read(keys).unwrap().jobs.remove(0);
    Sampler::new(job.clone(), target(&job))
}

#[test]
fn from_the_third_scrape_on_only_values_are_read() {
    let mut sampler = sampler("");
    let mut before = Arc::<HashSet<Labels>>::default();
    for number in 1..6 {
        let page = format!("# TYPE a gauge\na {number}\na 0\nup 1\nb{{x=\"1\"}} 2\n");
        let live = scrape(&mut sampler, &page, number, &before).live;
        assert_eq!(Arc::ptr_eq(&live, &before), number >= 3, "{number}");
        before = live;
    }
}

proptest! {
    #[test]
    fn a_layout_changes_no_result(
        keys in select(KEYS),
        lines in vec(select(LINES), 4),
        end in select(&["", "\n", "\n# EOF"][..]),
        changes in vec((0..12_usize, select(LINES), 0..8_u8, any::<i64>()), 30),
    ) {
        let mut lines = lines;
        let mut warm = sampler(keys);
        let mut cold = sampler(keys);
        let mut before = Arc::<HashSet<Labels>>::default();
        for (number, (position, line, chance, time_ms)) in changes.into_iter().enumerate() {
            if position < lines.len() {
                lines[position] = line;
            }
            let page = lines.join("\n").replace('$', &number.to_string()) + end;
            // A layout is used only if `before` is the same allocation that its scrape returned, so the clone forces a
            // full read.
            let expected = scrape(&mut cold, &page, time_ms, &HashSet::clone(&before));
            let mut found = scrape(&mut warm, &page, time_ms, &before);
            found.encode();
            let outcome = |it: &Scrape| {
                let requests = (it.samples.all().to_vec(), it.metadata.all().to_vec());
                let problems = (it.error.as_ref().map(ToString::to_string), it.warning.clone());
                (requests, problems, it.has_same_series, it.has_foreign_series)
            };
            assert_eq!(outcome(&found), outcome(&expected), "{page}");
            assert!(found.live == expected.live, "{page}");
            // Now and then keep the old `before`, as if this scrape had not been stored.
            if chance > 0 {
                before = found.live;
            }
        }
    }
}
