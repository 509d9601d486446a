//! Tests the messages and checks that come before a first build.

use std::path::Path;
use std::process::{Command, Output};

use tempfile::TempDir;

use crate::repository::root;

const GIB: u64 = 1 << 30;

/// A machine as the scripts see it: its `/proc`, its cgroups, its cores and its free disk.
struct Machine(TempDir);

impl Machine {
    fn new(cores: u32, memory_gib: u64, disk_gib: u64) -> Machine {
        let machine = Machine(tempfile::tempdir().unwrap());
        machine.write(
            "proc/meminfo",
            &format!("MemAvailable: {} kB\n", memory_gib << 20),
        );
        machine.write("proc/self/cgroup", "0::/user/session\n");
        machine.write("cgroups/user/session/memory.max", "max\n");
        machine.command("nproc", &cores.to_string());
        machine.command("df", &format!("Avail\n{}", disk_gib << 10));
        machine
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    /// Replaces a command by a Bash function that prints `output`. Bash reads the function from `BASH_ENV`.
    fn command(&self, name: &str, output: &str) {
        let defined = std::fs::read_to_string(self.0.path().join("commands")).unwrap_or_default();
        self.write("commands", &format!("{defined}{name}() {{ echo '{output}'; }}\n"));
    }

    fn script(&self, name: &str) -> Command {
        let folder = self.0.path();
        let mut command = Command::new(root().join(Path::new("scripts").join(name)));
        command
            .env("BASH_ENV", folder.join("commands"))
            .env("QUORATE_PROC", folder.join("proc"))
            .env("QUORATE_CGROUPS", folder.join("cgroups"))
            .env("CARGO_TARGET_DIR", folder.join("target"))
            .env_remove("CARGO_BUILD_JOBS")
            .env_remove("CHECK_MACHINE");
        command
    }

    fn count(&self, what: &str) -> u32 {
        let output = self.script("machine.sh").arg(what).output().unwrap();
        String::from_utf8(output.stdout).unwrap().trim().parse().unwrap()
    }

    fn first_build(&self) -> Output {
        self.script("first-build.sh").output().unwrap()
    }
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
fn the_memory_limits_the_compilers() {
    assert_eq!(Machine::new(64, 7, 100).count("compilers"), 3);
    assert_eq!(Machine::new(64, 1, 100).count("compilers"), 1);
}

#[test]
fn the_cores_limit_the_jobs_where_memory_is_plentiful() {
    let output = Machine::new(2, 64, 100).first_build();
    assert!(said(&output).contains("with 2 of 2 cores."), "{output:?}");
}

#[test]
fn the_limit_of_a_cgroup_counts_in_both_versions() {
    let machine = Machine::new(64, 64, 100);
    machine.write("cgroups/user/memory.max", &format!("{}\n", 7 * GIB));
    assert_eq!(machine.count("compilers"), 3);

    machine.write("proc/self/cgroup", "5:pids:/\n4:memory:/docker/one\n0::/\n");
    // A container sees its own cgroup at the root, so put the limit there.
    machine.write("cgroups/memory/memory.limit_in_bytes", &format!("{}\n", 5 * GIB));
    assert_eq!(machine.count("compilers"), 2);
}

#[test]
fn a_first_build_says_how_long_it_takes_and_a_later_one_says_nothing() {
    let machine = Machine::new(8, 5, 100);
    let output = machine.first_build();
    assert!(output.status.success(), "{}", said(&output));
    assert!(said(&output).contains(" minutes on this machine, with 2 of 8 cores, because the memory"));

    machine.write("target/debug/build/librocksdb-sys/0/out/librocksdb.a", "");
    let output = machine.first_build();
    assert!(output.status.success());
    assert_eq!(said(&output), "");
}

#[test]
fn a_machine_that_is_too_small_is_refused_unless_the_user_insists() {
    for (machine, lacking) in [
        (
            Machine::new(2, 1, 100),
            "MiB of memory, and 1024 MiB are available",
        ),
        (Machine::new(2, 64, 1), "and 1024 MiB are free"),
    ] {
        let output = machine.first_build();
        assert!(!output.status.success());
        assert!(said(&output).contains(lacking), "{}", said(&output));

        let insisted = machine
            .script("first-build.sh")
            .env("CHECK_MACHINE", "0")
            .output();
        assert!(insisted.unwrap().status.success());
    }
}

#[test]
fn the_cpu_quota_of_a_cgroup_counts_in_both_versions() {
    let machine = Machine::new(16, 64, 100);
    machine.write("cgroups/user/session/cpu.max", "max 100000\n");
    machine.write("cgroups/user/cpu.max", "300000 100000\n");
    assert_eq!(machine.count("cores"), 3);

    machine.write("proc/self/cgroup", "2:cpu,cpuacct:/\n");
    machine.write("cgroups/cpu/cpu.cfs_period_us", "100000\n");
    for (quota, cores) in [("-1\n", 16), ("50000\n", 1)] {
        machine.write("cgroups/cpu/cpu.cfs_quota_us", quota);
        assert_eq!(machine.count("cores"), cores);
    }
}

#[test]
fn a_target_directory_with_other_files_is_refused() {
    let machine = Machine::new(2, 64, 100);
    machine.write("target/thesis.txt", "");
    let target = machine.0.path().join("target");
    let mut setup = machine.script("setup.sh");
    setup.arg("build");
    let mut clean = Command::new("make");
    clean
        .arg("clean")
        .env("CARGO_TARGET_DIR", &target)
        .env_remove("MAKEFLAGS");
    for mut command in [
        machine.script("first-build.sh"),
        machine.script("cargo.sh"),
        setup,
        clean,
    ] {
        let output = command.current_dir(root()).output().unwrap();
        assert!(!output.status.success());
        assert!(said(&output).contains("has other files"), "{output:?}");
        assert_eq!(target.read_dir().unwrap().count(), 1);
    }
}

#[test]
fn more_jobs_than_the_memory_holds_get_a_warning() {
    let machine = Machine::new(2, 3, 100);
    let mut script = machine.script("first-build.sh");
    let output = script.env("CARGO_BUILD_JOBS", "16").output().unwrap();
    assert!(output.status.success());
    assert!(said(&output).contains("the memory suffices for 1."), "{output:?}");
}

#[test]
fn make_takes_a_target_directory_with_a_tilde_and_a_space() {
    let output = Command::new("make")
        .args(["--dry-run", "sim", "CARGO_TARGET_DIR=~/big disk"])
        .current_dir(root())
        .env("HOME", "/home/ada")
        .env_remove("MAKEFLAGS")
        .output()
        .unwrap();
    let commands = String::from_utf8(output.stdout).unwrap();
    assert!(
        commands.contains(r#""/home/ada/big disk/debug/sim""#),
        "{commands}"
    );
}
