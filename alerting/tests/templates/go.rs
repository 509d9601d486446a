//! Runs the cases of `go.txt` with this crate's template engine and with Go's.

use std::process::Command;

use super::*;

const VARIABLES: &str = "{{$t := (index .Alerts 0).StartsAt}}{{$v := .CommonLabels.a}}";

/// Returns each case's kind, template and expected output.
fn cases() -> impl Iterator<Item = (&'static str, String, &'static str)> {
    include_str!("go.txt")
        .trim_end()
        .split("\n\n")
        .skip(1)
        .map(|case| {
            let (head, expected) = case.split_once('\n').unwrap();
            let (kind, source) = head.split_once(' ').unwrap();
            (kind, format!("{VARIABLES}{source}"), expected)
        })
}

#[test]
fn templates_write_what_go_writes() {
    let mut differences = String::new();
    for (kind, source, expected) in cases() {
        let run = if kind.ends_with("html") { html } else { text };
        let written = run(&source, &group(1), Bounds::default()).unwrap_or_else(|error| error.to_string());
        if written != expected {
            differences += &format!("{source}\n  here: {written}\n  Go:   {expected}\n");
        }
    }
    assert!(differences.is_empty(), "{differences}");
}

#[test]
fn amtool_writes_what_the_cases_expect() {
    for (kind, source, expected) in cases().filter(|(kind, ..)| !kind.starts_with("newer")) {
        let done = Command::new("amtool")
            .current_dir(env!("CARGO_MANIFEST_DIR"))
            .args(["template", "render", "--template.glob=/dev/null"])
            .arg("--template.data=tests/templates/group.json")
            .args([
                format!("--template.type={kind}"),
                format!("--template.text={source}"),
            ])
            .output()
            .expect("amtool comes with Debian's prometheus-alertmanager");
        assert_eq!(String::from_utf8_lossy(&done.stdout), expected, "{source}");
    }
}

#[test]
fn values_that_no_escape_makes_safe_are_left_out() {
    for source in ["<script>f(/'/, {{.}})</script>", "<script>f(`{{.}}`)</script>"] {
        let written = html(source, &"alert(1)".into(), Bounds::default()).unwrap();
        assert_eq!(written, source.replace("{{.}}", "ZgotmplZ"));
    }
}

/// The time zone of a process can only be set when it starts, so this test runs itself again in a new process.
#[test]
fn local_time_is_that_of_tz() {
    const ZONE: &str = "Asia/Tokyo";
    if std::env::var("TZ").as_deref() == Ok(ZONE) {
        let source =
            format!(r#"{VARIABLES}{{{{$t.Local.Format "15:04 MST"}}}} {{{{now.Hour}}}} {{{{$t.Hour}}}}"#);
        assert_eq!(
            text(&source, &group(1), Bounds::default()).unwrap(),
            "14:06 JST 14 5"
        );
        return;
    }
    let mut again = Command::new(std::env::current_exe().unwrap());
    let done = again
        .arg("local_time_is_that_of_tz")
        .env("TZ", ZONE)
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&done.stdout);
    assert!(said.contains("1 passed"), "{said}");
}
