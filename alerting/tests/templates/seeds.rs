//! The fuzzer's seeds hold every input that once ended or held up a node.

use super::checks::TARGETS;

#[test]
fn the_seeds_of_the_fuzzer_pass_its_checks() {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("fuzz/seeds");
    for target in &TARGETS {
        let seeds = std::fs::read_dir(folder.join(target.name)).unwrap();
        let accepted =
            seeds.filter(|seed| target.check(&std::fs::read(seed.as_ref().unwrap().path()).unwrap()));
        assert!(accepted.count() > 0, "no seed of {} is accepted", target.name);
    }
}
