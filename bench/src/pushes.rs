//! Encodes one set of samples as OpenTelemetry, Influx and Graphite send them.

use std::io::Write as _;
use std::ops::Range;

use crate::wire::message;

/// The number of measurements per host. Each measurement has `DEVICES` devices with `FIELDS` fields each.
const MEASUREMENTS: u64 = 10;
const DEVICES: u64 = 5;
const FIELDS: u64 = 10;
/// Series of a host.
pub const HOST_SERIES: u64 = MEASUREMENTS * DEVICES * FIELDS;
/// Selects the series that each host sends last.
pub const LAST_SERIES: &str = r#"system_part9_field9{device="device4"}"#;

/// How samples are sent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Protocol {
    /// Protobuf over HTTP.
    Otlp,
    /// Lines over HTTP.
    Influx,
    /// Lines with tags over TCP.
    Graphite,
}

impl Protocol {
    /// A sample of every series of some hosts.
    pub fn body(self, hosts: Range<u64>, time_s: u64) -> std::io::Result<Vec<u8>> {
        let mut body = Vec::new();
        for host in hosts {
            if self == Protocol::Otlp {
                body.extend(resource_metrics(host, time_s));
                continue;
            }
            for (part, device) in pairs(MEASUREMENTS, DEVICES) {
                let tags = [
                    format!("device=device{device}"),
                    format!("host=host-{host}.example.org"),
                    "region=eu-west".into(),
                ];
                let values = (0..FIELDS).map(|field| (field, value([host, part, device, field], time_s)));
                if self == Protocol::Influx {
                    let fields: Vec<_> = values
                        .map(|(field, value)| format!("field{field}={value}"))
                        .collect();
                    writeln!(
                        body,
                        "system_part{part},{} {} {time_s}000000000",
                        tags.join(","),
                        fields.join(",")
                    )?;
                    continue;
                }
                let tags = tags.join(";");
                for (field, value) in values {
                    writeln!(body, "system_part{part}_field{field};{tags} {value} {time_s}")?;
                }
            }
        }
        Ok(body)
    }
}

fn pairs(outer: u64, inner: u64) -> impl Iterator<Item = (u64, u64)> {
    (0..outer * inner).map(move |at| (at / inner, at % inner))
}

/// Returns the value of a field. Out of ten fields, four are constant, four are counters, and two are noise with two
/// decimals.
fn value([host, part, device, field]: [u64; 4], time_s: u64) -> f64 {
    let series = ((host * MEASUREMENTS + part) * DEVICES + device) * FIELDS + field;
    let noise = (series ^ time_s << 20).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40;
    match field {
        0..4 => (series % 1_000) as f64,
        4..8 => (time_s % 1_000_000 * 100 + noise % 500) as f64,
        _ => (noise % 10_000) as f64 / 100.0,
    }
}

fn resource_metrics(host: u64, time_s: u64) -> Vec<u8> {
    let attribute = |number, key: &str, text: &str| {
        message(
            number,
            &[
                &message(1, &[key.as_bytes()]),
                &message(2, &[&message(1, &[text.as_bytes()])]),
            ],
        )
    };
    let instance = attribute(1, "service.instance.id", &format!("host-{host}.example.org"));
    let resource = message(1, &[&attribute(1, "service.name", "eu-west"), &instance]);
    let devices: Vec<_> = (0..DEVICES)
        .map(|device| attribute(7, "device", &format!("device{device}")))
        .collect();
    let time_ns = (time_s * 1_000_000_000).to_le_bytes();
    let mut metrics = Vec::new();
    for (part, field) in pairs(MEASUREMENTS, FIELDS) {
        let mut points = Vec::new();
        for (device, attribute) in (0..).zip(&devices) {
            let value = value([host, part, device, field], time_s).to_le_bytes();
            points.extend(message(1, &[&[0x19], &time_ns, &[0x21], &value, attribute]));
        }
        let name = format!("system_part{part}_field{field}");
        metrics.extend(message(
            2,
            &[&message(1, &[name.as_bytes()]), &message(5, &[&points])],
        ));
    }
    message(1, &[&resource, &message(2, &[&metrics])])
}
