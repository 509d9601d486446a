//! The subjects of a tenant that have had spans recently. A subject is an operation or an edge of the service graph,
//! and has its own set of series. Active subjects count toward `max_span_operations`.

use std::collections::BTreeMap;

use super::count::{Counts, Subject};
use super::settings::Settings;

/// The series of a subject continue for this long after its last span, so that `rate` shows 0 and not a gap.
const ACTIVE_MS: i64 = 15 * 60_000;

#[derive(Debug, Default)]
pub(super) struct Active {
    /// The settings under which the subjects were counted.
    pub(super) settings: Settings,
    /// The time at which a span of each subject was last counted.
    subjects: BTreeMap<Subject, i64>,
}

/// The counts that remain after the limit on subjects is applied.
#[derive(Debug, Default)]
pub(super) struct Admitted {
    pub(super) counts: BTreeMap<Subject, Counts>,
    /// The subjects in `counts` that were not active before.
    pub(super) new: Vec<Subject>,
}

impl Active {
    /// Adopts `settings`, and forgets all subjects if the labels or buckets have changed. Such a change creates new
    /// series, which have to begin with a sample of 0, and the old series must not count toward the limit.
    pub(super) fn follow(&mut self, settings: &Settings) {
        if self.settings.labels != settings.labels || self.settings.buckets_ns != settings.buckets_ns {
            self.subjects.clear();
        }
        self.settings.clone_from(settings);
    }

    /// Applies the limit on subjects to the counts. Once there are `limit` subjects, a new subject is counted under one
    /// of its fallbacks (see `Subject::fallbacks`). The first two kinds of fallback may together add another `limit`
    /// subjects, and the last kind is always admitted.
    pub(super) fn admit(
        &mut self,
        counted: BTreeMap<Subject, Counts>,
        limit: usize,
        now_ms: i64,
    ) -> Admitted {
        let mut admitted = Admitted::default();
        for (subject, counts) in counted {
            let fits =
                |subject: &Subject, max| self.subjects.len() < max || self.subjects.contains_key(subject);
            let subject = if fits(&subject, limit) {
                subject
            } else {
                let [unlabelled, unnamed, last] = subject.fallbacks();
                if !subject.labels.is_empty() && fits(&unlabelled, limit + limit.div_ceil(2)) {
                    unlabelled
                } else if fits(&unnamed, 2 * limit) {
                    unnamed
                } else {
                    last
                }
            };
            if self.subjects.insert(subject.clone(), now_ms).is_none() {
                admitted.new.push(subject.clone());
            }
            admitted.counts.entry(subject).or_default().add(&counts);
        }
        admitted
    }

    /// Forgets the subjects that are no longer active, and returns the active ones that were not counted since
    /// `since_ms`.
    pub(super) fn idle(&mut self, since_ms: i64) -> Vec<Subject> {
        self.subjects
            .retain(|_, counted_ms| (since_ms - *counted_ms).abs() < ACTIVE_MS);
        let idle = self
            .subjects
            .iter()
            .filter(|(_, counted_ms)| **counted_ms < since_ms);
        idle.map(|(subject, _)| subject.clone()).collect()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.subjects.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use quorate_span::{Kind, Status};

    use super::super::count::Topic;
    use super::*;

    fn counted(services: std::ops::Range<u32>) -> BTreeMap<Subject, Counts> {
        services.map(|number| once(&number.to_string(), &[])).collect()
    }

    fn once(service: &str, labels: &[&str]) -> (Subject, Counts) {
        let topic = Topic::Operation {
            service: service.into(),
            name: "GET".into(),
            kind: Kind::Server,
            status: Status::Ok,
        };
        let labels = labels.iter().map(|value| (*value).into()).collect();
        let counts = Counts {
            total: 1,
            ..Counts::default()
        };
        (Subject { topic, labels }, counts)
    }

    #[test]
    fn a_label_with_too_many_values_is_lost_before_the_name() {
        let users = (0..100).map(|user| once("shop", &[&user.to_string()]));
        let admitted = Active::default().admit(users.collect(), 10, 0);
        assert_eq!(admitted.counts.len(), 11);
        assert_eq!(admitted.counts[&once("shop", &["other"]).0].total, 90);
    }

    #[test]
    fn series_begin_anew_with_other_buckets() {
        let mut active = Active::default();
        let mut settings = Settings::default();
        let mut new_after = |settings: &Settings| {
            active.follow(settings);
            active.admit(counted(0..3), 10, 0).new.len()
        };
        assert_eq!([new_after(&settings), new_after(&settings)], [3, 0]);
        settings.buckets_ns.push(u64::MAX);
        assert_eq!(new_after(&settings), 3);
    }

    #[test]
    fn subjects_are_bounded_and_no_span_is_left_out() {
        let mut active = Active::default();
        assert_eq!(active.admit(counted(0..10), 10, 0).counts, counted(0..10));
        let admitted = active.admit(counted(0..1_000), 10, 1);
        assert_eq!((admitted.counts.len(), admitted.new.len()), (21, 11));
        assert_eq!(
            admitted.counts.values().map(|counts| counts.total).sum::<u64>(),
            1_000
        );
        assert_eq!(
            [1, 2, ACTIVE_MS + 1].map(|since_ms| active.idle(since_ms).len()),
            [0, 21, 0]
        );
        assert!(active.is_empty());
    }
}
