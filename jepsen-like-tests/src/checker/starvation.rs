//! Decides whether a missed time bound is the cluster's fault, or whether other work on the machine has starved the
//! nodes of CPU.

use std::ops::Range;

use super::Violation;
use crate::history::{Action, CpuSample, Operation};

/// The share of a time window that the nodes must have lost to other work for the window to count as starved. This is
/// the share that one busy outside thread gets when it competes with four threads of the run. The daemons of an idle
/// machine take far less.
const STARVED_PERCENT: u64 = 20;

/// A time bound that was missed.
#[derive(Debug)]
pub(super) struct Overrun {
    /// The time window that the cluster was allowed, up to the moment at which the bound was missed.
    pub(super) window_us: Range<u64>,
    /// What was late, and when.
    pub(super) detail: String,
}

/// The CPU samples of a history, each with the time range that it covers.
#[derive(Debug, Default)]
pub(super) struct Starvation(Vec<(Range<u64>, CpuSample)>);

impl Starvation {
    pub(super) fn of(history: &[Operation]) -> Starvation {
        let samples = history.iter().filter_map(|operation| match operation.action {
            Action::Cpu(sample) => Some((sample.since_us..operation.time_us, sample)),
            _ => None,
        });
        Starvation(samples.collect())
    }

    /// Reports the first overrun during which the nodes weren't starved, so that an earlier overrun during starvation
    /// can't hide a violation. If the nodes were starved during all overruns, reports the first as
    /// [`Violation::Starved`].
    pub(super) fn judge(
        &self,
        rule: &'static str,
        overruns: impl IntoIterator<Item = Overrun>,
    ) -> Option<Violation> {
        let mut starved = None;
        for Overrun { window_us, detail } in overruns {
            let Some(percent) = self.percent(&window_us) else {
                return Some(Violation::Unavailable { rule, detail });
            };
            let detail = format!("{detail}; {}", describe(percent));
            if percent < STARVED_PERCENT {
                return Some(Violation::Unavailable { rule, detail });
            }
            starved.get_or_insert(Violation::Starved { rule, detail });
        }
        starved
    }

    /// Returns the percentage of a window that the nodes have lost to other work, or `None` if no sample overlaps the
    /// window. Time without a sample counts as not starved.
    fn percent(&self, window_us: &Range<u64>) -> Option<u64> {
        let within_us = self.0.iter().filter_map(|(span_us, sample)| {
            let overlap_us = length_us(&(span_us.start.max(window_us.start)..span_us.end.min(window_us.end)));
            (overlap_us > 0)
                .then(|| lost_us(sample).min(length_us(span_us)) * overlap_us / length_us(span_us))
        });
        let total_us = within_us.reduce(|sum_us, part_us| sum_us + part_us)?;
        Some((100.0 * total_us as f64 / length_us(window_us) as f64).round() as u64)
    }
}

/// Says how starved the nodes were during a whole history, if that was measured.
pub(crate) fn describe_starvation(history: &[Operation]) -> Option<String> {
    let end_us = history.last()?.time_us;
    Starvation::of(history).percent(&(0..end_us)).map(describe)
}

fn describe(percent: u64) -> String {
    format!(
        "the nodes lost {percent} % of that time to work outside the run, and {STARVED_PERCENT} % count as starved"
    )
}

/// Returns the time that the nodes have lost to work outside the run.
///
/// The result is capped in two ways. It is at most the CPU time of the outside work per processor, so nodes that only
/// compete with each other lose nothing. It is also at most the time that the nodes waited for a processor, so paused
/// or dead nodes lose nothing.
fn lost_us(sample: &CpuSample) -> u64 {
    let cpus = sample.cpus.max(1);
    let taken_us = (sample.outside_us + sample.steal_us) / cpus;
    // Add the steal time to the waiting time. While the hypervisor withholds a processor, the thread on it counts as
    // running and not as waiting.
    let stolen_us = if sample.nodes_us > 0 {
        sample.steal_us / cpus
    } else {
        0
    };
    taken_us.min(sample.waited_us + stolen_us)
}

fn length_us(span_us: &Range<u64>) -> u64 {
    span_us.end.saturating_sub(span_us.start)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checker::testing::{BESIDE_COMPILER, SPINNING};
    use crate::history::Stage;

    const SECOND_US: u64 = 1_000_000;

    fn percent(sample: CpuSample) -> Option<u64> {
        Starvation(vec![(0..SECOND_US, sample)]).percent(&(0..SECOND_US))
    }

    #[test]
    fn nodes_are_starved_only_while_they_wait_and_others_run() {
        assert_eq!(percent(BESIDE_COMPILER), Some(50));
        assert_eq!(percent(SPINNING), Some(1));
        let with_enough_processors = CpuSample {
            waited_us: 30_000,
            ..BESIDE_COMPILER
        };
        assert_eq!(percent(with_enough_processors), Some(3));
    }

    #[test]
    fn steal_starves_only_nodes_that_run() {
        let paused = CpuSample {
            nodes_us: 0,
            waited_us: 0,
            steal_us: 600_000,
            ..BESIDE_COMPILER
        };
        assert_eq!(percent(paused), Some(0));
        let running = CpuSample {
            nodes_us: 100_000,
            ..paused
        };
        assert_eq!(percent(running), Some(30));
    }

    #[test]
    fn a_whole_history_is_described_if_it_has_samples() {
        let measured = Operation {
            index: 0,
            time_us: SECOND_US,
            stage: Stage::Info,
            action: Action::Cpu(BESIDE_COMPILER),
        };
        let text = describe_starvation(&[measured]).unwrap();
        assert!(text.starts_with("the nodes lost 50 % "), "{text}");
        assert_eq!(describe_starvation(&[]), None);
    }

    #[test]
    fn only_the_measured_part_of_a_window_counts() {
        let starvation = Starvation(vec![(0..SECOND_US, BESIDE_COMPILER)]);
        assert_eq!(starvation.percent(&(500_000..3 * SECOND_US)), Some(10));
        assert_eq!(starvation.percent(&(SECOND_US..3 * SECOND_US)), None);
    }
}
