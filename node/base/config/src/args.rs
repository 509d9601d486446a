//! The flags of `quorate server`: `--config` and one for each key.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::{Arg, ArgMatches, Command};

use super::diagnostic::Diagnostic;
use super::load::{Loaded, Sources, environment_variable, flag, load_keys};
use super::setting::{Item, Visit};
use crate::sections::Config;
use crate::store::{BackupConfig, StoreConfig};
use crate::text_input::read_text;

/// The keys that are needed to set up a simple cluster. `-h` shows only their flags, and `--help` shows all flags.
const BASIC_KEYS: [&str; 11] = [
    "node_id",
    "data_dir",
    "http_listen",
    "grpc_listen",
    "peers",
    "join",
    "join_token",
    "replication_factor",
    "certificates_dir",
    "insecure",
    "log_level",
];

/// What was given on the command line.
#[derive(Debug, Clone, Default)]
pub struct ServerArgs {
    /// The configuration file.
    pub config: Option<PathBuf>,
    /// The values of the flags that were given, indexed by their configuration keys.
    pub flags: BTreeMap<String, String>,
}

impl ServerArgs {
    /// Reads the file, the environment and the flags. A failure lists all errors, one per line.
    pub fn load(&self) -> anyhow::Result<Loaded> {
        self.load_keys("")
    }

    /// Loads only the section `store`. The other keys may be incomplete, as in a file that several nodes share.
    pub fn load_store(&self) -> anyhow::Result<StoreConfig> {
        Ok(self.load_keys("store")?.config.store)
    }

    /// Like `load_store`, for the section `backup`.
    pub fn load_backup(&self) -> anyhow::Result<BackupConfig> {
        Ok(self.load_keys("backup")?.config.backup)
    }

    fn load_keys(&self, prefix: &str) -> anyhow::Result<Loaded> {
        let file = match &self.config {
            Some(path) => Some((path.display().to_string(), read_file(path)?)),
            None => None,
        };
        let environment = |name: &str| std::env::var(name).ok();
        let sources = Sources {
            file: file.as_ref().map(|(name, text)| (name.as_str(), text.as_str())),
            environment: Some(&environment),
            flags: self.flags.clone(),
        };
        load_keys(&sources, prefix).map_err(|errors| anyhow::anyhow!(report(&errors)))
    }
}

/// Formats the errors, one per line, followed by their number.
pub fn report(errors: &[Diagnostic]) -> String {
    let mut out = String::from("the configuration can't be used:\n");
    for error in errors {
        out.push_str(&format!("{error}\n"));
    }
    let noun = if errors.len() == 1 { "error" } else { "errors" };
    out.push_str(&format!("{} {noun}", errors.len()));
    out
}

/// Reads a configuration file of bounded size.
pub fn read_file(path: &Path) -> anyhow::Result<String> {
    let context = || format!("can't read the configuration file {}", path.display());
    let file = std::fs::File::open(path).with_context(context)?;
    read_text(file, quorate_yaml::MAX_FILE_BYTES as u64).with_context(context)
}

impl clap::Args for ServerArgs {
    fn augment_args(command: Command) -> Command {
        let mut command = command.arg(
            Arg::new("config")
                .long("config")
                .value_name("FILE")
                .value_parser(clap::value_parser!(PathBuf))
                .help("Configuration file (YAML). Every key is also a flag and a variable [env: QUORATE_CONFIG=]")
                .env("QUORATE_CONFIG")
                .hide_env(true),
        );
        let mut heading = "Node".to_string();
        Config::default().visit("", &[], &mut |Item { path, doc, setting }| {
            let doc: String = doc.concat().trim().to_string();
            let Some(setting) = setting else {
                if !path.is_empty() {
                    heading = format!("Section {path}");
                }
                return;
            };
            if !path.contains('.') {
                heading = "Node".into();
            }
            let default = match setting.show() {
                value if value.is_empty() || path == "node_id" => String::new(),
                value => format!(" [default: {value}]"),
            };
            let help = format!("{doc}{default} [env: {}=]", environment_variable(path));
            let arg = Arg::new(path.to_string())
                .long(flag(path).trim_start_matches('-').to_string())
                .value_name("VALUE")
                .allow_hyphen_values(true)
                .help(help)
                .hide_short_help(!BASIC_KEYS.contains(&path))
                .help_heading(heading.clone());
            let arg = match setting.expected() {
                "true or false" => arg
                    .num_args(0..=1)
                    .default_missing_value("true")
                    .require_equals(true),
                _ if path == "restore_at" => arg.visible_alias("at"),
                _ => arg,
            };
            command = std::mem::take(&mut command).arg(arg);
        });
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for ServerArgs {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let mut args = ServerArgs::default();
        args.update_from_arg_matches(matches)?;
        Ok(args)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        if let Some(path) = matches.get_one::<PathBuf>("config") {
            self.config = Some(path.clone());
        }
        for key in super::load::keys() {
            if let Some(text) = matches.get_one::<String>(&key) {
                self.flags.insert(key, text.clone());
            }
        }
        Ok(())
    }
}

/// Returns one error that lists the problems of a file, each on a line that begins with the file's name.
pub fn file_errors(file: &Path, problems: &[impl std::fmt::Display]) -> anyhow::Error {
    let lines = problems
        .iter()
        .map(|problem| format!("{}:{problem}", file.display()));
    anyhow::anyhow!(lines.collect::<Vec<_>>().join("\n"))
}
