//! Chooses the nodes that `quorate cluster resize` removes.

use anyhow::{bail, ensure};
use quorate_client::member::State;
use quorate_client::{Member, PlanMovesRequest};
use quorate_sorting::Order as _;

use crate::print::counted;

/// Returns the change that reduces the cluster to `size` members. It first removes nodes that are already being
/// removed, then nodes that an operator has drained, and then the nodes with the highest ids. Fails if the cluster has
/// fewer than `size` members, or if an active node would be removed while a node that is down stays.
pub(super) fn change(members: &[Member], size: usize) -> anyhow::Result<PlanMovesRequest> {
    ensure!(
        size <= members.len(),
        "the cluster has only {}, and this command can't start new ones; nothing was changed. To add {}, run \
         `quorate cluster invite` once for each, and run the command that it prints on the new machine. A node gets its \
         share of the data as soon as it has joined",
        counted(members.len() as u64, "node"),
        counted((size - members.len()) as u64, "node"),
    );
    let mut members: Vec<&Member> = members.iter().collect();
    members.order_by_key(|member| {
        (
            member.state() == State::Removing,
            member.state() != State::Active,
            member.id,
        )
    });
    let (staying, leaving) = members.split_at(size);
    let is_active = |member: &&Member| member.state() == State::Active;
    if let Some(down) = staying.iter().find(|member| !member.up)
        && let Some(active) = leaving.iter().copied().find(is_active)
    {
        bail!(
            "this would remove node {} and keep node {}, which is down; nothing was changed. Start that node, or choose the \
             nodes yourself, as in `quorate cluster remove 4 5`",
            active.id,
            down.id
        );
    }
    let taken_back = staying.iter().filter(|member| member.state() == State::Removing);
    Ok(PlanMovesRequest {
        drain: leaving.iter().map(|member| member.id).collect(),
        undrain: taken_back.map(|member| member.id).collect(),
        rebalance: false,
    })
}

#[cfg(test)]
mod tests {
    use State::{Active, Drained, Removing};

    use super::*;

    fn members(states: &[State]) -> Vec<Member> {
        let member = |(id, &state): (u64, &State)| Member {
            id,
            state: state.into(),
            up: true,
            ..Member::default()
        };
        (1..).zip(states).map(member).collect()
    }

    #[test]
    fn nodes_that_are_leaving_go_before_those_with_the_highest_ids() {
        let members = members(&[Removing, Drained, Active, Active, Removing]);
        for (size, drain, undrain) in [
            (5, &[][..], &[1, 5][..]),
            (4, &[5], &[1]),
            (2, &[2, 1, 5], &[]),
            (1, &[4, 2, 1, 5], &[]),
        ] {
            let change = change(&members, size).unwrap();
            assert_eq!((&change.drain[..], &change.undrain[..]), (drain, undrain));
        }
    }

    #[test]
    fn a_refusal_says_what_to_do() {
        let mut members = members(&[Active; 4]);
        let error = change(&members, 6).unwrap_err().to_string();
        assert!(
            error.contains("To add 2 nodes, run `quorate cluster invite`"),
            "{error}"
        );
        members[1].up = false;
        let error = change(&members, 3).unwrap_err().to_string();
        assert!(
            error.contains("remove node 4 and keep node 2, which is down"),
            "{error}"
        );
        assert_eq!(change(&members, 1).unwrap().drain, [2, 3, 4]);
    }
}
