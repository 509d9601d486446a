//! Negotiates the exposition format with a scraper, and the escaping of names that older scrapers can't read.

use http::header::{ACCEPT, CONTENT_TYPE, VARY};
use http::{HeaderMap, HeaderValue};
use quorate_sorting::Order as _;

use super::escape::Escaping;

/// A format of metrics.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Prometheus's text.
    Text,
    /// OpenMetrics 1.0. The output of this crate is the same for both versions of OpenMetrics.
    OpenMetrics1,
    /// OpenMetrics 0.0.1.
    OpenMetrics0,
    /// Delimited `io.prometheus.client.MetricFamily`.
    Protobuf,
}

impl Format {
    /// Returns the media type, as `Accept` and `Content-Type` name it.
    fn media(self) -> &'static str {
        match self {
            Format::Text => "text/plain; version=0.0.4",
            Format::OpenMetrics1 => "application/openmetrics-text; version=1.0.0",
            Format::OpenMetrics0 => "application/openmetrics-text; version=0.0.1",
            Format::Protobuf => {
                "application/vnd.google.protobuf; proto=io.prometheus.client.MetricFamily; encoding=delimited"
            }
        }
    }

    /// Whether one entry of `Accept` means this format.
    fn fits(self, offer: &str) -> bool {
        let mut wanted = parts(self.media());
        let media = wanted.next().unwrap_or_default();
        let version = match self {
            Format::Text => "0.0.4",
            _ => "0.0.1",
        };
        let is = |wanted: &str| {
            let default = wanted.strip_prefix("version=") == Some(version);
            parts(offer).any(|part| part == wanted) || (default && !parts(offer).any(is_version))
        };
        parts(offer).next() == Some(media) && wanted.all(is)
    }
}

fn is_version(part: &str) -> bool {
    part.starts_with("version=")
}

fn parts(offer: &str) -> impl Iterator<Item = &str> {
    offer.split(';').map(str::trim)
}

/// The format and the escaping of a response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Representation {
    /// The format of the response.
    pub format: Format,
    /// How names are escaped in it.
    pub escaping: Escaping,
}

impl Representation {
    /// Chooses the format among `formats` that the client prefers most, or the text format if it accepts none of them.
    /// Names are escaped with underscores unless the client asks for another escaping.
    pub fn of(headers: &HeaderMap, formats: &[Format]) -> Representation {
        let values = headers.get_all(ACCEPT).iter();
        let mut offers: Vec<(f32, &str)> = values
            .filter_map(|value| value.to_str().ok())
            .flat_map(|value| value.split(','))
            .map(|offer| (weight(offer), offer))
            .filter(|(weight, _)| *weight > 0.0)
            .collect();
        offers.order_by(|(a, _), (b, _)| b.total_cmp(a));
        let mut wanted = Representation {
            format: Format::Text,
            escaping: Escaping::Underscores,
        };
        for (_, offer) in offers {
            let escaping = parts(offer).find_map(|part| part.strip_prefix("escaping="));
            wanted.escaping = escaping.and_then(Escaping::from_name).unwrap_or(wanted.escaping);
            if let Some(format) = formats.iter().find(|format| format.fits(offer)) {
                wanted.format = *format;
                return wanted;
            }
        }
        wanted
    }

    /// Sets the headers `Content-Type` and `Vary` of a response in this representation.
    pub fn describe(self, headers: &mut HeaderMap) {
        let charset = match self.format {
            Format::Protobuf => "",
            _ => "; charset=utf-8",
        };
        let media = format!(
            "{}{charset}; escaping={}",
            self.format.media(),
            self.escaping.name()
        );
        if let Ok(media) = HeaderValue::try_from(media) {
            headers.insert(CONTENT_TYPE, media);
        }
        headers.insert(VARY, HeaderValue::from_static("Accept, Accept-Encoding"));
    }
}

fn weight(offer: &str) -> f32 {
    let weight = parts(offer).find_map(|part| part.strip_prefix("q="));
    weight.and_then(|weight| weight.parse().ok()).unwrap_or(1.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    const PROTOBUF: &str =
        "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited";

    fn wanted(accept: &str, formats: &[Format]) -> Representation {
        let mut headers = HeaderMap::new();
        headers.insert(ACCEPT, accept.parse().unwrap());
        Representation::of(&headers, formats)
    }

    #[test]
    fn the_format_is_negotiated_as_scrapers_ask() {
        let is_protobuf =
            |accept: &str| wanted(accept, &[Format::Protobuf, Format::Text]).format == Format::Protobuf;
        assert!(is_protobuf(PROTOBUF));
        assert!(is_protobuf(&format!(
            "{PROTOBUF},application/openmetrics-text;version=1.0.0;q=0.8,text/plain;q=0.5"
        )));
        assert!(is_protobuf(&format!(
            "text/plain;version=0.0.4;q=0.3, {PROTOBUF};q=0.4, */*;q=0.2"
        )));
        assert!(!is_protobuf(&format!(
            "text/plain;version=0.0.4;q=0.5,{PROTOBUF};q=0.4"
        )));
        assert!(!is_protobuf(&format!("{PROTOBUF};q=0")));
        assert!(!is_protobuf("application/openmetrics-text; version=1.0.0, */*"));
        assert!(!is_protobuf(""));
    }

    #[test]
    fn open_metrics_is_given_to_who_asks_for_it() {
        let format = |accept: &str| {
            let formats = [Format::OpenMetrics1, Format::OpenMetrics0, Format::Text];
            wanted(accept, &formats).format
        };
        let prometheus_2 = "application/openmetrics-text;version=1.0.0,application/openmetrics-text;version=0.0.1;\
                            q=0.75,text/plain;version=0.0.4;q=0.5,*/*;q=0.1";
        assert_eq!(format(prometheus_2), Format::OpenMetrics1);
        assert_eq!(format("application/openmetrics-text"), Format::OpenMetrics0);
        assert_eq!(format("application/openmetrics-text;version=9"), Format::Text);
        assert_eq!(
            format("text/plain;version=0.0.4, application/openmetrics-text;q=0.9"),
            Format::Text
        );
        assert_eq!(format("*/*"), Format::Text);
    }

    #[test]
    fn names_are_escaped_unless_the_client_reads_them() {
        let escaping = |accept: &str| wanted(accept, &[Format::Text]).escaping;
        assert_eq!(escaping("text/plain;version=0.0.4"), Escaping::Underscores);
        assert_eq!(escaping("text/plain; escaping=allow-utf-8"), Escaping::None);
        assert_eq!(escaping("text/plain; escaping=dots"), Escaping::Dots);
        assert_eq!(escaping("text/plain; escaping=values"), Escaping::Values);
        assert_eq!(escaping("text/plain; escaping=other"), Escaping::Underscores);
        // The client's preferred escaping counts even if it comes with a format that isn't offered.
        assert_eq!(
            escaping("application/openmetrics-text;escaping=allow-utf-8,text/plain;q=0.5"),
            Escaping::None
        );
        let mut headers = HeaderMap::new();
        wanted("text/plain; escaping=allow-utf-8", &[Format::Text]).describe(&mut headers);
        assert_eq!(
            headers[CONTENT_TYPE],
            "text/plain; version=0.0.4; charset=utf-8; escaping=allow-utf-8"
        );
    }
}
