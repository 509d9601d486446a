//! The formats that a target is asked for.

use crate::keys::{ValueError, named};

const PROTOBUF: &str =
    "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited";

/// The name of each protocol in `scrape_protocols`, with its media type. The most preferred protocol comes first.
const PROTOCOLS: [(&str, &str); 5] = [
    ("PrometheusProto", PROTOBUF),
    (
        "OpenMetricsText1.0.0",
        "application/openmetrics-text;version=1.0.0",
    ),
    (
        "OpenMetricsText0.0.1",
        "application/openmetrics-text;version=0.0.1",
    ),
    ("PrometheusText1.0.0", "text/plain;version=1.0.0"),
    ("PrometheusText0.0.4", "text/plain;version=0.0.4"),
];

/// An exposition format, by its media type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Protocol(pub &'static str);

impl Protocol {
    pub(super) fn parse(name: &str) -> Result<Protocol, ValueError> {
        named(&PROTOCOLS, name).map(|(_, media_type)| Protocol(media_type))
    }

    /// The protocols of a job without `scrape_protocols`. Only protobuf has native histograms.
    pub(super) fn defaults(native_histograms: bool) -> Vec<Protocol> {
        let all = PROTOCOLS.iter().map(|(_, media_type)| Protocol(media_type));
        all.filter(|protocol| native_histograms || protocol.0 != PROTOBUF)
            .collect()
    }

    /// The header `Accept`.
    pub(super) fn accept(protocols: &[Protocol], escaping: &str) -> String {
        let media_types = protocols.iter().map(|protocol| protocol.0).chain(["*/*"]);
        let weighted = media_types
            .zip((1..=PROTOCOLS.len() + 1).rev())
            .map(|(media_type, weight)| {
                if media_type.ends_with("1.0.0") {
                    format!("{media_type};escaping={escaping};q=0.{weight}")
                } else {
                    format!("{media_type};q=0.{weight}")
                }
            });
        weighted.collect::<Vec<_>>().join(",")
    }
}
