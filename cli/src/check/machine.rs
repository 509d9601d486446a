//! Whether this machine has what a configuration names. Files are read by the code that a node reads them with.

use std::io::ErrorKind;
use std::net::UdpSocket;
use std::path::Path;

use anyhow::{Context as _, ensure};
use quorate_access::{Provider, Tls};
use quorate_config::{Config, KafkaConfig, Loaded, SaslMechanism};
use quorate_outgoing::{Dialer, TlsConfig};
use rustix::fs::{Access, access};

use crate::print;
use crate::seed::read_seed;
use crate::time::now_ms;

/// Fails if the data directory belongs to another node, or to another cluster than the given one. The server's code
/// knows that, which commands don't import.
pub type CheckData = fn(&Config, Option<&str>) -> anyhow::Result<()>;

type Warnings = anyhow::Result<Vec<String>>;

/// Prints warnings, and fails with all that keeps a node from starting or from working.
pub(super) fn check(loaded: &Loaded, check_data: CheckData) -> anyhow::Result<()> {
    let config = &loaded.config;
    let tls = Tls::open(config);
    let cluster = tls.as_ref().ok().and_then(Tls::cluster);
    let data = data_dir(&config.data_dir).and_then(|warnings| check_data(config, cluster).map(|()| warnings));
    let outcomes = [
        tls.and_then(|tls| certificates(&tls, config)),
        data,
        Provider::open(config).map(|_| Vec::new()),
        kafka(&config.kafka).map(|()| Vec::new()),
        read_seed(config).map(|(_, warnings)| warnings),
        Ok(scrape_folders(loaded)),
        Ok(addresses(config)),
    ];
    let mut mistakes = Vec::new();
    for outcome in outcomes {
        match outcome {
            Ok(warnings) => print::warnings(&warnings),
            Err(error) => mistakes.push(format!("{error:#}")),
        }
    }
    ensure!(
        mistakes.is_empty(),
        "the configuration can't be used on this machine:\n{}\n--syntax-only checks the file of another machine",
        mistakes.join("\n")
    );
    Ok(())
}

fn certificates(tls: &Tls, config: &Config) -> Warnings {
    let (http, grpc) = (config.advertised_http(), config.advertised_grpc());
    let mut hosts = vec![&*grpc.host];
    // With that file, the HTTP port may have another certificate.
    if config.web_config_file.is_none() && http.host != grpc.host {
        hosts.push(&*http.host);
    }
    tls.check(&hosts, now_ms())
}

/// A node makes the folder if it is missing. It may run as another user than this command, so rights are only warned of.
fn data_dir(dir: &Path) -> Warnings {
    let dir = std::path::absolute(dir).context("data_dir")?;
    let existing = dir.ancestors().find(|path| path.symlink_metadata().is_ok());
    let existing = existing.unwrap_or(&dir);
    let (dir, shown) = (dir.display(), existing.display());
    ensure!(existing.is_dir(), "data_dir {dir}: {shown} is not a folder");
    let denied = access(existing, Access::WRITE_OK | Access::EXEC_OK).err();
    let warning = denied.map(|error| format!("data_dir {dir}: this user can't write to {shown}: {error}"));
    Ok(warning.into_iter().collect())
}

fn kafka(config: &KafkaConfig) -> anyhow::Result<()> {
    if config.tls {
        let tls = TlsConfig {
            ca_file: config.tls_ca_file.clone(),
            cert_file: config.tls_cert_file.clone(),
            key_file: config.tls_key_file.clone(),
            ..TlsConfig::default()
        };
        Dialer::new(&tls).context("kafka.tls_ca_file, tls_cert_file or tls_key_file")?;
    }
    if let Some(file) = &config.sasl_password_file
        && config.sasl_mechanism != SaslMechanism::None
    {
        std::fs::read_to_string(file)
            .with_context(|| format!("kafka.sasl_password_file {}", file.display()))?;
    }
    Ok(())
}

/// The default need not exist.
fn scrape_folders(loaded: &Loaded) -> Vec<String> {
    let folders = loaded.config.scrape.folders();
    if folders == Config::default().scrape.folders() {
        return Vec::new();
    }
    let missing = folders.iter().filter(|folder| !folder.exists());
    missing
        .map(|folder| format!("scrape.folders: {} does not exist", folder.display()))
        .collect()
}

/// The ports aren't tried: the node may be running, or about to start.
fn addresses(config: &Config) -> Vec<String> {
    let listed = [
        ("http_listen", config.http_listen),
        ("grpc_listen", config.grpc_listen),
    ];
    let foreign = listed.into_iter().filter(|(_, address)| {
        UdpSocket::bind((address.ip(), 0)).is_err_and(|error| error.kind() == ErrorKind::AddrNotAvailable)
    });
    foreign
        .map(|(key, address)| {
            format!(
                "{key}: {} is no address of this machine, so the node can't start here",
                address.ip()
            )
        })
        .collect()
}
