//! How many groups a signal has, and which of them holds a record (`docs/internals/adr/0028-span-groups.md`).

use quorate_api::ApiError;
use quorate_api::settings::{GROUP_SWITCH_MINUTES, SETTINGS, SettingKind};
use quorate_cluster::meta::{DocumentBody, DocumentChange, DocumentKind, Documents};
use quorate_cluster::{View, framed};
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_raft_log::GroupId;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::spec::SignalSpec;

const MAGIC: &[u8; 4] = b"QSPG";
/// The format that has only the number of groups.
const VERSION_1: u8 = 1;
/// The format that has the initial number of groups, followed by the switches. It is written only if there is a switch.
const VERSION_2: u8 = 2;

const MINUTE_MS: u64 = 60_000;
const MINUTE_NS: u64 = MINUTE_MS * 1_000_000;
/// Added groups start to take writes this many minutes before their switch. So the group of a record doesn't depend on
/// when the record is sent, unless its timestamp is more than this many minutes in the future.
pub(crate) const OPEN_MINUTES: u64 = 5;

/// An increase in the number of groups: records with timestamps from `minute` on are spread over `count` groups.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Switch {
    /// The time of the switch, in minutes since the Unix epoch.
    minute: u64,
    count: u32,
}

/// The groups that a signal has in the cluster. The signal's first write stores the placement as a document of the meta
/// group. The document's name is the signal's word for its records, such as `spans`.
#[derive(Clone)]
pub struct Placement {
    spec: &'static SignalSpec,
    first_count: u32,
    /// The switches, by ascending count. Their minutes never decrease.
    switches: Vec<Switch>,
}

impl Placement {
    /// Returns the placement of a signal that has always had `count` groups, which must be at least 1.
    pub fn new(spec: &'static SignalSpec, count: u32) -> Placement {
        Placement {
            spec,
            first_count: count,
            switches: Vec::new(),
        }
    }

    /// Reads the placement from the meta group's documents. Returns `None` until the first write of the signal.
    pub fn read(spec: &'static SignalSpec, documents: &Documents) -> Result<Option<Placement>, ApiError> {
        let name = spec.signal.records;
        let found = documents.get(DocumentKind::Records, "", name);
        let decoded = found.map(|document| Placement::decode(spec, &document.body.0));
        decoded.transpose().map_err(|why| {
            let what = format!("the placement of {name} can't be read by this version: {why}");
            ApiError::new(ErrorCode::Internal, what)
        })
    }

    fn decode(spec: &'static SignalSpec, bytes: &[u8]) -> Result<Placement, String> {
        let (first_count, switches) = match bytes.get(MAGIC.len()) {
            Some(&VERSION_1) => (framed::decode(MAGIC, VERSION_1, bytes)?, Vec::new()),
            _ => framed::decode(MAGIC, VERSION_2, bytes)?,
        };
        let placement = Placement {
            spec,
            first_count,
            switches,
        };
        let counts = placement.switches.iter().map(|switch| switch.count);
        let is_valid = [0, first_count]
            .into_iter()
            .chain(counts)
            .is_sorted_by(|fewer, more| fewer < more)
            && placement.switches.is_sorted_by_key(|switch| switch.minute)
            && placement.groups().count() == placement.count() as usize;
        if is_valid {
            Ok(placement)
        } else {
            Err("its numbers of groups are out of order or out of range".into())
        }
    }

    /// Returns the change that stores the placement if its document still has `revision`. With revision 0, the change
    /// applies only if the cluster has no placement yet.
    pub fn change(&self, revision: u64) -> DocumentChange {
        let body = if self.switches.is_empty() {
            framed::encode(MAGIC, VERSION_1, &self.first_count)
        } else {
            framed::encode(MAGIC, VERSION_2, &(self.first_count, &self.switches))
        };
        DocumentChange {
            kind: DocumentKind::Records,
            tenant: String::new(),
            name: self.spec.signal.records.into(),
            // Encoding can't fail, because a placement has only numbers.
            body: Some(DocumentBody(body.unwrap_or_default().into())),
            expected: Some(revision),
        }
    }

    /// Returns the number of groups that an administrator has set for a signal, or `None` if it isn't set.
    pub(crate) fn set_count(spec: &SignalSpec, view: &View) -> Option<u32> {
        let kind = SettingKind::Groups(*spec.groups.start());
        let setting = SETTINGS.iter().find(|setting| setting.kind == kind)?;
        u32::try_from(view.members.settings.get(setting))
            .ok()
            .filter(|count| *count > 0)
    }

    /// The groups that the cluster has to have: those of the placement, and those that are to be added to it.
    pub(crate) fn wanted_groups(spec: &'static SignalSpec, view: &View) -> Vec<GroupId> {
        // An error is ignored here, because writes and reads report a placement that can't be read.
        let Ok(Some(placement)) = Placement::read(spec, &view.documents) else {
            return Vec::new();
        };
        let count = placement
            .count()
            .max(Placement::set_count(spec, view).unwrap_or(0));
        spec.groups.clone().take(count as usize).collect()
    }

    /// Returns the placement with an added switch to `count` groups. The switch takes effect at least
    /// `GROUP_SWITCH_MINUTES` after `now_ms`. `count` must exceed the current number of groups.
    pub fn grown(mut self, count: u32, now_ms: i64) -> Placement {
        let minute = u64::try_from(now_ms).unwrap_or(0).div_ceil(MINUTE_MS) + GROUP_SWITCH_MINUTES;
        let minute = self
            .switches
            .last()
            .map_or(minute, |last| last.minute.max(minute));
        self.switches.push(Switch { minute, count });
        self
    }

    /// Returns the placement without the groups that don't take writes yet at `now_ms`. The first `open_count` groups
    /// are always kept.
    pub(crate) fn open_at(mut self, now_ms: i64, open_count: u32) -> Placement {
        let minute = u64::try_from(now_ms).unwrap_or(0) / MINUTE_MS + OPEN_MINUTES;
        self.switches
            .retain(|switch| switch.minute <= minute || switch.count <= open_count);
        self
    }

    /// The number of groups, at least 1.
    pub fn count(&self) -> u32 {
        self.switches.last().map_or(self.first_count, |last| last.count)
    }

    /// The number of groups that the first write has created.
    pub(crate) fn first_count(&self) -> u32 {
        self.first_count
    }

    /// The ids of the groups.
    pub fn groups(&self) -> impl Iterator<Item = GroupId> + use<> {
        self.spec.groups.clone().take(self.count() as usize)
    }

    /// Returns the record timestamps at which the number of groups rises, in ascending order.
    pub fn switches_ns(&self) -> impl Iterator<Item = u64> {
        self.switches
            .iter()
            .map(|switch| switch.minute.saturating_mul(MINUTE_NS))
    }

    /// The group of a record with a [placement key](crate::GroupSignal::placement_key) and a [time](crate::GroupSignal::time_ns).
    pub fn group_of(&self, tenant: &str, key: u128, time_ns: u64) -> GroupId {
        let has_begun = |(minute, _): &(u64, GroupId)| {
            *minute <= time_ns / MINUTE_NS || mutant!("records_placed_by_arrival")
        };
        let last = self.moves(tenant, key).take_while(has_begun).last();
        last.map_or(*self.spec.groups.start(), |(_, group)| group)
    }

    /// Returns the distinct groups that may have records with this placement key.
    pub fn groups_of(&self, tenant: &str, key: u128) -> impl Iterator<Item = GroupId> {
        self.moves(tenant, key).map(|(_, group)| group)
    }

    /// Returns each group to which `key` has ever been assigned, with the minute from which that group takes the key's
    /// records. A switch moves keys only to added groups, and moves only as many keys as are needed to give all groups
    /// equal shares.
    fn moves(&self, tenant: &str, key: u128) -> impl Iterator<Item = (u64, GroupId)> {
        let seed = xxh3_64(tenant.as_bytes());
        let first_id = *self.spec.groups.start();
        let draw = move |seed, count| (xxh3_64_with_seed(&key.to_be_bytes(), seed) % u64::from(count)) as u32;
        let mut count_before = self.first_count;
        let later = self.switches.iter().filter_map(move |&Switch { minute, count }| {
            let number = draw(seed.wrapping_add(count.into()), count);
            (number >= std::mem::replace(&mut count_before, count)).then_some((minute, first_id + number))
        });
        std::iter::once((0, first_id + draw(seed, self.first_count))).chain(later)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::testing::{FIRST_GROUP, MAX_GROUPS, MINUTE_MS, NOTE_GROUPS};

    fn two_groups() -> Placement {
        Placement::new(&NOTE_GROUPS, 2)
    }

    fn switch_minutes(placement: &Placement) -> Vec<u64> {
        placement.switches_ns().map(|ns| ns / MINUTE_NS).collect()
    }

    /// Stores a placement in new documents, and returns the number of groups that a node reads from them.
    fn stored_count(placement: &Placement) -> Result<u32, ErrorCode> {
        let mut documents = Documents::default();
        documents.change(placement.change(0));
        let read = Placement::read(&NOTE_GROUPS, &documents).map_err(|error| error.code)?;
        Ok(read.unwrap().count())
    }

    #[test]
    fn a_switch_is_at_the_first_whole_minute_that_leaves_the_full_notice() {
        for (now_ms, minute) in [(-1, 0), (0, 0), (1, 1), (MINUTE_MS, 1), (MINUTE_MS + 1, 2)] {
            let grown = two_groups().grown(3, now_ms);
            assert_eq!(
                switch_minutes(&grown),
                [minute + GROUP_SWITCH_MINUTES],
                "at {now_ms} ms"
            );
        }
    }

    #[test]
    fn a_switch_never_precedes_an_earlier_one_if_the_clock_goes_back() {
        let grown = two_groups().grown(3, 100 * MINUTE_MS).grown(4, 0);
        assert_eq!(switch_minutes(&grown), [100 + GROUP_SWITCH_MINUTES; 2]);
        assert_eq!(stored_count(&grown), Ok(4));
    }

    #[test]
    fn an_added_group_takes_records_from_the_first_nanosecond_of_its_switch() {
        let grown = two_groups().grown(3, 0);
        let switch_ns = GROUP_SWITCH_MINUTES * MINUTE_NS;
        let mut moved = 0;
        for key in 0..300 {
            let before = grown.group_of("t", key, switch_ns - 1);
            let after = grown.group_of("t", key, switch_ns);
            assert_eq!(before, two_groups().group_of("t", key, switch_ns));
            if after != before {
                assert_eq!(after, FIRST_GROUP + 2);
                assert_eq!(Vec::from_iter(grown.groups_of("t", key)), [before, after]);
                moved += 1;
            }
        }
        assert!((70..130).contains(&moved), "{moved} of 300 keys have moved");
    }

    #[test]
    fn tenants_spread_the_same_key_over_all_groups() {
        let placement = two_groups();
        let groups = (0..64).map(|tenant| placement.group_of(&format!("t{tenant}"), 7, 0));
        let groups = BTreeSet::from_iter(groups);
        assert_eq!(Vec::from_iter(groups), [FIRST_GROUP, FIRST_GROUP + 1]);
    }

    #[test]
    fn a_placement_may_have_all_groups_of_its_signal_and_no_more() {
        let first = |count| stored_count(&Placement::new(&NOTE_GROUPS, count));
        assert_eq!(first(0), Err(ErrorCode::Internal));
        assert_eq!(first(1), Ok(1));
        assert_eq!(first(MAX_GROUPS), Ok(MAX_GROUPS));
        assert_eq!(first(MAX_GROUPS + 1), Err(ErrorCode::Internal));

        let grown = |count| stored_count(&two_groups().grown(count, 0));
        assert_eq!(grown(2), Err(ErrorCode::Internal));
        assert_eq!(grown(MAX_GROUPS), Ok(MAX_GROUPS));
        assert_eq!(grown(MAX_GROUPS + 1), Err(ErrorCode::Internal));
    }

    #[test]
    fn switches_that_go_back_in_time_are_refused() {
        let mut placement = two_groups().grown(3, 0).grown(4, 0);
        placement.switches[1].minute -= 1;
        assert_eq!(stored_count(&placement), Err(ErrorCode::Internal));
    }

    #[test]
    fn of_two_first_writes_only_the_earlier_one_stores_its_placement() {
        let mut documents = Documents::default();
        assert!(Placement::read(&NOTE_GROUPS, &documents).unwrap().is_none());
        documents.change(two_groups().change(0));
        documents.change(Placement::new(&NOTE_GROUPS, 5).change(0));
        let stored = Placement::read(&NOTE_GROUPS, &documents).unwrap().unwrap();
        assert_eq!(stored.count(), 2);
    }
}
