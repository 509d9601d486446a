//! Checks that an unknown subcommand is never silently treated as a name.

use quorate_node::command_line;

use crate::revisions::send;
use crate::support::nodes::Nodes;
use crate::support::quorate;

#[test]
fn only_alerts_has_optional_commands_beside_positional_arguments() {
    let mut unvisited = vec![command_line::command()];
    let mut ambiguous = Vec::new();
    while let Some(command) = unvisited.pop() {
        if command.has_subcommands() && command.get_positionals().next().is_some() {
            ambiguous.push(command.get_name().to_owned());
        }
        unvisited.extend(command.get_subcommands().cloned());
    }
    assert_eq!(
        ambiguous,
        ["alerts"],
        "handle it as cli/src/alerts/implied.rs does"
    );
}

#[test]
fn a_word_that_is_no_command_never_hides_firing_alerts() {
    let nodes = Nodes::bootstrap(1);
    let alerts = r#"[{"labels": {"alertname": "DiskFull"}}, {"labels": {"alertname": "status"}}]"#;
    assert_eq!(
        send(&nodes, 1, "POST /alertmanager/api/v2/alerts", &[], alerts).0,
        200
    );
    nodes.assert_refused("alerts show", "has no command `show`; use `quorate alerts list`");
    nodes.assert_refused("alerts show --json", "`quorate alerts list`");
    nodes.assert_refused("alerts silence DiskFull", "use `quorate silence add NAME`");
    nodes.assert_refused("alerts --json list", "must come before the flags");
    nodes.assert_refused("alerts akc DiskFull", "`akc` is no command of `quorate alerts`");
    let misspelled = nodes.try_run("alerts lsit");
    assert!(
        misspelled.is_success && misspelled.stderr.contains("`lsit` is no command"),
        "{}",
        misspelled.stderr
    );

    for (line, name) in [
        ("alerts list", "DiskFull"),
        ("alerts DiskFull", "DiskFull"),
        ("alerts status", "status"),
    ] {
        let listed = nodes.try_run(line);
        assert!(
            listed.stdout.contains(name) && !listed.stderr.contains("no command"),
            "{line}"
        );
    }
    assert!(
        nodes
            .run("alerts list show")
            .starts_with("no firing alerts match")
    );
    let id = nodes.run("silence add DiskFull");
    nodes.apply(
        "rules apply",
        "groups: [{name: g, rules: [{alert: A, expr: vector(0) > 1}]}]",
    );
    let deletion = format!("silence delete {}", id.trim());
    for advised in [
        "silence list",
        &deletion,
        "rules list",
        "alerts config show",
        "alerts history",
    ] {
        nodes.run(advised);
    }
}

#[test]
fn a_hint_names_the_command_that_was_meant() {
    let nodes = Nodes::bootstrap(1);
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("prometheus.yml");
    std::fs::write(&file, "global: {}\nscrape_configs: []\n").unwrap();
    nodes.assert_refused(
        "alerts apply alertmanager.yml",
        "`quorate alerts config apply FILE`",
    );
    nodes.assert_refused("cluster set retention=30d", "`cluster limits set`");
    nodes.assert_refused(
        "logs search timeout",
        r#"'{service_name=~".+"} |= anywhere("TEXT")'"#,
    );

    let said =
        |arguments: &[&str]| String::from_utf8(quorate().args(arguments).output().unwrap().stderr).unwrap();
    let of_server = said(&["server", "--config", file.to_str().unwrap()]);
    assert!(of_server.contains("`quorate scrape apply FILE`"), "{of_server}");
    assert!(said(&["status"]).contains("'cluster status'"));
    assert!(!said(&["stateful"]).contains("stateful-set"));
    assert!(said(&["qeury"]).contains("'query'"));
}
