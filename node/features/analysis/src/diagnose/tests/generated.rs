//! Measures diagnoses on the incidents of a simulated shop, in which faults spread to the callers.
//!
//! This test is a holdout: the method has not been tuned to its results. Keep it that way, and tune on other data.

use std::collections::BTreeMap;
use std::ops::Range;

use quorate_analysis_api::diagnose::{Diagnosis, Subject};
use quorate_statistics::random::Random;

use super::world::{ONSET_MS, World, params};

/// Each service with the index of its caller. The services from [`FIRST_LEAF`] on call no other.
const SERVICES: [(&str, Option<usize>); 8] = [
    ("front", None),
    ("mail", None),
    ("api", Some(0)),
    ("search", Some(0)),
    ("db", Some(2)),
    ("cache", Some(2)),
    ("bank", Some(2)),
    ("index", Some(3)),
];
const FIRST_LEAF: usize = 4;
const FAULTS: [Fault; 4] = [Fault::Slow, Fault::Failing, Fault::Crash, Fault::Leak];
const RUNS: u64 = 40;
const ALWAYS: Range<i64> = i64::MIN / 2..i64::MAX / 2;

#[derive(Debug, Clone, Copy, PartialEq)]
enum Fault {
    Slow,
    Failing,
    /// One of the two pods dies.
    Crash,
    /// Memory and latency grow, starting ten minutes before the onset.
    Leak,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Setting {
    Plain,
    /// All pods are 8 to 30 minutes old.
    Young,
    /// The pods of the front end and of one more service were replaced in the last 15 minutes.
    Rollout,
    /// Nothing was scraped for 1 to 4 minutes, within the last 15.
    Gap,
    /// Another service had a fault of three times the size, which ended 6 to 30 minutes earlier or still continues.
    EarlierFault,
    /// The cause is a service without series, which the front end calls.
    Unmonitored,
    NoFault,
}

/// A fault of a service. Times are seconds from the onset.
struct Injected {
    fault: Fault,
    service: usize,
    during: Range<i64>,
    size: f64,
}

impl Injected {
    /// Returns the seconds that the fault adds to a request of `service`, and the share of those requests that it makes
    /// fail.
    fn effect(&self, service: usize, second: i64) -> (f64, f64) {
        let mut at = Some(self.service);
        let mut size = self.size;
        while let Some(callee) = at.filter(|at| *at != service) {
            // Only some of a caller's requests reach the callee.
            at = SERVICES[callee].1;
            size *= 0.6;
        }
        match self.fault {
            _ if at.is_none() || !self.during.contains(&second) => (0.0, 0.0),
            Fault::Slow => (0.1 * size, 0.0),
            Fault::Leak => (0.1 * size * (second - self.during.start) as f64 / 600.0, 0.0),
            Fault::Crash if service == self.service => (0.0, 0.0),
            Fault::Failing | Fault::Crash => (0.0, (0.03 * size).min(1.0)),
        }
    }
}

struct Shop {
    world: World,
    random: Random,
    faults: Vec<Injected>,
    gap: Range<i64>,
    /// The requests per second at each sample. The rate wanders at random.
    traffic: Vec<f64>,
}

impl Shop {
    fn between(&mut self, low: f64, high: f64) -> f64 {
        low + (high - low) * self.random.unit()
    }

    fn minutes(&mut self, low: f64, high: f64) -> i64 {
        (60.0 * self.between(low, high)) as i64
    }

    fn normal(&mut self) -> f64 {
        (0..12).map(|_| self.random.unit()).sum::<f64>() - 6.0
    }

    /// Returns a random count with roughly a Poisson distribution.
    fn count(&mut self, mean: f64) -> f64 {
        if mean > 20.0 {
            return (mean + mean.sqrt() * self.normal()).round().max(0.0);
        }
        let mut count = 0.0;
        let mut product = self.random.unit();
        while product > (-mean).exp() {
            count += 1.0;
            product *= self.random.unit();
        }
        count
    }

    fn add_pod(&mut self, service: usize, pod: usize, life: Range<i64>) {
        let interval_s = self.world.interval_ms / 1_000;
        // Half of the services never fail by themselves, so their error counter only appears with their first error.
        let usual_errors = if service.is_multiple_of(2) { 0.002 } else { 0.0 };
        let usual_latency = if service < FIRST_LEAF { 0.1 } else { 0.03 };
        let mut totals = [0.0; 4];
        let mut garbage = self.random.unit();
        let mut rows = Vec::new();
        for (nth, traffic) in self.world.samples.clone().zip(self.traffic.clone()) {
            let second = nth * interval_s;
            let of_own = |fault| {
                let mut faults = self.faults.iter();
                faults
                    .find(|one| (one.fault, one.service) == (fault, service) && one.during.contains(&second))
            };
            let is_down = pod.is_multiple_of(2) && of_own(Fault::Crash).is_some();
            let leaked = of_own(Fault::Leak).map_or(0.0, |leak| (second - leak.during.start) as f64 / 600.0);
            let effects = self.faults.iter().map(|one| one.effect(service, second));
            let (delay, failing) = effects.fold((0.0, 0.0), |sum, one| (sum.0 + one.0, sum.1 + one.1));
            let age_s = (second - life.start).max(0) as f64;
            let cold = (-age_s / 60.0).exp();
            let latency = (usual_latency * (1.0 + cold) + delay) * (0.15 * self.normal()).exp();
            let requests = self.count(traffic * interval_s as f64);
            let errors = self.count(requests * (usual_errors + failing)).min(requests);
            let busy = requests * 0.004 * (0.1 * self.normal()).exp();
            garbage = (garbage + self.between(0.0, 0.4)).fract();
            if life.contains(&second) && !is_down {
                for (total, more) in
                    totals
                        .iter_mut()
                        .zip([requests - errors, errors, requests * latency, busy])
                {
                    *total += more;
                }
            }
            let [good, bad, seconds, cpu] = totals;
            let memory = 2e8 * (1.2 - cold + 0.2 * garbage + leaked);
            let bad_if_any = if bad > 0.0 { bad } else { f64::NAN };
            let in_flight = self.count(traffic * latency);
            let mut row = [1.0, good, bad_if_any, seconds, good + bad, cpu, memory, in_flight];
            if !life.contains(&second) || self.gap.contains(&second) {
                row.fill(f64::NAN);
            } else if is_down {
                row.fill(f64::NAN);
                row[0] = 0.0;
            }
            rows.push(row);
        }
        let job = SERVICES[service].0;
        let first = self.world.samples.start;
        let names = [
            "up{",
            "requests_total{code=\"200\",",
            "requests_total{code=\"500\",",
            "request_seconds_sum{",
            "request_seconds_count{",
            "cpu_seconds_total{",
            "memory_bytes{",
            "requests_in_flight{",
        ];
        for (column, name) in names.into_iter().enumerate() {
            let selector = format!("{name}job={job:?},pod=\"{job}-{pod}\"}}");
            self.world
                .gauge(&selector, 0.0, |nth| rows[(nth - first) as usize][column]);
        }
    }
}

/// Returns a shop, the expression of its front end's alert, the approximate time at which the expression's value
/// changed, and the culprit.
fn incident(setting: Setting, run: u64) -> (World, String, i64, &'static str) {
    let mut random = Random::new(run * 16 + setting as u64);
    let interval_s = *random.pick(&[15, 15, 30]);
    let after_s = 120 + random.below(480) as i64;
    let mut shop = Shop {
        world: World::new(interval_s, -5_400 / interval_s..after_s / interval_s + 1),
        random,
        faults: Vec::new(),
        gap: 0..0,
        traffic: Vec::new(),
    };
    let mut level = 0.0;
    for _ in shop.world.samples.clone() {
        level = 0.98 * level + 0.02 * shop.normal();
        shop.traffic.push(20.0 * level.exp());
    }
    let fault = FAULTS[run as usize % FAULTS.len()];
    let leaves = SERVICES.len() - FIRST_LEAF;
    let leaf = shop.random.below(leaves as u64) as usize;
    let size = shop.between(0.0, 2.5).exp();
    let mut injected = Injected {
        fault,
        service: FIRST_LEAF + leaf,
        during: if fault == Fault::Leak { -600 } else { 0 }..ALWAYS.end,
        size,
    };
    let is_of_errors = matches!(fault, Fault::Failing | Fault::Crash);
    let brief_fault = if is_of_errors { Fault::Failing } else { Fault::Slow };
    match setting {
        Setting::Gap => {
            let end = -shop.minutes(0.0, 11.0);
            shop.gap = end - shop.minutes(1.0, 4.0)..end;
        }
        Setting::EarlierFault => {
            let end = -shop.minutes(6.0, 30.0);
            let start = end - shop.minutes(2.0, 10.0);
            let end = *shop.random.pick(&[end, ALWAYS.end]);
            shop.faults.push(Injected {
                fault: brief_fault,
                service: FIRST_LEAF + (leaf + 1) % leaves,
                during: start..end,
                size: 3.0 * size,
            });
        }
        Setting::Unmonitored => (injected.fault, injected.service) = (brief_fault, 0),
        Setting::NoFault => injected.size = 0.0,
        _ => {}
    }
    shop.faults.extend((injected.size > 0.0).then_some(injected));
    let born = -shop.minutes(8.0, 30.0);
    let replaced = 1 + shop.random.below(7) as usize;
    for service in 0..SERVICES.len() {
        let rollout = -shop.minutes(1.0, 15.0);
        for pod in 0..2 {
            let at = rollout + 45 * pod as i64;
            match setting {
                Setting::Young => shop.add_pod(service, pod, born..ALWAYS.end),
                Setting::Rollout if service == 0 || service == replaced => {
                    shop.add_pod(service, pod, ALWAYS.start..at + 30);
                    shop.add_pod(service, pod + 2, at..ALWAYS.end);
                }
                _ => shop.add_pod(service, pod, ALWAYS),
            }
        }
    }
    shop.world.bystanders(50);
    let window = *shop.random.pick(&["2m", "5m"]);
    let rate = |name: &str, more: &str| format!("sum(rate({name}{{job=\"front\"{more}}}[{window}]))");
    let (part, whole) = if is_of_errors {
        (
            rate("requests_total", ",code=\"500\""),
            rate("requests_total", ""),
        )
    } else {
        (rate("request_seconds_sum", ""), rate("request_seconds_count", ""))
    };
    let time_ms = ONSET_MS + 1_000 * shop.minutes(0.0, 2.0);
    (
        shop.world,
        format!("{part} / {whole}"),
        time_ms,
        SERVICES[FIRST_LEAF + leaf].0,
    )
}

#[derive(Debug, Default)]
struct Tally {
    runs: usize,
    first: usize,
    /// How often the culprit is among the first three changes.
    right: usize,
    unsure_and_right: usize,
    unsure_and_wrong: usize,
}

impl Tally {
    fn add(&mut self, diagnosis: &Diagnosis, culprit: Option<&str>) {
        let mut first_three = diagnosis.changes.iter().take(3);
        let rank = first_three.position(|change| Some(&*change.metric["job"]) == culprit);
        // An empty list of changes counts as unsure, because it misleads nobody.
        let is_unsure = !diagnosis.doubts.is_empty() || diagnosis.changes.is_empty();
        self.runs += 1;
        self.first += usize::from(rank == Some(0));
        self.right += usize::from(rank.is_some());
        self.unsure_and_right += usize::from(is_unsure && rank.is_some());
        self.unsure_and_wrong += usize::from(is_unsure && rank.is_none());
    }
}

#[tokio::test]
#[ignore = "a measurement: make test-analysis ARGS=\"--ignored --nocapture manual_\""]
async fn manual_measure_generated_incidents() {
    use Setting::{EarlierFault, Gap, NoFault, Plain, Rollout, Unmonitored, Young};
    let mut tallies = BTreeMap::<(&str, Option<Setting>), Tally>::new();
    for setting in [Plain, Young, Rollout, Gap, EarlierFault, Unmonitored, NoFault] {
        for run in 0..RUNS {
            let (world, query, time_ms, culprit) = incident(setting, run);
            let culprit = (setting < Unmonitored).then_some(culprit);
            for (asked, subject) in [
                ("query", Subject::Query { query, time_ms }),
                ("time", Subject::Time(time_ms)),
            ] {
                let diagnosis = world.ask(params(subject)).await.unwrap();
                tallies
                    .entry((asked, Some(setting)))
                    .or_default()
                    .add(&diagnosis, culprit);
                if culprit.is_some() {
                    tallies.entry((asked, None)).or_default().add(&diagnosis, culprit);
                }
            }
        }
    }
    for ((asked, setting), tally) in &tallies {
        let setting = setting.map_or("all with a culprit".to_owned(), |setting| format!("{setting:?}"));
        println!("{asked:5} {setting:18} {tally:?}");
    }
    let all = &tallies[&("query", None)];
    assert!(
        4 * all.right >= 3 * all.runs,
        "the culprit is among the first three in fewer than 75 %"
    );
}
