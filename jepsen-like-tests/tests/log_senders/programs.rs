//! The senders, and how each is started with its *recipe*, which is its example configuration in `examples/logs`.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result, ensure};
use quorate_jepsen_like_tests::ports;
use quorate_jepsen_like_tests::process::Process;
use quorate_jepsen_like_tests::test_programs::checkout;

use self::Program::{FluentBit, Fluentd, Node, NodeBehindNginx, Python, Rebuilt, Rsyslog, SyslogNg};
use self::Promise::{Acknowledged, AtLeastOnce, Once, SinceRestart};
use self::Way::{Grpc, Http, Syslog};

/// The node address that the recipes contain. The tests replace it.
const HTTP: &str = "127.0.0.1:7400";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Program {
    Rsyslog,
    SyslogNg,
    Python,
    Node,
    NodeBehindNginx,
    /// A sender that `rebuilt.py` imitates.
    Rebuilt,
    FluentBit,
    Fluentd,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Way {
    /// HTTP, through a balancer.
    Http,
    /// gRPC, directly to the node that fails.
    Grpc,
    /// Syslog, directly to the node that fails.
    Syslog,
}

/// Which lines of a sender have to be stored. This matches what `docs/reference/logs.md` says about each sender.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Promise {
    Once,
    AtLeastOnce,
    /// The lines of the requests that were acknowledged.
    Acknowledged,
    /// Only the lines that were written after the killed node was back, because syslog has no acknowledgement.
    SinceRestart,
}

pub(super) struct Sender {
    pub(super) name: &'static str,
    program: Program,
    recipe: &'static str,
    pub(super) way: Way,
    pub(super) promise: Promise,
}

const fn sender(
    name: &'static str,
    program: Program,
    recipe: &'static str,
    way: Way,
    promise: Promise,
) -> Sender {
    Sender {
        name,
        program,
        recipe,
        way,
        promise,
    }
}

#[rustfmt::skip]
const SENDERS: &[Sender] = &[
    sender("rsyslog-bulk", Rsyslog, "elasticsearch/rsyslog.conf", Http, Once),
    sender("rsyslog-syslog", Rsyslog, "syslog/rsyslog.conf", Syslog, SinceRestart),
    sender("syslog-ng-bulk", SyslogNg, "elasticsearch/syslog-ng.conf", Http, Once),
    sender("syslog-ng-syslog", SyslogNg, "syslog/syslog-ng.conf", Syslog, SinceRestart),
    sender("python-bulk", Python, "python/by_bulk.py", Http, Once),
    sender("python-otlp-http", Python, "python/by_otlp.py", Http, Once),
    sender("python-otlp-grpc", Python, "python/by_otlp.py", Grpc, Once),
    sender("pino-loki", Node, "javascript/pino-loki.cjs", Http, Acknowledged),
    sender("pino-loki-nginx", NodeBehindNginx, "javascript/pino-loki.cjs", Http, AtLeastOnce),
    sender("pino-bulk-nginx", NodeBehindNginx, "javascript/pino-elasticsearch.cjs", Http, AtLeastOnce),
    sender("winston-loki", Node, "javascript/winston-loki.cjs", Http, AtLeastOnce),
    sender("fluent-bit-bulk", FluentBit, "elasticsearch/fluent-bit.conf", Http, Once),
    sender("fluent-bit-loki", FluentBit, "loki/fluent-bit.conf", Http, Once),
    sender("fluentd-bulk", Fluentd, "elasticsearch/fluentd.conf", Http, Once),
    sender("fluentd-loki", Fluentd, "loki/fluentd.conf", Http, Once),
    sender("logstash-bulk", Rebuilt, "elasticsearch/logstash.conf", Http, Once),
    sender("logstash-loki", Rebuilt, "loki/logstash.conf", Http, Once),
    sender("filebeat-bulk", Rebuilt, "elasticsearch/filebeat.yml", Http, Once),
    sender("vector-bulk", Rebuilt, "elasticsearch/vector.yaml", Http, Once),
    sender("vector-loki", Rebuilt, "loki/vector.yaml", Http, Once),
    sender("promtail-loki", Rebuilt, "loki/promtail.yaml", Http, Once),
    sender("alloy-loki", Rebuilt, "loki/config.alloy", Http, Once),
    sender("collector-otlp", Rebuilt, "otlp/collector.yaml", Http, Once),
];

/// Returns the senders whose names contain one of the words in `QUORATE_TEST_SENDERS`, or all senders if that isn't
/// set. Debian has neither Fluent Bit nor Fluentd, so each of the two is included only if an environment variable gives
/// the path of its program.
pub(super) fn selected() -> Vec<&'static Sender> {
    let words = std::env::var("QUORATE_TEST_SENDERS").unwrap_or_default();
    let is_wanted = |sender: &&Sender| words.split(',').any(|word| sender.name.contains(word));
    let is_there = |sender: &&Sender| match sender.program {
        FluentBit => path_in("QUORATE_TEST_FLUENT_BIT").is_ok(),
        Fluentd => path_in("QUORATE_TEST_FLUENTD").is_ok(),
        _ => true,
    };
    SENDERS.iter().filter(is_wanted).filter(is_there).collect()
}

fn path_in(variable: &str) -> Result<PathBuf> {
    let path = std::env::var_os(variable).map(PathBuf::from);
    path.with_context(|| format!("{variable} is not set; run `make test-senders`"))
}

fn example(file: &str) -> PathBuf {
    checkout().join("examples/logs").join(file)
}

/// Returns the text of a recipe, with its addresses and directories replaced.
fn recipe(file: &str, replacements: &[(&str, &str)]) -> Result<String> {
    let mut text = std::fs::read_to_string(example(file))?;
    for (old, new) in replacements {
        ensure!(text.contains(old), "{file} has no {old}");
        text = text.replace(old, new);
    }
    Ok(text)
}

/// A sender's directory, and the address to which it sends.
pub(super) struct Site {
    pub(super) directory: PathBuf,
    pub(super) address: String,
}

impl Site {
    pub(super) fn input(&self) -> PathBuf {
        self.directory.join("input")
    }

    pub(super) fn log(&self) -> PathBuf {
        self.directory.join("log")
    }

    fn port(&self) -> &str {
        self.address.rsplit(':').next().unwrap()
    }

    fn write(&self, name: &str, text: &str) -> Result<PathBuf> {
        let path = self.directory.join(name);
        std::fs::write(&path, text)?;
        Ok(path)
    }

    /// Returns the recipe of a sender that takes its address as a single string, with this site's address filled in.
    fn with_address(&self, file: &str) -> Result<String> {
        recipe(file, &[(HTTP, &self.address)])
    }

    /// Returns a command that runs `program`, and pipes the lines of the input file to it as they are appended.
    fn following(&self, program: &str, script: &Path) -> Command {
        let mut command = Command::new("bash");
        let line = r#"exec "$@" < <(tail --follow --lines=+1 --pid=$$ "$0")"#;
        command
            .args(["-c", line])
            .arg(self.input())
            .arg(program)
            .arg(script);
        command
    }
}

impl Sender {
    /// Creates the sender's empty input file, and starts its processes.
    pub(super) fn start(&self, site: &Site) -> Result<Vec<Process>> {
        std::fs::create_dir(&site.directory)?;
        File::create(site.input())?;
        let mut processes = Vec::new();
        let mut address = site.address.clone();
        if self.program == NodeBehindNginx {
            address = ports::free_address()?;
            processes.push(nginx(site, &address)?);
        }
        let mut command = match self.program {
            Rsyslog => self.rsyslog(site)?,
            SyslogNg => self.syslog_ng(site)?,
            FluentBit => self.fluent_bit(site)?,
            Fluentd => self.fluentd(site)?,
            Node | NodeBehindNginx => site.following("node", &example(self.recipe)),
            Python => self.python(site)?,
            Rebuilt => {
                let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/log_senders/rebuilt.py");
                let mut command = site.following("python3", &script);
                let recipe = site.write("recipe", &site.with_address(self.recipe)?)?;
                command.arg(self.name).arg(recipe);
                command
            }
        };
        command.env("QUORATE_URL", format!("http://{address}"));
        command.env("no_proxy", "127.0.0.1").env("PYTHONUTF8", "1");
        processes.push(Process::spawn(self.name, command, &site.log())?);
        Ok(processes)
    }

    fn python(&self, site: &Site) -> Result<Command> {
        let mut command = site.following("python3", &example(self.recipe));
        let protocol = if self.way == Grpc { "grpc" } else { "http/protobuf" };
        command
            .env("PYTHONPATH", path_in("QUORATE_TEST_PYTHONPATH")?)
            .env("OTEL_SERVICE_NAME", "shop")
            .env("OTEL_EXPORTER_OTLP_PROTOCOL", protocol)
            .env("OTEL_EXPORTER_OTLP_ENDPOINT", format!("http://{}", site.address));
        Ok(command)
    }

    fn rsyslog(&self, site: &Site) -> Result<Command> {
        let output = match self.way {
            Syslog => recipe(self.recipe, &[("5514", site.port())])?,
            _ => site.with_address(self.recipe)?,
        };
        let directory = &site.directory;
        let input = site.input();
        let config = format!(
            "global(workDirectory={directory:?})\n\
             module(load=\"imfile\")\n\
             input(type=\"imfile\" file={input:?} tag=\"shop\")\n\
             {output}"
        );
        let mut command = unpacked("rsyslogd")?;
        command
            .args(["-n", "-iNONE", "-f"])
            .arg(site.write("config", &config)?);
        command.arg("-M").arg(libraries()?.join("rsyslog/"));
        Ok(command)
    }

    fn syslog_ng(&self, site: &Site) -> Result<Command> {
        let root = path_in("QUORATE_TEST_SHIPPERS")?;
        let directory = &site.directory;
        let address = match self.way {
            Syslog => ("5514", site.port()),
            _ => (HTTP, site.address.as_str()),
        };
        let buffer = ("/var/lib/syslog-ng", directory.to_str().context("no UTF-8")?);
        let output = recipe(self.recipe, &[address, buffer])?;
        let block = root.join("usr/share/syslog-ng/include/scl/elasticsearch/elastic-http.conf");
        let input = site.input();
        let config = format!(
            "@version: 3.38\n\
             @include {block:?}\n\
             source s_src {{ file({input:?} flags(no-parse) program-override(\"shop\") follow-freq(0.1)); }};\n\
             {output}"
        );
        // The directory of the modules is named after the version.
        let folders = std::fs::read_dir(root.join("usr/lib/syslog-ng"))?.flatten();
        let modules = folders.map(|folder| folder.path()).find(|path| path.is_dir());
        let mut command = unpacked("syslog-ng")?;
        command.args(["--foreground", "--stderr", "--no-caps"]);
        command
            .arg("--module-path")
            .arg(modules.context("syslog-ng has no modules")?);
        command.arg("--cfgfile").arg(site.write("config", &config)?);
        for flag in ["persist-file", "pidfile", "control"] {
            command.arg(format!("--{flag}")).arg(directory.join(flag));
        }
        Ok(command)
    }

    fn fluent_bit(&self, site: &Site) -> Result<Command> {
        let output = recipe(self.recipe, &[("7400", site.port())])?;
        let input = site.input();
        let config = format!(
            "[INPUT]\n    Name tail\n    Path {}\n    Read_from_Head On\n{output}",
            input.display()
        );
        let mut command = Command::new(path_in("QUORATE_TEST_FLUENT_BIT")?);
        command
            .arg("--config")
            .arg(site.write("fluent-bit.conf", &config)?);
        Ok(command)
    }

    fn fluentd(&self, site: &Site) -> Result<Command> {
        let buffer = ("/var/log/fluent", site.directory.to_str().context("no UTF-8")?);
        let output = recipe(self.recipe, &[("7400", site.port()), buffer])?;
        let input = site.input();
        let config = format!(
            "<source>\n@type tail\npath {input:?}\ntag shop\nread_from_head true\nfrom_encoding utf-8\nencoding utf-8\n\
             <parse>\n@type none\n</parse>\n</source>\n{output}"
        );
        let mut command = Command::new(path_in("QUORATE_TEST_FLUENTD")?);
        command.args(["--no-supervisor", "--config"]);
        command.arg(site.write("fluentd.conf", &config)?);
        Ok(command)
    }
}

/// The directory of the unpacked libraries, which is named after the architecture.
fn libraries() -> Result<PathBuf> {
    let folders = std::fs::read_dir(path_in("QUORATE_TEST_SHIPPERS")?.join("usr/lib"))?.flatten();
    let mut paths = folders.map(|folder| folder.path());
    paths
        .find(|path| path.join("rsyslog").is_dir())
        .context("rsyslog has no modules")
}

/// Returns a command that runs a program from the packages that `make test-senders` has unpacked.
fn unpacked(program: &str) -> Result<Command> {
    let root = path_in("QUORATE_TEST_SHIPPERS")?;
    let libraries = libraries()?;
    // Some packages have their libraries below /lib.
    let below_lib = root.join("lib").join(libraries.file_name().unwrap());
    let path = std::env::join_paths([libraries, below_lib, root.join("usr/lib/syslog-ng")])?;
    let mut command = Command::new(root.join("usr/sbin").join(program));
    command.env("LD_LIBRARY_PATH", path);
    Ok(command)
}

/// Starts nginx at `address`. All three of its upstream servers are the sender's balancer.
fn nginx(site: &Site, address: &str) -> Result<Process> {
    let nodes = ["10.0.0.1:7400", "10.0.0.2:7400", "10.0.0.3:7400"];
    let nodes = nodes.map(|node| (node, site.address.as_str()));
    let proxy = recipe("nginx.conf", &[&nodes[..], &[(HTTP, address)]].concat())?;
    let kinds = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"];
    let temporary = kinds.map(|kind| format!("{kind}_temp_path {kind};\n")).concat();
    let config = format!(
        "daemon off;\nmaster_process off;\npid nginx.pid;\nevents {{}}\n\
         http {{\naccess_log off;\n{temporary}{proxy}}}\n"
    );
    let mut command = Command::new("/usr/sbin/nginx");
    command.args(["-e", "stderr", "-p"]).arg(&site.directory);
    command.arg("-c").arg(site.write("nginx.conf", &config)?);
    let mut nginx = Process::spawn("nginx", command, &site.directory.join("nginx.log"))?;
    nginx.await_ok(address, "/-/ready", super::LIMIT)?;
    Ok(nginx)
}
