//! Sets a group's voters without consensus: for a new group, for a restore from a backup, and after a lost majority.

use std::collections::{BTreeMap, BTreeSet};
use std::io;

use bytes::Bytes;

use crate::log::{DeviceOp, EntryKind, Record, RecoveredLog, StoredVote};
use crate::membership::{self, MembershipError};
use crate::position::{LogKey, LogPosition, ReplicaId};
use crate::type_config::Membership;

fn of_voters(voters: &[ReplicaId]) -> Result<Membership, MembershipError> {
    let nodes: BTreeMap<ReplicaId, ()> = voters.iter().map(|voter| (*voter, ())).collect();
    let voters: BTreeSet<ReplicaId> = voters.iter().copied().collect();
    Membership::new(vec![voters], nodes).map_err(|error| MembershipError::Invalid(error.to_string()))
}

/// An entry that makes `voters` the members of a group.
pub(crate) fn voters_record(position: LogPosition, voters: &[ReplicaId]) -> io::Result<Record> {
    let voters = of_voters(voters).map_err(io::Error::other)?;
    Ok(Record {
        position,
        kind: EntryKind::Membership,
        payload: membership::encode(None, &voters),
    })
}

/// Returns the position and the encoded membership for a *seed*: a state that is installed in the initial members of a
/// group before they are opened. All members must get the same state and `index`. The term is 0, because the group has
/// had no election.
pub fn seed_of(index: u64, voters: &[ReplicaId]) -> Result<(LogPosition, Bytes), MembershipError> {
    let position = LogPosition::new(0, index);
    Ok((position, membership::encode(Some(position), &of_voters(voters)?)))
}

/// Returns the operations that make a replica the only voter of its group and then append `commands` to its log.
pub(crate) fn only_voter(
    log: LogKey,
    stored: &RecoveredLog,
    commands: Vec<Bytes>,
) -> io::Result<Vec<DeviceOp>> {
    let last = stored.last.max(stored.purged);
    let last = last.ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, format!("{log} has no log")))?;
    let term = stored.vote.map_or(0, |vote| vote.term).max(last.term) + 1;
    let voters = voters_record(LogPosition::new(term, last.index + 1), &[log.replica])?;
    let commands = (last.index + 2..).zip(commands).map(|(index, payload)| Record {
        position: LogPosition::new(term, index),
        kind: EntryKind::Command,
        payload,
    });
    let records = std::iter::once(voters).chain(commands);
    let vote = StoredVote {
        term,
        voted_for: log.replica,
        committed: false,
    };
    // The vote is written first, because no entry may have a later term than the stored vote.
    Ok(vec![
        DeviceOp::Vote(log, vote),
        DeviceOp::Append(log, records.collect()),
    ])
}
