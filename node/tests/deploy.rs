//! The files in `deploy` must work as they are, as far as that can be checked without deploying them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use quorate_config::{Config, Loaded, Sources, load};
use serde_json::Value;

use crate::support::commands::{output, said};
use crate::support::{binary, not_run};

fn deploy(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .parent()
        .unwrap()
        .join("deploy")
        .join(path)
}

fn text(path: &str) -> String {
    std::fs::read_to_string(deploy(path)).unwrap()
}

fn quorate(args: &[&str]) -> Output {
    crate::support::quorate().args(args).output().unwrap()
}

/// Runs a tool of the system. `None` if it isn't installed.
fn tool(name: &str, args: &[&str]) -> Option<Output> {
    match Command::new(name).args(args).output() {
        Ok(output) => Some(output),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
            not_run(
                "a check of deploy",
                &format!("{name} not found; run scripts/setup.sh"),
            );
            None
        }
        Err(error) => panic!("{name}: {error}"),
    }
}

/// Returns the services of the compose file by name, with YAML anchors resolved.
fn services() -> BTreeMap<String, Value> {
    let mut compose: Value = serde_saphyr::from_str(&text("compose/compose.yaml")).unwrap();
    serde_json::from_value(compose["services"].take()).unwrap()
}

fn strings(value: &Value) -> Vec<&str> {
    value
        .as_array()
        .map(|items| items.iter().filter_map(Value::as_str).collect())
        .unwrap_or_default()
}

/// Returns the configuration of a container's node.
fn configured(service: &Value) -> Loaded {
    let environment: BTreeMap<String, String> =
        serde_json::from_value(service["environment"].clone()).unwrap();
    let file = text("compose/quorate.yaml");
    let lookup = |name: &str| environment.get(name).cloned();
    let sources = Sources {
        file: Some(("quorate.yaml", &file)),
        environment: Some(&lookup),
        ..Sources::default()
    };
    let loaded = load(&sources).unwrap_or_else(|mistakes| panic!("{mistakes:?}"));
    let used = loaded
        .origins
        .values()
        .filter(|origin| format!("{origin:?}").contains("Environment"));
    assert_eq!(
        used.count(),
        environment.len(),
        "a variable is no key: {environment:?}"
    );
    loaded
}

#[test]
fn the_example_passes_the_check() {
    let path = deploy("quorate.example.yaml");
    let output = quorate(&["check", "config", path.to_str().unwrap()]);
    assert!(output.status.success(), "{}", said(&output));
}

#[test]
fn the_samples_that_the_manual_names_are_right() {
    for (command, file) in [
        (&["config", "check", "--syntax-only"][..], "quorate.yaml"),
        (&["scrape", "check"], "prometheus.yml"),
        (&["rules", "check"], "alerts.yml"),
    ] {
        let output = quorate(&[command, &[deploy(file).to_str().unwrap()]].concat());
        assert!(output.status.success(), "{file}: {}", said(&output));
    }
    let sample = text("quorate.yaml");
    let keys = &sample[sample.find("node_id:").unwrap()..];
    assert!(text("../docs/operate/deploy.md").contains(keys));
}

#[test]
fn the_containers_are_one_cluster() {
    let services = services();
    let mut configs: Vec<Config> = Vec::new();
    for (name, service) in &services {
        let loaded = configured(service);
        // The example needs no credentials, and every node warns about that.
        let warned = Vec::from_iter(loaded.warnings.iter().map(|warning| &warning.key));
        assert_eq!(warned, ["insecure"], "{name}");
        assert_eq!(service["hostname"], name.as_str());
        let own = loaded
            .config
            .own_peer()
            .unwrap_or_else(|| panic!("{name} is no peer"))
            .clone();
        assert_eq!(
            own.grpc.to_string(),
            format!("{name}:{}", loaded.config.grpc_listen.port())
        );
        assert_eq!(
            own.http.unwrap().to_string(),
            format!("{name}:{}", loaded.config.http_listen.port())
        );
        configs.push(loaded.config);
    }
    assert_eq!(
        configs.iter().map(|config| config.node_id).collect::<Vec<_>>(),
        [1, 2, 3]
    );
    assert!(configs.windows(2).all(|pair| pair[0].peers == pair[1].peers));
}

#[test]
fn containers_are_mounted_and_published_where_the_node_listens() {
    let mut published = Vec::new();
    for (name, service) in services() {
        let config = configured(&service).config;
        let volumes = strings(&service["volumes"]);
        assert!(
            volumes.contains(&"./quorate.yaml:/etc/quorate/quorate.yaml:ro"),
            "{name}"
        );
        assert!(
            volumes.contains(&format!("{name}:{}", config.data_dir.display()).as_str()),
            "{name}"
        );
        let ports = strings(&service["ports"]);
        let inner: Vec<_> = ports.iter().filter_map(|port| port.rsplit(':').next()).collect();
        assert_eq!(
            inner,
            [
                config.http_listen.port().to_string(),
                config.grpc_listen.port().to_string()
            ]
        );
        assert!(
            ports.iter().all(|port| port.starts_with("127.0.0.1:")),
            "{name} is published beyond loopback"
        );
        let check = strings(&service["healthcheck"]["test"]);
        assert!(
            check.contains(&format!("127.0.0.1:{}", config.grpc_listen.port()).as_str()),
            "{name}"
        );
        published.extend(
            ports
                .iter()
                .filter_map(|port| port.rsplit_once(':'))
                .map(|(outer, _)| outer.to_owned()),
        );
    }
    let count = published.len();
    published.sort();
    published.dedup();
    assert_eq!((published.len(), count), (6, 6));
}

#[test]
fn commands_in_containers_and_units_exist() {
    let container = text("image/Containerfile");
    let command = container
        .lines()
        .find_map(|line| line.strip_prefix("CMD "))
        .unwrap();
    let command: Vec<String> = serde_json::from_str(command).unwrap();
    let unit = text("systemd/quorate.service");
    let started = unit
        .lines()
        .find_map(|line| line.strip_prefix("ExecStart=/usr/bin/quorate "))
        .unwrap();
    assert_eq!(command.join(" "), started);
    let health = services().into_values().next().unwrap();
    let health: Vec<String> = strings(&health["healthcheck"]["test"])
        .into_iter()
        .map(Into::into)
        .collect();
    assert_eq!(health[..2], ["CMD", "/usr/bin/quorate"]);
    for subcommand in [vec!["server"], vec!["cluster", "status"]] {
        let args: Vec<&str> = subcommand.iter().copied().chain(["--help"]).collect();
        let output = quorate(&args);
        assert!(output.status.success(), "{subcommand:?}: {}", said(&output));
        let flags = command
            .iter()
            .chain(&health)
            .filter(|word| word.starts_with("--"));
        let known = flags.filter(|flag| said(&output).contains(flag.as_str())).count();
        assert!(known > 0, "{subcommand:?} knows none of the flags it is given");
    }
}

#[test]
fn the_unit_gives_the_node_its_time_and_its_directory() {
    let unit = text("systemd/quorate.service");
    let setting = |name: &str| {
        unit.lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='))
            .unwrap()
    };
    let defaults = Config::default();
    let stop: u64 = setting("TimeoutStopSec").parse().unwrap();
    assert!(stop > defaults.shutdown_timeout.as_secs());
    assert_eq!(
        Path::new("/var/lib").join(setting("StateDirectory")),
        defaults.data_dir
    );
    assert_eq!(setting("Type"), "notify");
}

#[test]
fn the_unit_forbids_bootstrapping_once_the_node_has_been_a_member() {
    let dir = tempfile::tempdir().unwrap();
    let unit = text("systemd/quorate.service").replace("/etc/quorate", dir.path().to_str().unwrap());
    let setting = |start: &str| unit.lines().find_map(|line| line.strip_prefix(start)).unwrap();
    let allows_bootstrap = || {
        let variables = std::fs::read_to_string(setting("EnvironmentFile=-")).unwrap_or_default();
        let lookup = |name: &str| {
            let mut lines = variables.lines();
            lines.find_map(|line| Some(line.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
        };
        let file = text("debian/quorate.yaml");
        let sources = Sources {
            file: Some(("quorate.yaml", &file)),
            environment: Some(&lookup),
            ..Sources::default()
        };
        load(&sources).unwrap().config.allow_bootstrap
    };
    assert!(allows_bootstrap());
    for _ in 0..2 {
        let output = tool("sh", &["-c", setting("ExecStartPost=-+")]).unwrap();
        assert!(output.status.success(), "{}", said(&output));
        assert!(!allows_bootstrap());
    }
    assert_eq!(
        Path::new(setting("RequiresMountsFor=")),
        Config::default().data_dir
    );
}

#[test]
fn systemd_takes_the_units() {
    for name in ["quorate.service", "quorate-agent.service"] {
        // systemd's check needs the unit's binary to exist.
        let unit = text(&format!("systemd/{name}")).replace("/usr/bin/quorate", binary().to_str().unwrap());
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join(name);
        std::fs::write(&path, unit).unwrap();
        let path = path.to_str().unwrap();
        let Some(output) = tool("systemd-analyze", &["verify", path]) else {
            return;
        };
        let complaints: Vec<String> = said(&output)
            .lines()
            .filter(|line| line.contains(name))
            .map(Into::into)
            .collect();
        assert_eq!(complaints, Vec::<String>::new());
    }
}

#[test]
fn prometheus_takes_the_example() {
    let path = deploy("prometheus.yml");
    let Some(output) = tool("promtool", &["check", "config", path.to_str().unwrap()]) else {
        return;
    };
    assert!(output.status.success(), "{}", said(&output));
    let config: Value = serde_saphyr::from_str(&text("prometheus.yml")).unwrap();
    let url = config["remote_write"][0]["url"].as_str().unwrap();
    assert_eq!(
        url,
        format!("http://{}/api/v1/write", Config::default().http_listen)
    );
}

/// The name and the `runbook_url` of each standard alert.
fn runbook_urls() -> Vec<(String, String)> {
    let mut found = Vec::new();
    for file in [
        "quorate.yml",
        "hosts.yml",
        "forecasts.yml",
        "watchdog.yml",
        "kubernetes.yml",
        "kubernetes-events.yml",
        "kubernetes-objects.yml",
        "kube-state-metrics.yml",
    ] {
        let file: Value = serde_saphyr::from_str(&text(&format!("rules/{file}"))).unwrap();
        let groups = file["groups"].as_array().unwrap();
        for rule in groups.iter().flat_map(|group| group["rules"].as_array().unwrap()) {
            let Some(alert) = rule["alert"].as_str() else {
                continue;
            };
            let url = rule["annotations"]["runbook_url"].as_str();
            let url = url.unwrap_or_else(|| panic!("{alert} has no runbook_url"));
            found.push((alert.to_owned(), url.to_owned()));
        }
    }
    assert!(found.len() > 30, "{found:?}");
    found
}

#[test]
fn every_alert_links_to_its_runbook() {
    let index = text("../docs/operate/runbooks/README.md");
    for (alert, url) in runbook_urls() {
        let path = format!("docs/operate/runbooks/{alert}.md");
        assert_eq!(url, format!("{{{{ $externalURL }}}}/runbooks?page={alert}"));
        let runbook = std::fs::read_to_string(deploy("..").join(&path));
        let runbook = runbook.unwrap_or_else(|error| panic!("{path}: {error}"));
        let sections: Vec<&str> = runbook
            .lines()
            .filter_map(|line| line.strip_prefix("## "))
            .collect();
        assert_eq!(sections, ["Meaning", "Impact", "Diagnosis", "Remedy"], "{path}");
        assert!(
            index.contains(&format!("({alert}.md)")),
            "the index lacks {alert}"
        );
    }
}

#[test]
fn the_rules_pass_their_tests() {
    let path = |name: &str| deploy(&format!("rules/{name}")).display().to_string();
    let checked = quorate(&[
        "rules",
        "check",
        &path("forecasts.yml"),
        &path("hosts.yml"),
        &path("kube-state-metrics.yml"),
        &path("kubernetes-events.yml"),
        &path("kubernetes-objects.yml"),
        &path("kubernetes.yml"),
        &path("quorate.yml"),
        &path("watchdog.yml"),
    ]);
    assert!(checked.status.success(), "{}", said(&checked));
    let tested = quorate(&[
        "rules",
        "test",
        &path("tests.yml"),
        &path("forecasts_tests.yml"),
        &path("kubernetes_tests.yml"),
    ]);
    assert!(tested.status.success(), "{}", said(&tested));
}

#[test]
fn the_example_of_notifications_is_good_for_amtool_too_and_routes_the_watchdog() {
    let path = deploy("alertmanager.yml").display().to_string();
    let checked = quorate(&["alerts", "config", "check", &path]);
    assert!(checked.status.success(), "{}", said(&checked));
    for (label, receiver) in [
        ("alertname=Watchdog", "watchdog"),
        ("severity=critical", "on-call"),
        ("severity=info", "team"),
    ] {
        let Some(routed) = tool(
            "amtool",
            &["config", "routes", "test", "--config.file", &path, label],
        ) else {
            return;
        };
        let printed = String::from_utf8_lossy(&routed.stdout);
        assert_eq!(printed.trim(), receiver, "{}", said(&routed));
    }
}

#[test]
fn the_package_holds_a_node_that_starts() {
    if tool("dpkg-deb", &["--version"]).is_none() {
        return;
    }
    let dir = tempfile::tempdir().unwrap();
    let script = deploy("../scripts/package.sh");
    let package = output(Command::new(script).args([
        &quorate_test_support::process::quorate_binary().unwrap(),
        dir.path(),
    ]));
    let root = dir.path().join("root");
    output(
        Command::new("dpkg-deb")
            .args(["--raw-extract", package.trim()])
            .arg(&root),
    );
    let installed = |path: &str| std::fs::read_to_string(root.join(path)).unwrap();
    assert!(installed("DEBIAN/control").contains(&format!("\nVersion: {}\n", env!("CARGO_PKG_VERSION"))));
    assert!(installed("usr/share/bash-completion/completions/quorate").contains("transfer-leader"));
    for (alert, url) in runbook_urls() {
        let runbook = installed(&format!("usr/share/doc/quorate/docs/operate/runbooks/{alert}.md"));
        assert!(runbook.starts_with(&format!("# {alert}\n")), "{url}");
    }
    let unit = installed("usr/lib/systemd/system/quorate.service");
    let started = unit
        .lines()
        .find_map(|line| line.strip_prefix("ExecStart=/"))
        .unwrap();
    let (program, arguments) = started.split_once(' ').unwrap();
    let configuration = arguments.split("--config /").nth(1).unwrap();
    assert_eq!(installed("DEBIAN/conffiles"), format!("/{configuration}\n"));
    let checked = Command::new(root.join(program))
        .args(["check", "config"])
        .arg(root.join(configuration))
        .output()
        .unwrap();
    assert!(checked.status.success(), "{}", said(&checked));
}

/// A query with a misspelled metric would show "No data" for ever.
#[test]
fn the_standard_dashboards_are_shown_whole_and_read_metrics_that_exist() {
    let reference = text("../docs/reference/metrics.md");
    for name in [
        "dashboards/hosts.json",
        "dashboards/kubernetes-cluster.json",
        "dashboards/kubernetes-namespace.json",
        "dashboards/kubernetes-node.json",
        "dashboards/kubernetes-workload.json",
        "dashboards/quorate.json",
        "dashboards/slos.json",
    ] {
        let checked = quorate(&["dashboards", "check", "--json", deploy(name).to_str().unwrap()]);
        let report: Value = serde_json::from_slice(&checked.stdout).unwrap();
        assert!(
            report["panels"].as_u64() > Some(10) && report["shown"] == report["panels"],
            "{report}"
        );
        let file = text(name);
        let words = file.split(|character: char| !character.is_ascii_alphanumeric() && character != '_');
        let is_metric = |word: &&str| {
            ["node_", "quorate_", "process_"]
                .iter()
                .any(|start| word.starts_with(start))
        };
        for metric in words.filter(is_metric).filter(|word| *word != "node_exporter") {
            let family: String = metric.split_inclusive('_').take(2).collect();
            let spellings = [
                format!("`{}`", metric.trim_end_matches("_bucket")),
                format!("`{family}*`"),
            ];
            assert!(
                spellings.iter().any(|listed| reference.contains(listed)),
                "{name}: {metric}"
            );
        }
    }
}
