//! Generates random incidents. All times are multiples of two seconds.

use quorate_alerting::notify::{Alert, Silence, SilenceMatcher, parse_matchers};
use quorate_series::Labels;

/// The length of a scenario. By its end all alerts have resolved, and all notifications were sent.
pub(crate) const SECONDS: i64 = 60;
const STEP_MS: i64 = 2_000;
const CLUSTERS: usize = 50;
/// The number of alert families in each cluster. The alerts of a family differ only in their instance.
const FAMILIES: usize = 5;
const MEMBERS: usize = 4;

pub(crate) struct Scenario {
    /// The updates of alerts. Each is sent at its `updated_at_ms`.
    news: Vec<Alert>,
    pub(crate) silences: Vec<Silence>,
    dice: u64,
}

impl Scenario {
    pub(crate) fn new(seed: u64, begin_ms: i64) -> Scenario {
        let mut scenario = Scenario {
            news: Vec::new(),
            silences: Vec::new(),
            dice: seed,
        };
        for cluster in 0..CLUSTERS {
            let from_ms = begin_ms + scenario.steps_ms(0, 6);
            for family in 0..FAMILIES {
                scenario.add_family(cluster, (cluster * FAMILIES + family) * MEMBERS, from_ms);
            }
            let which = scenario.pick(&["team=\"db\"", "severity!=\"critical\"", "instance=~\".*[1-4]\""]);
            let matchers = parse_matchers(&format!("cluster=\"{cluster}\",{which}")).unwrap();
            let starts_at_ms = from_ms + scenario.steps_ms(0, 8);
            let ends_at_ms = starts_at_ms + scenario.steps_ms(1, 8);
            scenario.silences.push(Silence {
                matchers: matchers.iter().map(SilenceMatcher::from).collect(),
                starts_at_ms,
                ends_at_ms,
                updated_at_ms: begin_ms,
                created_by: "test".into(),
                comment: "works".into(),
            });
        }
        scenario
    }

    pub(crate) fn sent_at(&self, time_ms: i64) -> impl Iterator<Item = &Alert> {
        self.news
            .iter()
            .filter(move |alert| alert.updated_at_ms == time_ms)
    }

    /// Adds a family of alerts, whose first member fires until all other members have begun. This way, a group that the
    /// members share is never emptied and filled again. That matters because Alertmanager keeps the timer of an empty
    /// group for an unpredictable time of up to 30 s.
    fn add_family(&mut self, cluster: usize, first: usize, from_ms: i64) {
        let alertname = self.pick(&["Down", "Slow", "DiskFull", "DiskBroken", "Errors", "Hot"]);
        let severity = self.pick(&["critical", "warning", "info"]);
        let team = self.pick(&["db", "cache", "web", ""]);
        let from_ms = from_ms + self.steps_ms(0, 3);
        let until_ms = from_ms + self.steps_ms(4, 11);
        for member in first..first + MEMBERS {
            let cluster = cluster.to_string();
            let instance = member.to_string();
            let pairs = [
                ("alertname", alertname),
                ("severity", severity),
                ("team", team),
                ("cluster", &cluster),
                ("instance", &instance),
            ];
            let labels =
                Labels::from_pairs(pairs.into_iter().filter(|(_, value)| !value.is_empty())).unwrap();
            if member == first {
                self.fire(&labels, from_ms, until_ms);
                continue;
            }
            let mut starts_at_ms = from_ms + self.steps_ms(0, 3);
            // Only alerts that share their group with other alerts fire more than once.
            let times = if alertname.starts_with("Disk") { 1 } else { 3 };
            for _ in 0..times {
                let ends_at_ms = starts_at_ms + self.steps_ms(1, 5);
                if starts_at_ms < until_ms {
                    self.fire(&labels, starts_at_ms, ends_at_ms);
                }
                starts_at_ms = ends_at_ms + self.steps_ms(1, 4);
            }
        }
    }

    /// Adds one firing of an alert. Some alerts end because they time out, others because their sender says so.
    fn fire(&mut self, labels: &Labels, starts_at_ms: i64, ends_at_ms: i64) {
        let mut alert = Alert {
            labels: labels.clone(),
            annotations: std::sync::Arc::new(
                [("summary".into(), self.pick(&["bad", "worse"]).into())].into(),
            ),
            starts_at_ms,
            ends_at_ms,
            updated_at_ms: starts_at_ms,
            generator_url: "".into(),
        };
        if self.below(3) > 0 {
            self.news.push(Alert {
                ends_at_ms: ends_at_ms + 3_600_000,
                ..alert.clone()
            });
            alert.updated_at_ms = ends_at_ms;
        }
        self.news.push(alert);
    }

    /// Returns a random number below `bound`. It uses Knuth's generator, because the recording needs numbers that no
    /// update of a library changes.
    fn below(&mut self, bound: usize) -> usize {
        self.dice = self
            .dice
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.dice >> 33) as usize % bound
    }

    fn steps_ms(&mut self, min: usize, max: usize) -> i64 {
        (min + self.below(max - min + 1)) as i64 * STEP_MS
    }

    fn pick(&mut self, from: &[&'static str]) -> &'static str {
        from[self.below(from.len())]
    }
}
