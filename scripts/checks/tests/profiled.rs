//! Tests `scripts/profiled.sh`. A release build takes hours, so only the steps before the first call of the compiler
//! are tested.

use std::process::Command;

use crate::repository::{cargo, read, root};

/// Bash functions that replace the programs which the script calls. They end the script with status 0 at the point
/// where it would compile Quorate.
const MOCKS: &str = r#"
profdata() { rustc -vV | sed -n 's/^LLVM version:/LLVM version/p'; }
scripts/cargo.sh() { [[ $1 != rustc ]] || exit 0; }
"#;

#[test]
fn a_release_optimises_every_cold_crate() {
    let directory = tempfile::tempdir().unwrap();
    let mocks = directory.path().join("mocks");
    std::fs::write(&mocks, MOCKS).unwrap();
    let output = Command::new(root().join("scripts/profiled.sh"))
        .current_dir(root())
        .env("BASH_ENV", mocks)
        .env("LLVM_PROFDATA", "profdata")
        .env("CARGO_TARGET_DIR", directory.path())
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");

    let file = directory.path().join("profiled/settings.toml");
    // Let Cargo read the settings, which fails if they name a crate twice.
    cargo(&["--config", file.to_str().unwrap(), "locate-project"]);
    let settings = read(&file);
    assert!(!settings.contains("opt-level = 0"), "{settings}");
    let manifest = read(&root().join("Cargo.toml"));
    let (_, levels) = manifest.split_once("[profile.dev.package]").unwrap();
    for cold in levels.lines().filter(|line| line.contains("opt-level = 0")) {
        let (key, _) = cold.split_once('=').unwrap();
        assert!(settings.contains(&format!("\n{key}=")), "{cold} stays");
    }
}
