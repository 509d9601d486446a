//! The commands that documents, help texts and error messages give must work as they are written there.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use clap::error::ErrorKind;
use parking_lot::Mutex;
use quorate_node::command_line;

use crate::support::{Cluster, now_ms, say};

/// The directories with the sources of the program.
const PRODUCT: &[&str] = &[
    "alerting", "cli", "client", "ingest", "lib", "model", "node", "query", "raft-log", "records", "ring",
    "storage",
];

/// The commands about certificates, removal, healing and upgrades that messages advise. Each comes with a test file,
/// and the text in that file that runs the command. Commands that aren't in `ONLY_PARSED` need no entry, because
/// [`every_command_that_needs_only_a_node_succeeds`] runs them.
const ADVISED: &[(&str, &str, &str)] = &[
    ("cert client", "node/tests/push/syslog.rs", "cert client"),
    ("cert init", "node/tests/access/new_ca.rs", "run(dir, &replace"),
    ("cert node", "node/tests/joining.rs", r#""cert", "node""#),
    ("cluster invite --node", "node/tests/addresses.rs", "--node=3"),
    (
        "cluster recover",
        "node/tests/backup/runbooks.rs",
        "cluster recover --lost",
    ),
    (
        "cluster remove",
        "node/tests/membership/mod.rs",
        "cluster remove 2",
    ),
    ("cluster resume", "node/tests/backup/restore.rs", "cluster resume"),
    (
        "cluster set line_groups",
        "node/tests/backup/added_groups.rs",
        "span_groups=5 line_groups=6",
    ),
    (
        "cluster set span_groups",
        "node/tests/backup/added_groups.rs",
        "cluster set span_groups=5",
    ),
    (
        "cluster set rebalance=false",
        "node/tests/membership/advice.rs",
        "cluster set rebalance=false",
    ),
    (
        "cluster set replication_factor=3",
        "node/tests/membership/advice.rs",
        "cluster set replication_factor=3",
    ),
    (
        "cluster undrain",
        "node/tests/membership/mod.rs",
        "cluster undrain 1",
    ),
];

/// The flags of other programs and of LogQL that messages and installed files name.
const FOREIGN_FLAGS: &[&str] = &[
    "bin",
    "boot",
    "cursor",
    "data-urlencode",
    "directory",
    "filename",
    "home-dir",
    "keep-empty",
    "merge",
    "no-create-home",
    "no-tail",
    "now",
    "output",
    "output-fields",
    "shell",
    "strict",
    "system",
    "tail",
    "user-group",
    "web",
];

/// The beginnings of the commands that are parsed but not run, each with the reason.
const ONLY_PARSED: &[(&str, &str)] = &[
    (
        "quorate server",
        "runs until it is stopped, in /var/lib and at fixed ports",
    ),
    (
        "quorate accept-rollback",
        "needs a refused node; the mix `operator` runs it",
    ),
    ("quorate agent", "runs until it is stopped"),
    ("quorate dev --", "runs until it is stopped"),
    (
        "quorate access token",
        "from the first token on, the other commands would need one",
    ),
    (
        "quorate access user",
        "from the first user on, the other commands would need a token",
    ),
    (
        "quorate access session end",
        "needs a sign-in; the tests of gRPC and of the web UI end sessions",
    ),
    ("quorate on-call override", "needs a schedule; on_call.rs runs it"),
    ("quorate cluster drain", "membership/mod.rs runs it"),
    ("quorate cluster undrain", "membership/mod.rs runs it"),
    ("quorate cluster remove", "membership/mod.rs runs it"),
    ("quorate cluster recover", "backup/runbooks.rs runs it"),
    ("quorate cluster resume", "backup/runbooks.rs runs it"),
    ("quorate backup", "needs a store; backup/ runs it"),
    (
        "quorate cluster limits set retention=2y local_retention",
        "needs a store",
    ),
    (
        "quorate cluster limits set line_retention=90d line_local_retention",
        "the same",
    ),
    (
        "quorate cluster limits set span_retention=30d span_local_retention",
        "the same",
    ),
    ("quorate cluster resize", "membership/mod.rs runs it"),
    ("quorate cluster maintenance", "membership/mod.rs runs it"),
    ("quorate cluster set", "membership/mod.rs runs it"),
    ("quorate dev add", "joining.rs runs it"),
    ("quorate dev remove", "joining.rs runs it"),
    ("quorate dev restart", "the fault tests run it"),
    (
        "quorate cluster invite --node",
        "needs a member that has lost its data",
    ),
    (
        "quorate cluster invite --host",
        "needs a cluster that other machines reach",
    ),
    ("quorate cert", "makes folders, once"),
    ("quorate diagnose Slow", "needs an alert; diagnose.rs runs it"),
    ("quorate diagnose 'Slow", "the same"),
    (
        "quorate alerts ack",
        "needs a firing alert; escalation.rs runs it",
    ),
    ("quorate alerts unack", "the same"),
    (
        "quorate rules delete kubernetes:",
        "needs the copy of a PrometheusRule",
    ),
    (
        "quorate rules delete generated",
        "needs those rules; full.rs runs it",
    ),
    ("quorate dashboards delete generated", "the same"),
    ("quorate alerts config delete --tenant team-a", "the same"),
    (
        "quorate cluster limits set retention=7d line_retention",
        "deletes data; the mix `full` runs it",
    ),
    (
        "quorate alerts compare",
        "needs an Alertmanager; alerts_compare.rs runs it",
    ),
    ("quorate alerts test", "tells a receiver"),
    ("quorate silence delete ID", "needs the id of a silence"),
    (
        "quorate import --prometheus-tsdb",
        "needs the data of a Prometheus",
    ),
    ("quorate traces show", "needs a trace; traces.rs runs it"),
    ("quorate traces delete", "deletes spans; traces.rs runs it"),
    ("quorate traces export", "needs a trace; large_traces.rs runs it"),
    ("quorate traces import", "needs a file; large_traces.rs runs it"),
    ("quorate logs delete ", "deletes lines; logs.rs runs it"),
    (
        "quorate logs export '{service_name=\"cart\"}' --since 7d --elasticsearch",
        "needs Elasticsearch; elasticsearch.rs runs it",
    ),
    (
        "quorate logs export '{service_name=~\".+\"}' --start now --follow",
        "the same",
    ),
    ("quorate tsdb delete", "deletes samples; delete_series.rs runs it"),
    ("quorate raft-log verify", "needs a node that doesn't run"),
    ("quorate storage verify", "needs a node that doesn't run"),
];

/// The placeholders that readers replace with their own values, each with its replacement in this test.
const PLACEHOLDERS: &[(&str, &str)] = &[
    ("http://other:9090", "http://HTTP"),
    ("https://other/", "http://HTTP/"),
    ("alerts config apply FILE", "alerts config apply alertmanager.yml"),
    ("alerts config check FILE", "alerts config check alertmanager.yml"),
    ("rules apply FILE", "rules apply alerts.yml"),
    ("scrape apply FILE", "scrape apply prometheus.yml"),
    ("cleaning apply FILE", "cleaning apply cleaning.yml"),
    ("dashboards apply FILE", "dashboards apply hosts.json"),
    // These two files name addresses that don't belong to this test, so they are replaced. deploy.rs checks them.
    ("apply deploy/prometheus.yml", "apply prometheus.yml"),
    ("apply deploy/alertmanager.yml", "apply alertmanager.yml"),
    (" BACKUPS", " 20261228T084500.123Z"),
    (" BACKUP", " 20261228T084500.123Z"),
    ("{backup}", "20261228T084500.123Z"),
    ("backup release {0}", "backup release 20261228T084500.123Z"),
    ("backup delete {}", "backup delete 20261228T084500.123Z"),
    ("traces export ID", "traces export 7b"),
    ("traces export {id}", "traces export 7b"),
    ("traces export {}", "traces export 7b"),
    ("FILE...", "script.test"),
    ("FILE", "quorate.yaml"),
    ("copy {archive} --to {url}", "copy s3://old --to s3://new"),
    ("take-over --to {store}", "take-over --to s3://old"),
    ("create --to {url}", "create --to s3://new"),
    ("20261228T084500.123Z {url}", "20261228T084500.123Z s3://new"),
    ("_groups=N", "_groups=6"),
    ("{name}=N", "max_series=7"),
    ("max_samples_per_second=N", "max_samples_per_second=7"),
    ("max_spans_per_second=N", "max_spans_per_second=7"),
    ("max_series=N", "max_series=7"),
    ("max_series_per_shard=N", "max_series_per_shard=2000000"),
    ("{name}={given}", "retention=90d"),
    ("retention={wanted}", "retention=90d"),
    ("retention={undo}", "retention=90d"),
    ("retention=DURATION", "retention=90d"),
    ("--lost NODES", "--lost 2,3"),
    ("--lost {node}", "--lost 2"),
    ("remove NODES", "remove 4"),
    ("can-stop NODE", "can-stop 2"),
    ("{noun}_retention", "line_retention"),
    ("$QUORATE_AGENT_FLAGS", "--url http://HTTP"),
    ("{tenant}", "team"),
    ("{target}", "team"),
    ("{ids}", "4 5"),
    ("restart {id}", "restart 2"),
    ("--node {0}", "--node 2"),
    ("--node {node}", "--node 2"),
    ("--node {own}", "--node 2"),
    ("old.om.gz", "samples.om.gz"),
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

/// Returns the files below these paths whose names end in `ending`, with their contents, sorted by path.
fn files(below: &[&str], ending: &str) -> Vec<(PathBuf, String)> {
    let mut todo: Vec<PathBuf> = below.iter().map(|path| root().join(path)).collect();
    let mut found = Vec::new();
    while let Some(path) = todo.pop() {
        if path.is_dir() {
            todo.extend(
                std::fs::read_dir(&path)
                    .unwrap()
                    .map(|entry| entry.unwrap().path()),
            );
        } else if path.to_str().unwrap().ends_with(ending) {
            let text = std::fs::read_to_string(&path).unwrap();
            found.push((path, text));
        }
    }
    found.sort();
    found
}

/// Returns the documents. The README comes first, because its commands build on each other.
fn documents() -> Vec<(PathBuf, String)> {
    let mut documents = files(&["README.md"], ".md");
    documents.extend(files(&["CONTRIBUTING.md", "docs", "deploy"], ".md"));
    // The reference of the commands has synopses, not examples. Its help texts are checked at their source.
    documents.retain(|(path, _)| !path.ends_with("reference/commands.md"));
    documents
}

/// Lines of fenced blocks that call `quorate`.
fn command_lines(text: &str) -> Vec<String> {
    let blocks = text.split("```").skip(1).step_by(2);
    let lines = blocks.flat_map(str::lines).map(str::trim);
    let calls = |line: &&str| line.starts_with("quorate ") || line.contains("| quorate ");
    lines.filter(calls).map(str::to_owned).collect()
}

/// Collects the help texts of a command and of all its subcommands.
fn help_texts(command: &clap::Command, texts: &mut Vec<String>) {
    let about = command.get_long_about().or(command.get_about());
    texts.extend(about.map(ToString::to_string));
    for argument in command.get_arguments() {
        let help = argument.get_long_help().or(argument.get_help());
        texts.extend(help.map(ToString::to_string));
    }
    for below in command.get_subcommands() {
        help_texts(below, texts);
    }
}

/// Returns the texts that users see: the program's help and messages, and the files that are installed with it.
fn shown_texts() -> Vec<String> {
    let mut texts = Vec::new();
    help_texts(&command_line::command(), &mut texts);
    let is_test = |path: &Path| {
        ["/tests/", "/tests.rs", "_tests.rs", "/fuzz/", "/examples/"]
            .iter()
            .any(|part| path.to_string_lossy().contains(part))
    };
    let sources = files(PRODUCT, ".rs").into_iter();
    for (_, source) in sources.filter(|(path, _)| !is_test(path)) {
        // Comments and tests are left out, because users never see them.
        let shown = source.split("#[cfg(test)]\nmod tests {").next().unwrap();
        // Join the lines of strings that are continued with a backslash.
        let shown: String = shown.split("\\\n").map(str::trim_start).collect();
        let lines = shown.lines().filter(|line| !line.trim().starts_with("//"));
        texts.extend(lines.map(str::to_owned));
    }
    let installed = files(
        &[
            "deploy/systemd",
            "deploy/debian",
            "deploy/helm/quorate/templates/checks.yaml",
        ],
        "",
    );
    texts.extend(installed.into_iter().map(|(_, text)| text));
    texts
}

/// Returns the commands in the texts of `shown_texts`.
fn shown_commands() -> Vec<String> {
    let all = command_line::command();
    let texts = shown_texts();
    let names: Vec<&str> = all.get_subcommands().map(clap::Command::get_name).collect();
    let mut found = Vec::new();
    for text in texts {
        for (at, _) in text.match_indices("quorate ") {
            let command = text[at..]
                .split(['`', '"', ';', '|', '\\', '\n'])
                .next()
                .unwrap_or_default();
            let is_word = !text[..at].ends_with(char::is_alphanumeric);
            let name = command.split(' ').nth(1).unwrap_or_default();
            if is_word && names.contains(&name) {
                found.push(command.trim().to_owned());
            }
        }
    }
    // Messages mention these commands without their arguments, because the reader knows which ones to add.
    let named = [
        "quorate accept-rollback",
        "quorate backup export",
        "quorate cluster limits set",
        "quorate import",
        "quorate logs",
        "quorate logs delete",
        "quorate rules apply",
        "quorate rules backfill",
        "quorate rules test",
    ];
    found.retain(|command| !named.contains(&command.as_str()));
    found.sort();
    found.dedup();
    found
}

fn filled(command: &str, http: &str) -> String {
    let filled = PLACEHOLDERS
        .iter()
        .fold(command.to_owned(), |text, (from, to)| text.replace(from, to));
    filled.replace("//HTTP", &format!("//{http}"))
}

fn only_parsed(line: &str) -> bool {
    line == "quorate dev" || ONLY_PARSED.iter().any(|(start, _)| line.starts_with(start))
}

/// Splits a line into words as a shell does, and returns the words of each call of `quorate`.
fn calls(line: &str) -> Vec<Vec<String>> {
    let mut calls = Vec::new();
    let mut words = Vec::new();
    let mut word = None::<String>;
    let mut quote = None;
    for character in line.chars().chain(['\n']) {
        match (quote, character) {
            (Some(open), _) if open == character => quote = None,
            (Some(_), _) => word.get_or_insert_default().push(character),
            (None, '\'' | '"') => {
                quote = Some(character);
                word.get_or_insert_default();
            }
            (None, ' ' | '|' | '>' | '#' | '\n') => {
                words.extend(word.take());
                if character != ' ' {
                    calls.push(std::mem::take(&mut words));
                }
                if matches!(character, '#' | '>') {
                    break;
                }
            }
            (None, _) => word.get_or_insert_default().push(character),
        }
    }
    calls.retain(|words| words.first().is_some_and(|word| word == "quorate"));
    calls
}

/// Returns the error with which the parser of the command line refuses these words, if it does.
fn complaint(words: &[String]) -> Option<clap::Error> {
    // The parser is built only once, because building it takes far longer than parsing a line.
    static PARSER: LazyLock<Mutex<clap::Command>> = LazyLock::new(|| Mutex::new(command_line::command()));
    let error = PARSER.lock().try_get_matches_from_mut(words).err();
    error.filter(|error| error.kind() != ErrorKind::DisplayHelp)
}

#[test]
fn every_command_passes_the_checks_of_its_parser() {
    // First make sure that clap's checks are active. They exist only if the profile compiles `clap_builder` with debug
    // assertions.
    let checked = std::panic::catch_unwind(|| {
        let twice = [clap::Arg::new("twice"), clap::Arg::new("twice")];
        clap::Command::new("wrong").args(twice).debug_assert();
    });
    assert!(checked.is_err(), "the parser checks nothing");
    command_line::command().debug_assert();
}

#[test]
fn every_command_in_a_block_or_a_message_is_understood() {
    let mut lines = shown_commands();
    assert!(lines.len() > 6, "{lines:?}");
    lines.extend(documents().iter().flat_map(|(_, text)| command_lines(text)));
    assert!(lines.len() > 30, "{lines:?}");
    for line in lines {
        let calls = calls(&filled(&line, "127.0.0.1:1"));
        assert!(!calls.is_empty(), "{line}");
        for words in calls {
            if let Some(error) = complaint(&words) {
                panic!("{line}\n{error}");
            }
        }
    }
}

/// Returns the commands that messages mention without the program's name, as in "the command `cert node`".
fn abbreviated_commands() -> Vec<String> {
    let all = command_line::command();
    let is_command = |span: &&str| {
        let (first, rest) = span.split_once(' ').unwrap_or_default();
        let has_commands = all
            .find_subcommand(first)
            .is_some_and(clap::Command::has_subcommands);
        has_commands && rest.starts_with(|letter: char| letter.is_ascii_lowercase())
    };
    let texts = shown_texts();
    let spans = texts.iter().flat_map(|text| text.split('`').skip(1).step_by(2));
    spans
        .filter(is_command)
        .map(|span| format!("quorate {span}"))
        .collect()
}

fn long_flags(command: &clap::Command) -> Vec<&str> {
    let own = command.get_arguments().flat_map(|argument| {
        let aliases = argument.get_all_aliases().unwrap_or_default();
        argument.get_long().into_iter().chain(aliases)
    });
    own.chain(command.get_subcommands().flat_map(long_flags))
        .collect()
}

#[test]
fn every_flag_and_abbreviated_command_in_a_message_exists() {
    let abbreviated = abbreviated_commands();
    assert!(abbreviated.len() > 5, "{abbreviated:?}");
    for line in abbreviated {
        let kind = complaint(&calls(&filled(&line, ""))[0]).map(|error| error.kind());
        assert!(
            matches!(kind, None | Some(ErrorKind::MissingRequiredArgument)),
            "{line}: {kind:?}"
        );
    }
    let mut program = command_line::command();
    program.build();
    let known = long_flags(&program);
    let mut unknown = Vec::new();
    for text in shown_texts() {
        let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
        let flags = words.filter_map(|word| word.strip_prefix("--"));
        let mut flags = flags.filter(|flag| flag.starts_with(|letter: char| letter.is_ascii_lowercase()));
        if flags.any(|flag| !known.contains(&flag) && !FOREIGN_FLAGS.contains(&flag)) {
            unknown.push(text);
        }
    }
    assert_eq!(unknown, Vec::<String>::new());
}

#[test]
fn a_test_runs_every_advised_command_about_certificates_and_members() {
    let shown = shown_commands().into_iter().chain(abbreviated_commands());
    let subjects = ["quorate cert", "quorate cluster"];
    for line in shown.filter(|line| only_parsed(line) && subjects.iter().any(|start| line.starts_with(start)))
    {
        let row = ADVISED
            .iter()
            .find(|(start, ..)| line.starts_with(&format!("quorate {start}")));
        let (_, file, call) = row.unwrap_or_else(|| panic!("no test runs `{line}`"));
        let tests = std::fs::read_to_string(root().join(file)).unwrap();
        assert!(tests.contains(call), "{file} doesn't run `{line}`");
    }
}

/// A command in a sentence, such as `quorate export`, is only a name. Its required arguments may be missing, but it has
/// to exist.
#[test]
fn every_command_that_a_sentence_names_exists() {
    let mut checked = 0;
    for (document, text) in documents() {
        let prose = text.split("```").step_by(2);
        let spans = prose.flat_map(|part| part.split('`').skip(1).step_by(2));
        for span in spans.filter(|span| span.starts_with("quorate ")) {
            // `verify|dump` names two commands.
            let (start, others) = span.split_once('|').unwrap_or((span, ""));
            let stem = start.rsplit_once(' ').map_or("", |(stem, _)| stem);
            let commands = others.split('|').filter(|other| !other.is_empty());
            let commands = commands.map(|other| format!("{stem} {other}"));
            for command in commands.chain([start.to_owned()]) {
                let words: Vec<String> = filled(&command, "").split(' ').map(str::to_owned).collect();
                let kind = complaint(&words).map(|error| error.kind());
                let named = matches!(
                    kind,
                    None | Some(
                        ErrorKind::MissingRequiredArgument
                            | ErrorKind::MissingSubcommand
                            | ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand
                    )
                );
                assert!(named, "{}: {command}: {kind:?}", document.display());
                checked += 1;
            }
        }
    }
    assert!(checked > 8, "only {checked} were found");
}

#[test]
fn both_orders_of_a_check_and_the_usual_verbs_are_understood() {
    for line in [
        "check rules a.yml",
        "check alerts a.yml",
        "config check a.yml",
        "scrape check a.yml",
        "cleaning check a.yml",
        "alerts list",
        "rules show",
        "scrape list",
        "silence delete 1",
        "access token delete a",
        "access user delete a",
        "cluster limits show",
        "tsdb analyze --json",
        "series up --start now-1h --end now",
    ] {
        let words = calls(&format!("quorate {line}")).remove(0);
        assert!(complaint(&words).is_none(), "{line}");
    }
}

/// Runs a line in bash. `home` is the home directory, in which a development cluster runs.
fn run(line: &str, home: &Path) {
    let programs = crate::support::binary().with_file_name("");
    let path = std::env::var("PATH").unwrap();
    let output = Command::new("bash")
        .args(["-euo", "pipefail", "-c", line])
        .current_dir(home)
        .env("HOME", home)
        .env("PATH", format!("{}:{path}", programs.display()))
        .env_remove("XDG_DATA_HOME")
        .env_remove("QUORATE_ENDPOINT")
        .stdin(std::fs::File::open(home.join("samples.om")).unwrap())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{line}: {}\n{}{}",
        output.status,
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn every_command_that_needs_only_a_node_succeeds() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let directory = home.join(".local/share/quorate/dev");
    let cluster = Cluster::start(&directory, 3);
    let seconds = now_ms() / 1_000 - 60;
    let samples = format!("# TYPE room_celsius gauge\nroom_celsius 21.5 {seconds}\n# EOF\n");
    std::fs::write(home.join("samples.om"), samples).unwrap();
    let script = "load 1m\n  m 1 2 3\n\neval instant at 1m m\n  m 2\n";
    std::fs::write(home.join("script.test"), script).unwrap();
    std::fs::write(home.join("other.yml"), "enable_http2: false\n").unwrap();
    let rules = "groups: [{name: rooms, rules: [{alert: Cold, expr: room_celsius < 5}]}]";
    std::fs::write(home.join("alerts.yml"), rules).unwrap();
    let of_loki =
        r#"groups: [{name: shop, rules: [{alert: Errors, expr: 'rate({app="shop"} |= "error" [5m]) > 1'}]}]"#;
    std::fs::write(home.join("shop.yml"), of_loki).unwrap();
    let slos = "slos: [{name: checkout, errors: failed_total, total: requests_total, target: 99.9}]";
    std::fs::write(home.join("slos.yml"), slos).unwrap();
    let recording =
        "groups: [{name: slo, rules: [{record: 'slo:none', expr: none}, {alert: DiskFull, expr: none}]}]";
    for (folder, file, text) in [
        ("rules", "slo.yml", recording),
        ("tests", "slo.yml", "rule_files: [../rules/slo.yml]\n"),
        ("dashboards", "empty.json", r#"{"title": "Empty", "panels": []}"#),
    ] {
        std::fs::create_dir(home.join(folder)).unwrap();
        std::fs::write(home.join(folder).join(file), text).unwrap();
    }
    let config = "route: {receiver: db-pager}\nreceivers: [{name: db-pager}]\n";
    std::fs::write(home.join("alertmanager.yml"), config).unwrap();
    std::fs::write(home.join("hosts.json"), crate::dashboards::FILE).unwrap();
    std::fs::write(home.join("prometheus.yml"), "scrape_configs: [{job_name: none}]").unwrap();
    std::fs::copy(root().join("deploy/cleaning.yml"), home.join("cleaning.yml")).unwrap();
    std::os::unix::fs::symlink(root().join("deploy"), home.join("deploy")).unwrap();
    run("gzip -k samples.om; quorate check example > quorate.yaml", home);

    let written = documents();
    let written = written.iter().flat_map(|(_, text)| command_lines(text));
    let mut ran = 0;
    let mut parsed = 0;
    for line in written.chain(shown_commands()) {
        if only_parsed(&line) {
            parsed += 1;
            continue;
        }
        run(&filled(&line, cluster.http(0)), home);
        ran += 1;
    }
    say(format_args!("{ran} commands ran, {parsed} were only parsed"));
    assert!(ran > 25, "only {ran}");
    cluster.stop();
}
