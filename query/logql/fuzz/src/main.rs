//! libFuzzer for LogQL's parser and stages. `scripts/fuzz.sh` builds and runs it.

#![no_main]

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    quorate_logql_checks::check(input);
});
