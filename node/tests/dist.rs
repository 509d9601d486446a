//! The files of a release, made of the binary under test.

use std::path::Path;
use std::process::Command;

use crate::support::commands::output;
use crate::support::{
    Cluster, assert_contains, binary, float_series, instant_value, is_missing, now_ms, store,
};

const VERSION: &str = env!("CARGO_PKG_VERSION");

fn script(name: &str) -> Command {
    Command::new(
        Path::new(env!("CARGO_MANIFEST_DIR"))
            .join("../scripts")
            .join(name),
    )
}

fn keeps_a_sample_when_a_node_is_killed(program: &Path) {
    let dir = tempfile::tempdir().unwrap();
    let mut command = Command::new(program);
    command.current_dir(dir.path());
    let cluster = Cluster::start_by(command, dir.path(), 3, &[]);
    store(
        cluster.http(0),
        vec![float_series(&[("__name__", "released")], [(now_ms(), 7.0)])],
    );
    cluster.kill(0);
    assert_eq!(instant_value(cluster.http(1), "released"), Some(7.0));
}

#[test]
#[ignore = "long: make test-long"]
fn the_files_of_a_release_have_checksums_and_work_outside_of_the_checkout() {
    if is_missing("the files of a release", &["buildah", "dpkg-deb"]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let run = |line: &str| output(Command::new("sh").args(["-c", line]).current_dir(dir.path()));
    output(script("dist.sh").arg(binary()).arg(dir.path()));
    let architecture = run("dpkg --print-architecture").trim().to_owned();
    let name = format!("quorate-{VERSION}-linux-{architecture}");
    let mut checked: Vec<String> = run("sha256sum --check SHA256SUMS")
        .lines()
        .map(str::to_owned)
        .collect();
    checked.sort();
    let files = [
        format!("{name}.components.txt"),
        format!("{name}.oci.tar"),
        format!("{name}.tar.gz"),
        format!("quorate-{VERSION}.tgz"),
        format!("quorate_{VERSION}_{architecture}.deb"),
    ];
    assert_eq!(checked, files.map(|file| file + ": OK"));

    let components = run("cat *.components.txt");
    assert_contains!(
        components,
        "crate\topenraft\t",
        "crate\tlibrocksdb-sys\t",
        "npm\tpreact\t"
    );
    assert!(!components.contains("\tquorate-") && !components.contains("\tproptest\t"));
    assert_contains!(
        run("tar -xOf *.oci.tar index.json"),
        &format!("localhost/quorate:{VERSION}")
    );
    assert_contains!(
        run("tar -xOzf *.tgz quorate/Chart.yaml"),
        &format!("version: {VERSION}")
    );

    run("tar -xzf *.tar.gz && dpkg-deb --extract *.deb root");
    for licences in [&name, "root/usr/share/doc/quorate"] {
        assert_contains!(
            run(&format!("cat {licences}/licences.txt")),
            "The LevelDB Authors",
            "preact"
        );
    }
    for program in [&format!("{name}/quorate"), "root/usr/bin/quorate"] {
        keeps_a_sample_when_a_node_is_killed(&dir.path().join(program));
    }
}

#[test]
fn a_binary_that_needs_other_libraries_is_not_released() {
    if is_missing("the check of a binary's libraries", &["cc", "objdump"]) {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let problems = |body: &str, flags: &[&str]| {
        let source = dir.path().join("a.c");
        let program = dir.path().join("a");
        let text = format!("#include <math.h>\nint main(int count, char **words) {{ return {body}; }}");
        std::fs::write(&source, text).unwrap();
        output(
            Command::new("cc")
                .arg(&source)
                .arg("-o")
                .arg(&program)
                .args(flags),
        );
        let checked = script("portable.sh").arg(&program).output().unwrap();
        (!checked.status.success()).then(|| String::from_utf8(checked.stderr).unwrap())
    };
    assert_eq!(problems("sqrt(count)", &["-lm"]), None);
    assert_contains!(
        problems("hypot(count, 2)", &["-lm"]).unwrap(),
        "needs GLIBC_2.35, which"
    );
    assert_contains!(
        problems("0", &["-Wl,--no-as-needed", "-lresolv"]).unwrap(),
        "needs libresolv.so.2"
    );
}

#[test]
fn every_link_of_the_packed_manual_leads_to_a_packed_file() {
    let dir = tempfile::tempdir().unwrap();
    output(script("manual.sh").arg(dir.path()));
    let mut grep = Command::new("grep");
    grep.args(["-rEo", "--include=*.md", r"\]\([^)#: ]+[)#]"]);
    let found = output(grep.arg(dir.path()));
    let links = Vec::from_iter(found.lines().map(|line| line.split_once(":](").unwrap()));
    let dead = links.iter().filter(|(page, target)| {
        let target = target.trim_end_matches([')', '#']);
        !Path::new(page).parent().unwrap().join(target).exists()
    });
    assert_eq!(Vec::from_iter(dead), [] as [&(&str, &str); 0]);
    assert!(links.len() > 500, "{}", links.len());
}
