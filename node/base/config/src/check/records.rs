//! Checks the sections `traces` and `logs`.

use std::time::Duration;

use quorate_api::settings::MAX_GROUPS_OF_SIGNAL;

use super::checker::Checker;
use crate::logs::LogsConfig;
use crate::traces::TracesConfig;
use crate::values::ByteSize;

/// The lowest disk limit per group, in MiB. A group needs room for several flushes.
const MIN_MIB_PER_GROUP: u64 = 16;

impl Checker<'_> {
    fn record_groups(&mut self, keys: [&str; 3], groups: u32, max_disk_bytes: ByteSize, max_reads: u32) {
        let [groups_key, disk_key, reads_key] = keys;
        self.at_least(groups_key, &groups, 1);
        self.at_most(groups_key, &groups, MAX_GROUPS_OF_SIGNAL);
        if max_disk_bytes.0 > 0 {
            let min = ByteSize::mib(MIN_MIB_PER_GROUP * u64::from(groups.min(MAX_GROUPS_OF_SIGNAL)));
            self.at_least(disk_key, &max_disk_bytes, min);
        }
        self.at_least(reads_key, &max_reads, 1);
    }

    pub(super) fn logs(&mut self, logs: &LogsConfig) {
        let keys = ["logs.groups", "logs.max_disk_bytes", "logs.max_concurrent_reads"];
        self.record_groups(keys, logs.groups, logs.max_disk_bytes, logs.max_concurrent_reads);
    }

    pub(super) fn traces(&mut self, traces: &TracesConfig) {
        let keys = [
            "traces.groups",
            "traces.max_disk_bytes",
            "traces.max_concurrent_reads",
        ];
        self.record_groups(
            keys,
            traces.groups,
            traces.max_disk_bytes,
            traces.max_concurrent_reads,
        );
        self.at_least(
            "traces.metrics_interval",
            &traces.metrics_interval,
            Duration::from_secs(1),
        );
        self.at_most(
            "traces.metrics_interval",
            &traces.metrics_interval,
            Duration::from_secs(120),
        );
    }
}
