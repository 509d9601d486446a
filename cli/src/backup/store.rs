//! The flags that select a store and a backup in it.

use std::path::PathBuf;

use anyhow::Context as _;
use clap::Args;
use quorate_backup_store::{BackupId, BackupStore, Choice};
use quorate_config::{ServerArgs, StoreConfig, StoreUrl};

use crate::time::parse_time;

/// A store. The flags and variables are those of `quorate server`.
#[derive(Debug, Args)]
pub(crate) struct StoreArgs {
    /// A directory, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or azure://CONTAINER/PREFIX.
    #[arg(env = "QUORATE_STORE_URL", value_name = "STORE")]
    store: Option<String>,
    /// A node's configuration file. Its section `store` provides the settings that no flag gives.
    #[arg(long, env = "QUORATE_CONFIG", value_name = "FILE")]
    config: Option<PathBuf>,
    /// The file with the key of the backups.
    #[arg(long, env = "QUORATE_STORE_KEY_FILE", value_name = "FILE")]
    store_key_file: Option<PathBuf>,
    /// The URL of the bucket's server, if that isn't Amazon's, Google's or Microsoft's.
    #[arg(long, env = "QUORATE_STORE_ENDPOINT", value_name = "URL")]
    store_endpoint: Option<String>,
    /// The region of an S3 bucket.
    #[arg(long, env = "QUORATE_STORE_REGION", value_name = "REGION")]
    store_region: Option<String>,
    /// A file with the bucket's credentials. Default: the provider's usual environment variables.
    #[arg(long, env = "QUORATE_STORE_CREDENTIALS_FILE", value_name = "FILE")]
    store_credentials_file: Option<PathBuf>,
    /// Allow asking the cloud for the credentials of this machine or pod.
    #[arg(long, env = "QUORATE_STORE_INSTANCE_CREDENTIALS")]
    store_instance_credentials: bool,
    /// A file with the keys of Prometheus's http_config, for the server's certificate authority or a proxy.
    #[arg(long, env = "QUORATE_STORE_HTTP_CONFIG_FILE", value_name = "FILE")]
    store_http_config_file: Option<PathBuf>,
}

impl StoreArgs {
    /// Returns server arguments with only `--config` set, for loading sections of the node's configuration.
    pub(super) fn server(&self) -> ServerArgs {
        ServerArgs {
            config: self.config.clone(),
            ..ServerArgs::default()
        }
    }

    /// Opens the store, and returns it with its settings.
    pub(crate) async fn open(&self) -> anyhow::Result<(BackupStore, StoreConfig)> {
        let file = match self.config {
            Some(_) => self.server().load_store()?,
            None => StoreConfig::default(),
        };
        let url = self.store.as_deref().map(local_url).transpose()?.or(file.url);
        let url = url.context("name the store, or give a configuration with store.url as --config")?;
        let config = StoreConfig {
            url: None,
            key_file: self.store_key_file.clone().or(file.key_file),
            endpoint: self.store_endpoint.clone().unwrap_or(file.endpoint),
            region: self.store_region.clone().unwrap_or(file.region),
            credentials_file: self.store_credentials_file.clone().or(file.credentials_file),
            instance_credentials: self.store_instance_credentials || file.instance_credentials,
            http_config_file: self.store_http_config_file.clone().or(file.http_config_file),
            ..file
        };
        Ok((BackupStore::open(&config, &url).await?, config))
    }
}

/// Parses the URL of a store that this command opens itself, so a path may be relative.
pub(super) fn local_url(text: &str) -> anyhow::Result<StoreUrl> {
    if text.contains("://") {
        text.parse().map_err(anyhow::Error::msg)
    } else {
        Ok(StoreUrl::Directory(std::path::absolute(text)?))
    }
}

/// Parses the name of a backup, or a time, for clap.
pub(crate) fn parse_choice(text: &str) -> Result<Choice, String> {
    match text.parse() {
        Ok(id) => Ok(Choice::Named(id)),
        Err(()) => parse_time(text)
            .map(Choice::Before)
            .map_err(|expected| format!("{expected}, or the name of a backup")),
    }
}

/// Returns the chosen backup. Without a choice, returns all backups that aren't thinned, and all whose manifest can't
/// be read. Fails if there is no such backup.
pub(super) async fn chosen(store: &BackupStore, choice: Option<Choice>) -> anyhow::Result<Vec<BackupId>> {
    let backups = match choice {
        Some(choice) => vec![store.find(choice).await?.id],
        None => {
            let kept = store
                .list()
                .await?
                .into_iter()
                .filter(|backup| backup.state.is_kept() || backup.manifest.is_err());
            kept.map(|backup| backup.id).collect()
        }
    };
    anyhow::ensure!(!backups.is_empty(), "{} has no finished backup", store.url());
    Ok(backups)
}
