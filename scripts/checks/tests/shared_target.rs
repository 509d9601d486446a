//! Clones share a target directory, and each runs its own code all the same.

use std::path::Path;
use std::process::Command;

#[test]
fn a_clone_does_not_run_what_another_has_built() {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../cargo.sh");
    let directory = tempfile::tempdir().unwrap();
    let manifest = "[package]\nname = \"same\"\nversion = \"1.0.0\"\nedition = \"2024\"\n[workspace]\n";
    for name in ["one", "other"] {
        let clone = directory.path().join(name);
        std::fs::create_dir_all(clone.join("src")).unwrap();
        std::fs::write(clone.join("Cargo.toml"), manifest).unwrap();
        let program = format!("fn main() {{ println!(\"{name}\"); }}");
        std::fs::write(clone.join("src/main.rs"), program).unwrap();
    }
    for name in ["one", "other", "one"] {
        let output = Command::new(&script)
            .args(["run", "--offline", "--quiet"])
            .current_dir(directory.path().join(name))
            .env("CARGO_TARGET_DIR", directory.path().join("target"))
            .output()
            .unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(String::from_utf8_lossy(&output.stdout).trim(), name, "{stderr}");
    }
}
