//! Finds the offset at which to continue reading if the leader's log has diverged from the log that was read (KFK-2).

use std::io;

use quorate_config::KafkaStart;
use quorate_fault::mutant;

use crate::client::Log;
use crate::offset::Offset;
use crate::topology::Route;

/// Why an offset has to move.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(crate) enum Cause {
    /// The next message is older than the log's beginning.
    Expired,
    /// The log has lost messages that were read, and new messages reuse their offsets.
    Truncated,
    /// The topic was deleted and created again.
    Recreated,
}

impl Cause {
    pub(crate) fn message(self) -> &'static str {
        match self {
            Cause::Expired => "Kafka doesn't have the next message",
            Cause::Truncated => "Kafka has lost messages that were already read",
            Cause::Recreated => "a Kafka topic was deleted and created again",
        }
    }
}

/// The offset at which reading continues.
pub(crate) struct Reset {
    pub cause: Cause,
    pub next: i64,
}

/// Checks an offset against the log of a new leader. `is_confirmed` says that no broker knows a newer leader.
pub(crate) async fn validate(
    log: &mut Log,
    offset: &Offset,
    route: &Route,
    is_confirmed: bool,
) -> io::Result<Option<Reset>> {
    let topic_ids = offset.topic_id.zip(route.topic_id);
    if topic_ids.is_some_and(|(stored, current)| stored != current) {
        return recreated(log).await;
    }
    if let Some((read, current)) = offset.epoch.zip(route.leader.epoch)
        && current < read
        && log.offset(KafkaStart::Earliest).await? < offset.next
        // If the last message that was read has an epoch above `current` in the broker's log too, then the log is
        // intact, and only the metadata is behind.
        && log.epoch_at(offset.next - 1).await? <= Some(current)
    {
        if is_confirmed && topic_ids.is_none() {
            return recreated(log).await;
        }
        return Err(io::Error::other(format!(
            "the brokers name the leader of epoch {current}, but messages of epoch {read} were read; make all brokers reachable, \
             or increase kafka.generation if the topic was recreated or restored"
        )));
    }
    // A log is never truncated within one leader epoch.
    if offset.epoch == log.leader_epoch {
        return Ok(None);
    }
    find_truncation(log, offset).await
}

async fn recreated(log: &mut Log) -> io::Result<Option<Reset>> {
    // Start at the beginning regardless of `kafka.start`, because all messages of the new topic are newer than those
    // that were read.
    Ok(Some(Reset {
        cause: Cause::Recreated,
        next: log.offset(KafkaStart::Earliest).await?,
    }))
}

/// Checks whether a later leader has written to offsets that were already read.
pub(crate) async fn find_truncation(log: &mut Log, offset: &Offset) -> io::Result<Option<Reset>> {
    let next = common_end(log, offset.epoch, offset.next).await?;
    let cause = Cause::Truncated;
    Ok((next < offset.next).then_some(Reset { cause, next }))
}

/// Finds the offset to use after the leader has refused this one as out of range.
pub(crate) async fn bring_into_range(log: &mut Log, offset: &Offset) -> io::Result<Option<Reset>> {
    let earliest = log.offset(KafkaStart::Earliest).await?;
    // Offsets that were stored by releases before 0.7 have no epoch, so it is unknown where the log was truncated.
    // Start at the beginning in that case, because resuming at the end would skip the messages that were appended since
    // the truncation.
    let lacks_epoch = offset.epoch.is_none() && log.leader_epoch.is_some();
    if offset.next < earliest || lacks_epoch || mutant!("truncated_log_read_from_start") {
        return Ok(Some(Reset {
            cause: Cause::Expired,
            next: earliest,
        }));
    }
    let end = log.offset(KafkaStart::Latest).await?.min(offset.next);
    let next = common_end(log, offset.epoch, end).await?;
    let cause = Cause::Truncated;
    Ok((next < offset.next).then_some(Reset { cause, next }))
}

/// Returns the offset at which the first leader epoch after `epoch` begins, capped at `end`. Returns `end` if `epoch`
/// is `None`.
async fn common_end(log: &mut Log, epoch: Option<i32>, end: i64) -> io::Result<i64> {
    if epoch.is_none() || end <= 0 || mutant!("kafka_divergence_ignored") {
        return Ok(end);
    }
    if let Some(epoch) = epoch
        && let Some(end_of_epoch) = log.end_of_epoch(epoch).await?
    {
        return Ok(end_of_epoch.min(end));
    }
    // Older brokers can't be asked for the end of an epoch, so search for the offset: each batch has its epoch, and
    // epochs only grow. The search goes back in growing steps, because usually little or nothing is lost.
    let mut low = 0_i64;
    let mut high = end;
    let mut step = 1_i64;
    while low < high {
        let probe = high.saturating_sub(step).max(low.midpoint(high));
        if log.epoch_at(probe).await? > epoch {
            high = probe;
        } else {
            low = probe + 1;
        }
        step = step.saturating_add(step);
    }
    Ok(high)
}
