//! What a reader needs of the series that it selects.

/// What is needed of the series that match. The default is everything.
#[derive(Clone, Copy, Debug, Default)]
pub struct Needs<'a> {
    /// Of each series, only the newest sample in the window is looked at: it may come alone.
    pub newest_only: bool,
    /// Only labels with these names are looked at, and not the order of the series: others may be left out, and the
    /// series come in any order.
    pub labels: Option<&'a [String]>,
    /// With `newest_only` and `labels`: no value is looked at, only how many series have one. Series that are left with
    /// the same labels may come as one, unless their newest sample is a stale marker.
    pub count_only: bool,
    /// Start timestamps are not looked at.
    pub without_starts: bool,
}
