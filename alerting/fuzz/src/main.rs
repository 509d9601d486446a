//! Runs libFuzzer on the fuzz target that the environment variable `TARGET` names. `scripts/fuzz.sh` builds and runs
//! this program.

#![no_main]

use std::sync::LazyLock;

use quorate_alerting_checks as checks;

static TARGET: LazyLock<&checks::Target> = LazyLock::new(|| {
    let wanted = std::env::var("TARGET").unwrap_or_default();
    let found = checks::TARGETS.iter().find(|target| target.name == wanted);
    found.expect("TARGET has to name a folder of alerting/fuzz/seeds")
});

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    TARGET.check(input);
});
