//! Measures the memory that a tenant holds, so that it can be charged to the [pools](crate::pools) that all tenants
//! share.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_alerting::notify::Override;
use quorate_alerting::rules::RuleGroup;

use crate::plan::regex_bytes;
use crate::pools::{Account, Kind};
use crate::ruler::Ruler;
use crate::tenant::{GroupName, Tenant};

/// The leader's memory for each byte of a rule group. The leader holds a group four times: as a row, as a value, in the
/// schedule and in parsed form.
const MEMORY_PER_RULE_BYTE: usize = 4;
/// The approximate memory of a rule besides its texts: its plan, its progress and its last error.
const RULE_BYTES: usize = 2 << 10;
/// The approximate memory of a silence or an override besides its texts.
pub(super) const ENTRY_BYTES: usize = 512;

/// A tenant's accounts in the memory pools. The account for dashboards isn't here, because it belongs to the task that
/// changes dashboards.
pub(super) struct Accounts {
    pub(super) rules: Account,
    /// The account in which evaluations reserve memory for their new alerts.
    pub(super) alerts: Arc<Account>,
    pub(super) notifications: Account,
    pub(super) history: Account,
    pub(super) silences: Account,
    /// The memory of each rule group. It is cached here because measuring it requires parsing the group.
    group_bytes: HashMap<GroupName, usize>,
    /// The sum of `group_bytes`.
    pub(super) rule_bytes: usize,
    /// The memory of the notification configuration in force.
    pub(super) config_bytes: usize,
}

impl Accounts {
    /// Opens the accounts of a tenant that was loaded. Everything that the tenant has stored is charged, even if that
    /// exceeds its limits.
    pub(super) fn open(ruler: &Ruler, name: &Arc<str>, tenant: &Tenant) -> Accounts {
        let account = |kind| ruler.pools.account(kind, name);
        let mut accounts = Accounts {
            rules: account(Kind::Rules),
            alerts: Arc::new(account(Kind::Alerts).at_most(ruler.options.max_alerts_bytes)),
            notifications: account(Kind::Notifications),
            history: account(Kind::History),
            silences: account(Kind::Silences),
            group_bytes: HashMap::new(),
            rule_bytes: 0,
            config_bytes: tenant.config_bytes(),
        };
        for (name, group) in tenant.rules.iter() {
            accounts.set_group(name, Some(group_bytes(name, group)));
        }
        accounts
    }

    pub(super) fn group_bytes(&self, name: &GroupName) -> usize {
        self.group_bytes.get(name).copied().unwrap_or_default()
    }

    /// Records the memory of a rule group. `None` means that the group was deleted.
    pub(super) fn set_group(&mut self, name: &GroupName, bytes: Option<usize>) {
        self.rule_bytes = self.rule_bytes - self.group_bytes(name) + bytes.unwrap_or_default();
        match bytes {
            Some(bytes) => self.group_bytes.insert(name.clone(), bytes),
            None => self.group_bytes.remove(name),
        };
    }
}

pub(super) fn stored_bytes(value: &impl serde::Serialize) -> usize {
    postcard::serialized_size(value).unwrap_or(usize::MAX)
}

/// Returns the approximate memory of a rule group at the leader.
pub(super) fn group_bytes(name: &GroupName, group: &RuleGroup) -> usize {
    let name_bytes = name.namespace.len() + name.group.len();
    // Each rule has a copy of the group's name and labels.
    let rule_bytes = RULE_BYTES + name_bytes + stored_bytes(&group.labels);
    let text_bytes = MEMORY_PER_RULE_BYTE * stored_bytes(&(name, group));
    text_bytes + group.rules.len().max(1) * rule_bytes + regex_bytes(group)
}

pub(super) fn override_bytes(entry: &Override) -> usize {
    ENTRY_BYTES + stored_bytes(entry)
}
