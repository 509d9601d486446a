//! The types of OpenTelemetry's metrics.

/// Stands for a field that doesn't exist. Protobuf numbers fields from 1, so it matches none.
const NO_FIELD: u32 = 0;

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
    /// Returns the metric type's number, as in [`crate::MetadataRef::kind`].
    pub(super) fn metadata(self) -> i32 {
        match self {
            Kind::Counter => 1,
            Kind::Gauge | Kind::UpDownCounter => 2,
            Kind::Histogram | Kind::Exponential => 3,
            Kind::Summary => 5,
        }
    }

    pub(super) fn fields(self) -> PointFields {
        let (attributes, flags, exemplars) = match self {
            Kind::Gauge | Kind::Counter | Kind::UpDownCounter => (7, 8, 5),
            Kind::Histogram => (9, 10, 8),
            Kind::Exponential => (1, 10, 11),
            Kind::Summary => (7, 8, NO_FIELD),
        };
        PointFields {
            attributes,
            flags,
            exemplars,
        }
    }
}

/// The field numbers that differ between the types of data points.
pub(super) struct PointFields {
    pub(super) attributes: u32,
    pub(super) flags: u32,
    pub(super) exemplars: u32,
}
