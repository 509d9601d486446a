//! Helpers that change a group's members. Each change is conditional on the group's current membership.

use std::time::Duration;

use quorate_raft_log::{AsyncRuntime, Group, MembershipChange, MembershipChangeError, ReplicaId};

use super::cluster::LIMIT;

pub async fn change<R: AsyncRuntime>(
    group: &Group<R>,
    change: MembershipChange,
    limit: Duration,
) -> Result<(), MembershipChangeError> {
    group
        .change_membership_if(&group.membership(), change, limit)
        .await
}

pub async fn set_voters<R: AsyncRuntime>(
    group: &Group<R>,
    voters: &[ReplicaId],
    limit: Duration,
) -> Result<(), MembershipChangeError> {
    let voters = voters.iter().copied().collect();
    change(group, MembershipChange::SetVoters(voters), limit).await
}

/// Adds a learner, and waits until it has the log.
pub async fn add_learner<R: AsyncRuntime>(group: &Group<R>, replica: ReplicaId) {
    change(group, MembershipChange::AddLearners([replica].into()), LIMIT)
        .await
        .unwrap();
    let end = group.status().last_log;
    let caught_up = group.wait_for("the learner", LIMIT, |status| {
        status.matched.get(&replica).copied().flatten() >= end
    });
    caught_up.await.unwrap();
}

pub async fn remove_learner<R: AsyncRuntime>(group: &Group<R>, replica: ReplicaId) {
    change(group, MembershipChange::RemoveLearners([replica].into()), LIMIT)
        .await
        .unwrap();
}
