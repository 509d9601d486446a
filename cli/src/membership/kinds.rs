//! The names of record groups, as the nodes report them.

use quorate_client::MembershipStatus;

use crate::print;

/// The lowest id of a span group. Nodes of version 0.6.0 don't send the kinds of groups, so their span groups are
/// recognized by id.
const FIRST_UNNAMED_GROUP: u32 = 0x2_0000;

/// What the groups of a signal are called.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct RecordKind {
    /// What a group is called, such as `span group`.
    pub(crate) name: String,
    /// What the group's records are called, such as `spans`.
    pub(crate) records: String,
}

impl RecordKind {
    /// Returns the kind of a group, or `None` if the group doesn't store records.
    pub(crate) fn of(status: &MembershipStatus, group: u32) -> Option<RecordKind> {
        let mut named = status
            .groups
            .iter()
            .filter(|placement| !placement.kind.is_empty());
        let (name, records) = match named.find(|placement| placement.group == group) {
            Some(placement) => (&*placement.kind, &*placement.records),
            None if group >= FIRST_UNNAMED_GROUP => ("span group", "spans"),
            None => return None,
        };
        (!records.is_empty()).then(|| RecordKind {
            name: print::one_line(name).to_string(),
            records: print::one_line(records).to_string(),
        })
    }

    /// Returns `name` capitalized, for the beginning of a sentence.
    pub(super) fn capitalized(&self) -> String {
        let mut letters = self.name.chars();
        letters
            .next()
            .into_iter()
            .flat_map(char::to_uppercase)
            .chain(letters)
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use quorate_client::GroupPlacement;

    use super::*;

    #[test]
    fn a_group_has_the_names_that_its_node_sends_or_else_those_of_the_last_release() {
        let groups = [
            (1, "shard", ""),
            (2, "", ""),
            (0x2_0000, "", ""),
            (0x2_0100, "note group", "notes"),
        ];
        let placement = |(group, kind, records): (u32, &str, &str)| GroupPlacement {
            group,
            kind: kind.into(),
            records: records.into(),
            ..GroupPlacement::default()
        };
        let status = MembershipStatus {
            groups: groups.map(placement).into(),
            ..MembershipStatus::default()
        };
        let shown = |kind: RecordKind| format!("{}: {}", kind.capitalized(), kind.records);
        let names = groups.map(|(group, ..)| RecordKind::of(&status, group).map(shown).unwrap_or_default());
        assert_eq!(names, ["", "", "Span group: spans", "Note group: notes"]);
    }
}
