//! A tenant with made-up series and alerts, and an incident that begins at [`ONSET_MS`].

use std::sync::Arc;
use std::time::{Duration, Instant};

use quorate_alerting::notify::Alert;
use quorate_alerting::rules::{ActiveAlert, AlertState, Rule, RuleGroup, RuleKind};
use quorate_analysis_api::diagnose::{DiagnoseParams, Diagnosis, Subject};
use quorate_api::{ApiError, Caller, RawSeries};
use quorate_fakes::Fake;
use quorate_query::{Features, Value, parse_selector};
use quorate_ruler_api::{DispatchedAlert, LoadedGroup, LoadedRule, RulerResponse};
use quorate_runtime::Clock;
use quorate_series::{Labels, SampleColumns};

use super::line_store::LineStore;
use super::store::Store;
use crate::diagnose::scan::ScanLimits;
use crate::diagnose::{Diagnoser, MAX_SERIES};

pub(super) const ONSET_MS: i64 = 1_800_000_000_000;

#[derive(Clone)]
pub(super) struct World {
    pub(super) store: Store,
    pub(super) lines: LineStore,
    pub(super) interval_ms: i64,
    /// The range of sample numbers. The incident begins at sample 0.
    pub(super) samples: std::ops::Range<i64>,
    pub(super) max_series: usize,
    pub(super) max_samples: u64,
    pub(super) groups: Vec<LoadedGroup>,
    received: Vec<DispatchedAlert>,
    random: u64,
}

pub(super) fn labels(selector: &str) -> Labels {
    let matchers = parse_selector(selector).unwrap();
    Labels::from_pairs(matchers.iter().map(|matcher| (matcher.name(), matcher.value()))).unwrap()
}

/// Returns a function that gives `before` until the incident begins, and `after` from then on.
pub(super) fn step(before: f64, after: f64) -> impl Fn(i64) -> f64 + Copy {
    move |nth| if nth < 0 { before } else { after }
}

/// Returns a function that gives the values of `value` from the sample `first` on, and no value before it.
pub(super) fn since(first: i64, value: impl Fn(i64) -> f64 + Copy) -> impl Fn(i64) -> f64 + Copy {
    move |nth| if nth < first { f64::NAN } else { value(nth) }
}

pub(super) fn query(query: &str) -> Subject {
    let query = query.to_owned();
    let time_ms = ONSET_MS;
    Subject::Query { query, time_ms }
}

pub(super) fn params(subject: Subject) -> DiagnoseParams {
    DiagnoseParams {
        subject,
        limit: 10,
        before_ms: None,
        after_ms: None,
        matches: Vec::new(),
        read: Default::default(),
    }
}

pub(super) fn caller(within: Duration) -> Caller {
    Caller {
        tenant: "default".into(),
        deadline: Instant::now() + within,
    }
}

impl World {
    pub(super) fn new(interval_s: i64, samples: std::ops::Range<i64>) -> World {
        World {
            store: Store::default(),
            lines: LineStore::default(),
            interval_ms: interval_s * 1_000,
            samples,
            max_series: MAX_SERIES,
            max_samples: u64::MAX,
            groups: Vec::new(),
            received: Vec::new(),
            random: 1,
        }
    }

    pub(super) fn time_ms(&self, nth: i64) -> i64 {
        ONSET_MS + nth * self.interval_ms
    }

    /// Returns a random number from -1 to 1.
    fn random(&mut self) -> f64 {
        self.random = self
            .random
            .wrapping_mul(6_364_136_223_846_793_005)
            .wrapping_add(1_442_695_040_888_963_407);
        (self.random >> 11) as f64 / (1u64 << 52) as f64 - 1.0
    }

    /// Adds a series whose values are off by up to the share `noise`. It has no sample where the value is NaN.
    pub(super) fn gauge(&mut self, selector: &str, noise: f64, mut value: impl FnMut(i64) -> f64) {
        let mut samples = SampleColumns::new();
        for nth in self.samples.clone() {
            let value = value(nth) * (1.0 + noise * self.random());
            if !value.is_nan() {
                samples.push(self.time_ms(nth), value);
            }
        }
        let labels = labels(selector);
        self.store.series.push(RawSeries { labels, samples });
    }

    /// Adds a counter with this rate per second.
    pub(super) fn counter(&mut self, selector: &str, noise: f64, rate: impl Fn(i64) -> f64) {
        let interval_s = self.interval_ms as f64 / 1e3;
        self.gauge(selector, noise, |nth| rate(nth) * interval_s);
        self.accumulate();
    }

    /// Turns the last series into its running sum.
    fn accumulate(&mut self) {
        let mut total = 0.0;
        for value in &mut self.store.series.last_mut().unwrap().samples.values {
            total += *value;
            *value = total;
        }
    }

    /// Adds series that have nothing to do with the incident: noise, random walks, drifts, waves and rare errors.
    pub(super) fn bystanders(&mut self, count: usize) {
        for nth in 0..count {
            let of = format!("{{job=\"other{}\"}}", nth / 5);
            let seed = self.random().abs();
            match nth % 5 {
                0 => self.gauge(&format!("wait_seconds{of}"), 0.9, |_| 1.0),
                1 => {
                    self.gauge(&format!("queue_length{of}"), 1.0, |_| 1.0);
                    self.store
                        .series
                        .last_mut()
                        .unwrap()
                        .samples
                        .values
                        .iter_mut()
                        .for_each(|value| *value -= 1.0);
                    self.accumulate();
                }
                2 => self.gauge(&format!("heap_bytes{of}"), 0.02 * seed, |at| 1_000.0 + at as f64),
                3 => self.counter(&format!("requests_total{of}"), 0.2, |at| {
                    2.0 + (at as f64 / (2.0 + 20.0 * seed)).sin()
                }),
                _ => self.counter(&format!("errors_total{of}"), 0.0, |at| {
                    f64::from((at + (seed * 1e3) as i64) % 150 == 0)
                }),
            }
        }
    }

    /// Adds a pod that exists at these samples. It has some errors, and its memory fills in its first minutes.
    pub(super) fn pod(&mut self, job: &str, pod: &str, life: std::ops::Range<i64>) {
        let of = format!("{{job={job:?}, pod={pod:?}}}");
        let alive = |nth, value| if life.contains(&nth) { value } else { f64::NAN };
        self.gauge(&format!("up{of}"), 0.0, |nth| alive(nth, 1.0));
        self.counter(&format!("requests_total{of}"), 0.1, |nth| alive(nth, 20.0));
        self.counter(&format!("errors_total{of}"), 0.3, |nth| alive(nth, 0.4));
        self.gauge(&format!("memory_bytes{of}"), 0.01, |nth| {
            alive(nth, 1e7 * (1 + nth - life.start).min(10) as f64)
        });
    }

    /// Adds a rule that sets the label `job`, together with its firing alerts.
    pub(super) fn rule(&mut self, name: &str, expr: &str, alerts: &[&str]) {
        let alert = |(others, later): (&&str, i64)| ActiveAlert {
            labels: labels(&format!("{{alertname={name:?}, job=\"of the rule\", {others}}}")),
            annotations: Arc::default(),
            value: 1.0,
            state: AlertState::Firing,
            active_at_ms: self.time_ms(2) + later,
            fired_at_ms: self.time_ms(2) + later,
            keep_firing_since_ms: 0,
        };
        let rule = Rule {
            kind: RuleKind::Alerting,
            name: name.to_owned(),
            expr: expr.to_owned(),
            labels: [("job".to_owned(), "of the rule".to_owned())].into(),
            ..Rule::default()
        };
        self.groups.push(LoadedGroup {
            namespace: String::new(),
            group: RuleGroup {
                rules: vec![rule],
                ..RuleGroup::default()
            },
            interval_ms: self.interval_ms,
            last_tick_ms: 0,
            rules: vec![LoadedRule {
                alerts: alerts.iter().zip(0..).map(alert).collect(),
                ..LoadedRule::default()
            }],
        });
    }

    /// Adds an alert that was sent from elsewhere.
    pub(super) fn receive(&mut self, selector: &str, starts_at_ms: i64, ends_at_ms: i64) {
        self.received.push(DispatchedAlert {
            escalations: Vec::new(),
            alert: Alert {
                labels: labels(selector),
                annotations: Arc::default(),
                starts_at_ms,
                ends_at_ms,
                updated_at_ms: starts_at_ms,
                generator_url: "".into(),
            },
            receivers: Vec::new(),
            silenced_by: Vec::new(),
            inhibited_by: None,
            acknowledgement: None,
            next_escalation: None,
            deliveries: Vec::new(),
        });
    }

    pub(super) fn diagnoser(&self) -> Diagnoser {
        let ruler = Fake::default();
        *ruler.watch_answers.lock() = vec![
            RulerResponse::Rules(self.groups.clone()),
            RulerResponse::Alerts(self.received.clone()),
        ];
        Diagnoser {
            query: Arc::new(self.store.clone()),
            ruler: Arc::new(ruler),
            relater: crate::Relater {
                query: Arc::new(self.store.clone()),
                lines: Arc::new(self.lines.clone()),
                traces: Arc::new(quorate_records_api::NoTraces),
            },
            clock: Arc::new(self.clone()),
            features: Features::NONE,
            lookback_ms: 300_000,
            limits: ScanLimits {
                max_series: self.max_series,
                max_samples: self.max_samples,
                threads: 2,
            },
            queue: quorate_runtime::FairQueue::new(crate::diagnose::QUEUE),
        }
    }

    pub(super) async fn ask(&self, params: DiagnoseParams) -> Result<Diagnosis, ApiError> {
        self.diagnoser()
            .diagnose(caller(Duration::from_secs(120)), params)
            .await
    }

    /// Runs a diagnosis. Also checks that the query of each change, when the engine evaluates it, returns the values
    /// that were compared.
    pub(super) async fn diagnose(&self, subject: Subject) -> Diagnosis {
        let diagnosis = self.ask(params(subject)).await.unwrap();
        let [start_ms, end_ms, step_ms] =
            [diagnosis.start, diagnosis.end, diagnosis.step].map(|seconds| (seconds * 1e3).round() as i64);
        for change in diagnosis.subject.iter().chain(&diagnosis.changes) {
            let Value::Matrix(drawn) = self.store.evaluate(
                &change.query,
                (start_ms, end_ms, step_ms),
                Some(self.interval_ms * 5 / 2),
            ) else {
                panic!("no matrix");
            };
            assert_eq!(drawn.len(), 1, "{}", change.query);
            let compared = |time_ms: &i64| change.values[((time_ms - start_ms) / step_ms) as usize];
            let points = drawn[0].timestamps_ms.iter().map(compared).zip(&drawn[0].values);
            let agreeing = points.filter(|(compared, drawn)| {
                compared.is_some_and(|value| (value - **drawn).abs() <= 1e-4 * value.abs())
            });
            // Three points may differ, because PromQL extrapolates a rate differently where its series begins or ends.
            let all = change.values.iter().flatten().count();
            assert!(
                agreeing.count() + 3 >= all,
                "{}: {:?} {drawn:?}",
                change.query,
                change.values
            );
        }
        diagnosis
    }
}

impl Clock for World {
    fn now_ms(&self) -> i64 {
        self.time_ms(self.samples.end - 1)
    }
}
