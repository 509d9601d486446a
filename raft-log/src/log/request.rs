//! An operation queued for the log writer.

use std::io;
use std::sync::Arc;

use quorate_lanes::Lane;

use super::device::DeviceOp;
use super::view::LogView;

/// Called when the operation is written and, if it asked for a sync, durable.
pub(crate) type Done = Box<dyn FnOnce(io::Result<()>) + Send>;

pub(super) struct Request {
    pub(super) op: DeviceOp,
    /// Whether a caller waits until the operation is durable.
    pub(super) sync: bool,
    pub(super) bytes: usize,
    /// The lane of the operation. Only appends are ever in the low lane.
    pub(super) lane: Lane,
    /// The number of permits that this request holds in its lane's share of the queue.
    pub(super) permits: u32,
    /// The view to notify when this append has been written, and the sequence number that the view gave the append.
    pub(super) append: Option<(Arc<LogView>, u64)>,
    pub(super) done: Option<Done>,
}

impl Request {
    pub(super) fn new(op: DeviceOp, sync: bool, bytes: usize) -> Request {
        Request {
            op,
            sync,
            bytes,
            lane: Lane::High,
            permits: 0,
            append: None,
            done: None,
        }
    }
}
