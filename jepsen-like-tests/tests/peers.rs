//! Tests the harness that compares Quorate with other servers: it must report a loss if and only if there is one.

use quorate_jepsen_like_tests::peers::load::LoadOptions;
use quorate_jepsen_like_tests::peers::server::Subject;
use quorate_jepsen_like_tests::peers::{self, Options, Strike, Struck};
use quorate_jepsen_like_tests::testbed::{Medium, Testbed};
use quorate_jepsen_like_tests::{report, turn};

/// Hits a server with one fault, after a second or two under load.
fn struck(subject: Subject, strike: Strike) -> Vec<Struck> {
    let options = Options {
        strike,
        strikes: 1,
        load: LoadOptions {
            samples_per_second: 2_000,
            writers: 2,
            series: 50,
        },
        loaded_s: 1.0..=2.0,
        medium: Medium::Memory,
        seed: 1,
    };
    peers::run(subject, &options, report::say).unwrap()
}

fn skips(test: &str, subject: Subject) -> bool {
    let missing = Testbed::missing().or(subject.missing());
    if let Some(missing) = &missing {
        report::skip(test, missing);
    }
    missing.is_some()
}

#[test]
#[ignore = "long: make test-long"]
fn prometheus_loses_to_a_power_cut_and_nothing_to_a_kill() {
    if skips(
        "prometheus_loses_to_a_power_cut_and_nothing_to_a_kill",
        Subject::Prometheus,
    ) {
        return;
    }
    let _turn = turn::take().unwrap();
    // Prometheus writes its write-ahead log before it responds, but syncs it much later. So a kill loses nothing,
    // whereas a power cut does.
    for killed in struck(Subject::Prometheus, Strike::Kill) {
        assert_eq!((killed.lost, killed.wrong, killed.reach_s), (0, 0, 0.0));
    }
    let cut = struck(Subject::Prometheus, Strike::PowerCut);
    assert!(cut.iter().all(|cut| cut.wrong == 0), "{cut:?}");
    assert!(cut.iter().any(|cut| cut.lost > 0 && cut.reach_s > 0.0), "{cut:?}");
}

#[test]
#[ignore = "long: make test-long"]
fn quorate_loses_nothing_to_either() {
    if skips("quorate_loses_nothing_to_either", Subject::Quorate) {
        return;
    }
    let _turn = turn::take().unwrap();
    for strike in [Strike::PowerCut, Strike::Kill] {
        for struck in struck(Subject::Quorate, strike) {
            assert_eq!((struck.lost, struck.wrong), (0, 0), "{strike:?}");
        }
    }
}
