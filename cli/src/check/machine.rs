//! Checks the files, directories and addresses that a configuration names, with the same code that a node uses.

use std::io::ErrorKind;
use std::net::UdpSocket;
use std::path::Path;

use anyhow::{Context as _, ensure};
use quorate_access::{NodeKey, Provider, Tls};
use quorate_config::{Config, KafkaConfig, Loaded, SaslMechanism};
use quorate_outgoing::{Dialer, TlsConfig};
use quorate_proto::with_causes;
use quorate_ruler_files::read_seed;
use rustix::fs::{Access, access};
use rustix::io::Errno;

use crate::print;
use crate::time::now_ms;

/// A function that fails if the data directory belongs to another node, or to a cluster other than the given one. The
/// binary passes it in, because this crate doesn't import the server's code.
pub type CheckData = fn(&Config, Option<&str>) -> anyhow::Result<()>;

type Warnings = anyhow::Result<Vec<String>>;

/// Prints warnings, and fails with every error that would keep a node from starting or working.
pub(super) fn check(loaded: &Loaded, check_data: CheckData) -> anyhow::Result<()> {
    let config = &loaded.config;
    let tls = match &config.certificates_dir {
        // There is no certificate to check yet, because this node gets one when it joins.
        Some(folder) if !config.join.0.is_empty() && !NodeKey::is_certified(folder) => Ok(Tls::none()),
        _ => Tls::open(config),
    };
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
    let mut diagnostics = Vec::new();
    for outcome in outcomes {
        match outcome {
            Ok(warnings) => print::warnings(&warnings),
            Err(error) => diagnostics.push(with_causes(error.as_ref())),
        }
    }
    ensure!(
        diagnostics.is_empty(),
        "the configuration can't be used on this machine:\n{}\n--syntax-only checks the file of another machine",
        diagnostics.join("\n")
    );
    Ok(())
}

fn certificates(tls: &Tls, config: &Config) -> Warnings {
    let http = config.advertised_http();
    let grpc = config.advertised_grpc();
    let mut hosts = vec![&*grpc.host];
    // The HTTP host is checked only without `web_config_file`. With that file, the HTTP port may use a different
    // certificate.
    if config.web_config_file.is_none() && http.host != grpc.host {
        hosts.push(&*http.host);
    }
    tls.check(&hosts, now_ms())
}

/// Checks the data directory. A node creates it if it is missing. The node may run as a different user, so missing
/// permissions are only a warning.
fn data_dir(dir: &Path) -> Warnings {
    let dir = std::path::absolute(dir).context("data_dir")?;
    let existing = dir.ancestors().find(|path| path.symlink_metadata().is_ok());
    let existing = existing.unwrap_or(&dir);
    ensure!(
        existing.is_dir(),
        "data_dir {}: {} is not a directory",
        dir.display(),
        existing.display()
    );
    let denied = access(existing, Access::WRITE_OK | Access::EXEC_OK).err();
    let warning = denied.map(|error| permission_warning(&dir, existing, error));
    Ok(warning.into_iter().collect())
}

/// Returns a warning that this user can't write to `existing`, which is `dir` or its nearest existing parent.
fn permission_warning(dir: &Path, existing: &Path, error: Errno) -> String {
    let shown = dir.display();
    if dir == existing {
        return format!("data_dir {shown}: this user can't write to it: {error}");
    }
    let advice = if dir == Config::default().data_dir {
        "the systemd unit creates it at the first start; without the unit, create it for the node's user"
    } else {
        "create it for the node's user"
    };
    format!("data_dir {shown}: this user can neither find it nor create it: {error}; {advice}")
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

/// Warns about the directories in `scrape.folders` that don't exist, unless that key has its default value.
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

/// Warns about listen addresses that this machine doesn't have. The ports aren't checked, because the node may be
/// running.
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
                "{key}: {} is not an address of this machine, so the node can't start here",
                address.ip()
            )
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_default_data_directory_is_left_to_systemd() {
        let warning = |dir, existing| permission_warning(Path::new(dir), Path::new(existing), Errno::ACCESS);

        assert!(warning("/var/lib/quorate", "/var/lib").contains("the systemd unit creates it"));
        assert!(warning("/srv/quorate", "/srv").ends_with("; create it for the node's user"));
        assert!(warning("/var/lib/quorate", "/var/lib/quorate").contains("can't write to it"));
    }
}
