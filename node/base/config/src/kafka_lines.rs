//! The options of a Kafka topic with log lines.

use quorate_ingest::lines::{LineContext, LineFormat, LineLimits};

use super::extra_label::pair;
use super::setting::wrong;

/// The maximum number of extra labels of a topic. The limit leaves room for the labels that the messages themselves
/// carry.
const MAX_EXTRA_LABELS: usize = 32;

/// The options in brackets after the name of a format, as in `json_logs[message=msg&extra_label=env=prod]`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LineOptions {
    /// The parameters of the decoder.
    pub parameters: Vec<(String, String)>,
    /// The labels that all lines get.
    pub extra_labels: Vec<(String, String)>,
}

impl LineOptions {
    pub(super) fn read(format: LineFormat, text: &str) -> Result<LineOptions, String> {
        let known: &[&str] = match format {
            LineFormat::JsonLines => &["extra_label", "time", "message", "labels"],
            LineFormat::Syslog => &["extra_label", "time_zone"],
            _ => &["extra_label"],
        };
        let mut options = LineOptions::default();
        for option in text.split_terminator('&') {
            match pair(option) {
                Some((name, label)) if name == "extra_label" => {
                    let label = pair(&label).ok_or_else(|| wrong("extra_label=NAME=VALUE", option))?;
                    options.extra_labels.push(label);
                }
                Some(parameter) if known.contains(&&*parameter.0) => options.parameters.push(parameter),
                _ => {
                    let expected = format!("options among {}, each with a value", known.join(", "));
                    return Err(wrong(&expected, option));
                }
            }
        }
        if options.extra_labels.len() > MAX_EXTRA_LABELS {
            return Err(format!("expected extra_label at most {MAX_EXTRA_LABELS} times"));
        }
        if !options.parameters.is_empty() {
            // Check the parameters now, by decoding an empty message. Otherwise the decoder would refuse invalid
            // parameters with each message, and all messages would be skipped.
            let context = LineContext {
                limits: LineLimits::DEFAULT,
                max_memory_bytes: usize::MAX,
                now_ns: 0,
                parameters: &options.parameters,
            };
            format.decode(b"", &context).map_err(|error| error.to_string())?;
        }
        Ok(options)
    }
}

/// Formats the options with their brackets. Writes nothing if there are no options.
impl std::fmt::Display for LineOptions {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let parameters = self
            .parameters
            .iter()
            .map(|(name, value)| format!("{name}={value}"));
        let labels = self.extra_labels.iter();
        let labels = labels.map(|(name, value)| format!("extra_label={name}={value}"));
        match Vec::from_iter(parameters.chain(labels)).join("&") {
            all if all.is_empty() => Ok(()),
            all => write!(out, "[{all}]"),
        }
    }
}
