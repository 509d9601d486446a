//! The types of OpenTelemetry's metrics.

use super::fields::{exponential_point, histogram_point, number_point, summary_point};

/// The number for a field that a message doesn't have. It matches no field, because protobuf numbers fields from 1.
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
        match self {
            Kind::Gauge | Kind::Counter | Kind::UpDownCounter => PointFields {
                attributes: number_point::ATTRIBUTES,
                flags: number_point::FLAGS,
                exemplars: number_point::EXEMPLARS,
            },
            Kind::Histogram => PointFields {
                attributes: histogram_point::ATTRIBUTES,
                flags: histogram_point::FLAGS,
                exemplars: histogram_point::EXEMPLARS,
            },
            Kind::Exponential => PointFields {
                attributes: exponential_point::ATTRIBUTES,
                flags: exponential_point::FLAGS,
                exemplars: exponential_point::EXEMPLARS,
            },
            Kind::Summary => PointFields {
                attributes: summary_point::ATTRIBUTES,
                flags: summary_point::FLAGS,
                exemplars: NO_FIELD,
            },
        }
    }
}

/// The field numbers that differ between the types of data points.
pub(super) struct PointFields {
    pub(super) attributes: u32,
    pub(super) flags: u32,
    pub(super) exemplars: u32,
}
