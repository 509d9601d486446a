//! The parts that a leader has handed to its batcher, and has not applied yet.

use std::collections::HashMap;

use bytes::Bytes;
use parking_lot::Mutex;
use quorate_raft_log::GroupId;
use tokio::sync::watch;

/// Tracks the parts that are submitted and not applied yet. A request that times out doesn't withdraw its part, so its
/// resend has to wait for that part before it looks for missing records.
#[derive(Default)]
pub(crate) struct Submitted {
    /// The generations of each group, oldest first. A generation is the set of parts that were submitted between two
    /// calls of `ended`. Each of these parts holds a receiver of the generation's channel, so the channel closes when
    /// all of them are dropped.
    generations: Mutex<HashMap<GroupId, Vec<watch::Sender<()>>>>,
}

struct Tracked {
    part: Bytes,
    _generation: watch::Receiver<()>,
}

impl AsRef<[u8]> for Tracked {
    fn as_ref(&self) -> &[u8] {
        &self.part
    }
}

impl Submitted {
    /// Wraps `part` so that it counts as submitted until the returned bytes are dropped. The batcher holds them until
    /// their proposal has ended.
    pub(crate) fn track(&self, group: GroupId, part: Bytes) -> Bytes {
        let mut generations = self.generations.lock();
        let of_group = generations
            .entry(group)
            .or_insert_with(|| vec![watch::Sender::new(())]);
        let newest = of_group.last().expect("a group always has a generation");
        Bytes::from_owner(Tracked {
            part,
            _generation: newest.subscribe(),
        })
    }

    /// Waits for the parts that were submitted before this call, but not for later ones.
    pub(crate) fn ended(&self, group: GroupId) -> impl Future<Output = ()> + use<> {
        let mut generations = self.generations.lock();
        let of_group = generations.entry(group).or_default();
        of_group.retain(|generation| !generation.is_closed());
        let earlier = of_group.clone();
        of_group.push(watch::Sender::new(()));
        async move {
            for generation in earlier {
                generation.closed().await;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    #[test]
    fn a_wait_ends_with_the_earlier_parts_of_its_group() {
        let submitted = Submitted::default();
        let part = Bytes::from_static(b"part");
        let earlier = submitted.track(1, part.clone());
        assert_eq!(earlier, part);
        assert!(submitted.ended(2).now_or_never().is_some());
        // An abandoned wait must not hide the part from the next wait.
        assert!(submitted.ended(1).now_or_never().is_none());
        let mut ended = submitted.ended(1).boxed();
        let _later = submitted.track(1, part);
        assert!((&mut ended).now_or_never().is_none());
        drop(earlier);
        assert!(ended.now_or_never().is_some());
    }
}
