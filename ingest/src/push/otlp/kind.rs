//! The types of OpenTelemetry's metrics.

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Gauge,
    Counter,
    UpDownCounter,
    Histogram,
    Exponential,
    Summary,
}

impl Kind {
    /// As in [`crate::MetadataRef::kind`].
    pub(super) fn metadata(self) -> i32 {
        match self {
            Kind::Counter => 1,
            Kind::Gauge | Kind::UpDownCounter => 2,
            Kind::Histogram | Kind::Exponential => 3,
            Kind::Summary => 5,
        }
    }

    /// The protobuf field numbers of its points' attributes, flags and exemplars.
    pub(super) fn fields(self) -> [u32; 3] {
        match self {
            Kind::Gauge | Kind::Counter | Kind::UpDownCounter => [7, 8, 5],
            Kind::Histogram => [9, 10, 8],
            Kind::Exponential => [1, 10, 11],
            Kind::Summary => [7, 8, 0],
        }
    }
}
