//! Checks the keys of the store, of backups and of a restore.

use std::time::Duration;

use super::checker::Checker;
use crate::local_retention;
use crate::sections::Config;
use crate::store::BackupConfig;
use crate::values::ByteSize;

impl Checker<'_> {
    pub(super) fn local_retentions(&mut self, config: &Config) {
        // A node that restores a backup is treated as if it had a store and a backup schedule. That is because a
        // restored cluster gets its limits from the backup, and a trial restore has no store of its own.
        let restores = config.restore_from.is_some();
        let has_store = restores || config.store.url.is_some();
        let has_schedule = restores || !config.backup.interval.is_zero();
        for local in local_retention::ALL {
            let key = format!("limits.{}", local.limit.name);
            match local.refusal(config.limits.get(local.limit), has_store, has_schedule) {
                Some(refusal) => self.require(&[&key], false, || refusal),
                None => {
                    for warning in local.warnings(|limit| config.limits.get(limit)) {
                        self.advise(&[&key], false, || warning);
                    }
                }
            }
        }
    }

    pub(super) fn store(&mut self, config: &Config) {
        let store = &config.store;
        let restores = config.restore_from.is_some();
        let is_secured = store.url.is_none() || store.key_file.is_some() || !store.encrypt;
        self.require(&["store.url", "store.key_file"], is_secured, || {
            "expected store.key_file as well, because a backup holds passwords; `openssl rand -base64 32` makes a key. \
             To do without one, set store.encrypt to false"
                .into()
        });
        let has_one = store.url.is_none() || store.read_only_url.is_none();
        self.require(&["store.read_only_url", "store.url"], has_one, || {
            "expected store.url or store.read_only_url, found both: a node with store.url writes to that store".into()
        });
        let is_apart = store
            .url
            .as_ref()
            .is_none_or(|url| !url.is_inside(&config.data_dir));
        self.require(&["store.url", "data_dir"], is_apart, || {
            "expected a store outside data_dir, because its backups would be lost or emptied with that directory".into()
        });
        let is_used = store.encrypt || store.key_file.is_none();
        self.require(&["store.encrypt", "store.key_file"], is_used, || {
            "expected store.key_file or store.encrypt: false, found both".into()
        });
        let is_url = ["https://", "http://"].map(|scheme| store.endpoint.starts_with(scheme));
        self.require(
            &["store.endpoint"],
            store.endpoint.is_empty() || is_url.contains(&true),
            || "expected a URL that begins with https:// or http://".into(),
        );
        if store.bytes_per_second.0 != 0 {
            self.at_least(
                "store.bytes_per_second",
                &store.bytes_per_second,
                ByteSize::mib(1),
            );
        }
        if store.cache_bytes.0 != 0 {
            self.at_least("store.cache_bytes", &store.cache_bytes, ByteSize::mib(16));
        }
        if !config.backup.interval.is_zero() {
            self.at_least("backup.interval", &config.backup.interval, Duration::from_secs(1));
        }
        let backup = &config.backup;
        let usual = BackupConfig::default();
        for (key, is_usual) in [
            ("backup.interval", backup.interval == usual.interval),
            ("backup.keep_hourly", backup.keep_hourly == usual.keep_hourly),
            ("backup.keep_daily", backup.keep_daily == usual.keep_daily),
            ("backup.keep_weekly", backup.keep_weekly == usual.keep_weekly),
        ] {
            self.advise(&[key], store.url.is_some() || is_usual, || {
                "it has no effect without store.url".into()
            });
        }
        self.require(
            &["restore_at", "restore_from"],
            restores || config.restore_at.is_empty(),
            || "expected restore_from as well, with the store of the backup".into(),
        );
        self.require(&["restore_from", "join"], !restores || config.join.0.is_empty(), || {
            "expected restore_from or join, found both: a restore forms a new cluster of the nodes in peers".into()
        });
        self.advise(
            &["spread"],
            !restores || !self.origins.contains_key("spread"),
            || "it has no effect with restore_from, because the backup has its value".into(),
        );
    }
}
