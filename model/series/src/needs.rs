//! What a reader needs of the series that it selects.

/// The data that a reader needs from the matching series. By default, it needs all data.
#[derive(Clone, Copy, Debug, Default)]
pub struct Needs<'a> {
    /// The reader uses only the newest sample of each series in the window, so the others may be left out.
    pub newest_only: bool,
    /// The reader uses only the labels with these names, and doesn't depend on the order of the series. Other labels
    /// may be left out, and the series may come in any order.
    pub labels: Option<&'a [String]>,
    /// The reader uses no values, and only counts the series that have a value. This applies only together with
    /// `newest_only` and `labels`. Series whose remaining labels are equal may then be returned as one, unless their
    /// newest sample is a stale marker.
    pub count_only: bool,
    /// The reader doesn't use start timestamps.
    pub without_starts: bool,
}
