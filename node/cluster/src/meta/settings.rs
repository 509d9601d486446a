//! The stored values of the settings that [`quorate_api::settings`] declares.

use std::collections::BTreeMap;
use std::fmt;

use quorate_api::settings::{MAX_GROUPS_OF_SIGNAL, SETTINGS, Setting, SettingKind};
use serde::{Deserialize, Serialize};

/// A setting with its new value. It is encoded like an enum with a variant for each setting.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SettingChange {
    id: u32,
    pub(super) value: u64,
}

/// Why a [`SettingChange`] is refused.
#[derive(Debug, Clone, PartialEq, thiserror::Error)]
pub(super) enum SettingError {
    #[error("this setting needs a finished upgrade; run `quorate cluster finalize` first")]
    Unknown,
    #[error("{0} {1} is out of range; use 1 to {2}")]
    Count(&'static str, u64, u32),
    #[error("{0} of {1} ms is too short; use at least {min_s}s, or 0 for never", min_s = .2 / 1_000)]
    Duration(&'static str, u64, u64),
    #[error("{0} of {1} is too low; use at least {min_kb}KB, or 0 for no limit", min_kb = .2 / 1_000)]
    Rate(&'static str, u64, u64),
    #[error("{0} is {2}, and can't be lowered to {1}, because stored records stay in their groups")]
    Lowered(&'static str, u64, u64),
}

impl SettingChange {
    /// Gives `setting` this value.
    pub fn new(setting: &Setting, value: u64) -> SettingChange {
        let id = setting.id;
        SettingChange { id, value }
    }

    /// Returns the setting, if a cluster at `level` can give it this value.
    pub(super) fn check(self, level: u32) -> Result<&'static Setting, SettingError> {
        let known = SETTINGS
            .get(self.id as usize)
            .filter(|setting| setting.level <= level);
        let setting = known.ok_or(SettingError::Unknown)?;
        let name = setting.name;
        let value = self.value;
        match setting.kind {
            SettingKind::Count(max) if !(1..=max.into()).contains(&value) => {
                Err(SettingError::Count(name, value, max))
            }
            SettingKind::Duration(min) if (1..min).contains(&value) => {
                Err(SettingError::Duration(name, value, min))
            }
            SettingKind::Rate(min) if (1..min).contains(&value) => Err(SettingError::Rate(name, value, min)),
            SettingKind::Groups(_) if !(1..=MAX_GROUPS_OF_SIGNAL.into()).contains(&value) => {
                Err(SettingError::Count(name, value, MAX_GROUPS_OF_SIGNAL))
            }
            _ => Ok(setting),
        }
    }
}

impl fmt::Debug for SettingChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match SETTINGS.get(self.id as usize) {
            Some(setting) => write!(f, "{}={}", setting.field, setting.show(self.value)),
            None => write!(f, "setting {}={}", self.id, self.value),
        }
    }
}

/// The values of all settings but the replication factor, which is a field of the [`Cluster`](super::Cluster).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterSettings {
    /// The values of the settings with ids 1 to 4, which have fixed positions in the meta row.
    fixed: [u64; 4],
    /// The settings with ids above 4 that an operator has changed, keyed by id. They are stored at the end of the meta
    /// row.
    #[serde(skip)]
    pub(super) later: BTreeMap<u32, u64>,
}

impl Default for ClusterSettings {
    fn default() -> ClusterSettings {
        ClusterSettings {
            fixed: std::array::from_fn(|index| SETTINGS[index + 1].default),
            later: BTreeMap::new(),
        }
    }
}

impl ClusterSettings {
    /// The value of a setting.
    pub fn get(&self, setting: &Setting) -> u64 {
        let fixed = self.fixed.get((setting.id as usize).wrapping_sub(1));
        fixed
            .or(self.later.get(&setting.id))
            .copied()
            .unwrap_or(setting.default)
    }

    /// Changes a setting, without a check of its bounds.
    pub fn set(&mut self, setting: &Setting, value: u64) {
        let fixed = self.fixed.get_mut((setting.id as usize).wrapping_sub(1));
        *fixed.unwrap_or_else(|| self.later.entry(setting.id).or_default()) = value;
    }
}

#[cfg(test)]
mod tests {
    use quorate_api::settings::{REBALANCE, REPLICATION_FACTOR, SCRUB_INTERVAL};

    use super::*;

    /// The encoding must not change, because logs hold these bytes, and nodes of release 0.6 read them.
    #[test]
    fn changes_keep_their_bytes() {
        let changes = [(REPLICATION_FACTOR, 5), (REBALANCE, 1), (SCRUB_INTERVAL, 1_000)];
        let changes = changes.map(|(setting, value)| SettingChange::new(&setting, value));
        assert_eq!(postcard::to_vec(&changes).unwrap(), [0, 5, 2, 1, 4, 0xe8, 7]);
    }

    #[test]
    fn a_setting_is_refused_below_its_level() {
        let change = SettingChange::new(&REBALANCE, 1);
        assert_eq!(
            change.check(REBALANCE.level - 1).err(),
            Some(SettingError::Unknown)
        );
        let unknown = SettingChange { id: 99, ..change };
        assert_eq!(unknown.check(u32::MAX).err(), Some(SettingError::Unknown));
    }
}
