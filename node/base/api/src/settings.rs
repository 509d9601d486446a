//! The settings of a cluster. This is their only declaration: the keys and help of `quorate cluster set`, the bounds, the
//! audit log, the status and the stored value all follow from it.
//!
//! To add a setting, give `MembershipSettings` and `SetSettingsRequest` a field in `membership.proto`, declare it at the end
//! of the list here, and read it with `ClusterSettings::get` of `quorate_cluster`. Earlier releases refuse a setting that they
//! don't know, so its `level` must be a format level that no release has yet.

use quorate_proto::v1::{MembershipSettings, SetSettingsRequest};

/// The number of group ids that are reserved for each signal.
pub const MAX_GROUPS_OF_SIGNAL: u32 = 64;
/// Newly added record groups, which store spans or log lines, only get records whose timestamps are at least this many
/// minutes after the change.
pub const GROUP_SWITCH_MINUTES: u64 = 15;

/// The type of a setting and its bounds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SettingKind {
    /// A number from 1 up to the given maximum.
    Count(u32),
    /// 1 for true, and 0 for false.
    Switch,
    /// At least this many milliseconds, or 0 for never.
    Duration(u64),
    /// At least this many bytes per second, or 0 for no limit.
    Rate(u64),
    /// The number of record groups of a signal. The variant holds the signal's first group id. The number can only be
    /// raised, up to [`MAX_GROUPS_OF_SIGNAL`].
    Groups(u32),
}

/// The declaration of a setting.
#[derive(Debug, Clone, Copy)]
pub struct Setting {
    /// The setting's index in [`SETTINGS`], by which it is stored.
    pub id: u32,
    /// The setting's key in `quorate cluster set`.
    pub name: &'static str,
    /// The name of the setting's field in the gRPC messages.
    pub field: &'static str,
    /// A description of the accepted values, for the help of the command.
    pub help: &'static str,
    /// The setting's type and bounds.
    pub kind: SettingKind,
    /// The value until an operator changes it.
    pub default: u64,
    /// The format level from which the setting can be set.
    pub level: u32,
    /// Returns the setting's value in a status.
    pub get: fn(&MembershipSettings) -> u64,
    /// Returns the value that a request gives the setting.
    pub requested: fn(&SetSettingsRequest) -> Option<u64>,
    /// Puts a value into a request.
    pub request: fn(&mut SetSettingsRequest, u64),
}

impl Setting {
    /// Formats a value for the audit log.
    pub fn show(&self, value: u64) -> String {
        match self.kind {
            SettingKind::Switch => (value != 0).to_string(),
            _ => value.to_string(),
        }
    }
}

/// The type of a setting's field in the gRPC messages.
trait Field: Into<u64> {
    fn from_value(value: u64) -> Self;
}

impl Field for u64 {
    fn from_value(value: u64) -> u64 {
        value
    }
}

impl Field for u32 {
    fn from_value(value: u64) -> u32 {
        u32::try_from(value).unwrap_or(u32::MAX)
    }
}

impl Field for bool {
    fn from_value(value: u64) -> bool {
        value != 0
    }
}

/// Declares a constant for each setting, [`SETTINGS`] with all of them, and [`settings_message`].
macro_rules! settings {
    ($( $(#[$doc:meta])+ $constant:ident($field:ident) { $($key:ident: $value:expr),+ $(,)? } )+) => {
        $(
            $(#[$doc])+
            pub const $constant: Setting = Setting {
                field: stringify!($field),
                get: |settings| settings.$field.into(),
                requested: |request| request.$field.map(Into::into),
                request: |request, value| request.$field = Some(Field::from_value(value)),
                $($key: $value),+
            };
        )+

        /// Every setting, in the order of their ids.
        pub const SETTINGS: &[Setting] = &[$($constant),+];

        /// Builds the gRPC message that has the value of each setting.
        pub fn settings_message(value_of: impl Fn(&Setting) -> u64) -> MembershipSettings {
            MembershipSettings { $($field: Field::from_value(value_of(&$constant))),+ }
        }
    };
}

settings! {
    /// The number of voters that a group gets, if there are enough nodes. A new cluster takes the value from the
    /// configuration.
    REPLICATION_FACTOR(replication_factor) {
        id: 0, name: "replication_factor", help: "1 to 7",
        kind: SettingKind::Count(7), default: 3, level: 6,
    }

    /// How long a node may be down before its replicas are rebuilt elsewhere. The minimum exists because nodes probe
    /// each other only once a second, and so can't measure a very short absence.
    REPLACE_AFTER(replace_after_ms) {
        id: 1, name: "replace_after", help: "a duration; 0 turns healing off",
        kind: SettingKind::Duration(1_000), default: 10 * 60 * 1_000, level: 6,
    }

    /// Whether replicas and leaders are moved automatically to even out the nodes. A cluster whose nodes have never
    /// changed is rebalanced only after this has been explicitly set to `true`.
    REBALANCE(rebalance) {
        id: 2, name: "rebalance", help: "true or false",
        kind: SettingKind::Switch, default: 1, level: 6,
    }

    /// The rate limit for each node, which covers sending snapshots of shards, receiving them, and scrubbing together.
    /// A rate below the minimum is refused, because it most likely means that the unit was forgotten.
    TRANSFER_RATE(transfer_bytes_per_second) {
        id: 3, name: "transfer_bytes_per_second", help: "a size, for each node; 0 for no limit",
        kind: SettingKind::Rate(10_000), default: 50_000_000, level: 6,
    }

    /// How often each replica verifies all its data. A shorter interval than the minimum would make the scrub run
    /// without a pause.
    SCRUB_INTERVAL(scrub_interval_ms) {
        id: 4, name: "scrub_interval", help: "a duration; 0 turns the scrub off",
        kind: SettingKind::Duration(1_000), default: 7 * 24 * 60 * 60 * 1_000, level: 6,
    }

    /// The number of groups that store spans. If it isn't set when the first span arrives, it is taken from
    /// `traces.groups`.
    SPAN_GROUP_COUNT(span_groups) {
        id: 5, name: "span_groups", help: "up to 64; it can only be raised",
        kind: SettingKind::Groups(0x2_0000), default: 0, level: 7,
    }

    /// The number of groups that store lines. If it isn't set when the first line arrives, it is taken from
    /// `logs.groups`.
    LINE_GROUP_COUNT(line_groups) {
        id: 6, name: "line_groups", help: "up to 64; it can only be raised",
        kind: SettingKind::Groups(0x2_0040), default: 0, level: 7,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_setting_has_its_own_position_and_field() {
        let defaults = settings_message(|setting| setting.default);
        for (position, setting) in (0..).zip(SETTINGS) {
            assert_eq!(
                (setting.id, (setting.get)(&defaults)),
                (position, setting.default)
            );
            let mut request = SetSettingsRequest::default();
            (setting.request)(&mut request, 1);
            let requested = SETTINGS
                .iter()
                .filter(|other| (other.requested)(&request) == Some(1));
            assert_eq!(requested.map(|other| other.id).collect::<Vec<_>>(), [position]);
        }
    }
}
