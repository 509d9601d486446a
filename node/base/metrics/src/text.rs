//! Converts OpenMetrics to Prometheus's text format.

/// Converts `text` from OpenMetrics. In OpenMetrics, a counter's samples have the suffix `_total`, but its `TYPE` and
/// `HELP` lines don't. In Prometheus's format these names must be equal, or parsers would apply the type to a different
/// metric.
pub(super) fn from_open_metrics(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut help = None;
    for line in text.lines() {
        let mut words = line.splitn(4, ' ');
        let described = match (words.next(), words.next(), words.next()) {
            (Some("#"), Some(what), name) => {
                Some((what, name.unwrap_or_default(), words.next().unwrap_or_default()))
            }
            _ => None,
        };
        match described {
            None => {
                out.push_str(line);
                out.push('\n');
            }
            // The `HELP` line comes before the `TYPE` line, but the metric name in it depends on the type. So the
            // `HELP` line is held back until the type is known.
            Some(("HELP", _, text)) => help = Some(text),
            Some(("TYPE", name, kind)) => {
                let (suffix, kind) = match kind {
                    "counter" => ("_total", "counter"),
                    "info" => ("_info", "gauge"),
                    "stateset" => ("", "gauge"),
                    "unknown" => ("", "untyped"),
                    other => ("", other),
                };
                if let Some(help) = help.take() {
                    // Only OpenMetrics escapes quotes in help texts.
                    let help = help.replace("\\\"", "\"");
                    out.push_str(&format!("# HELP {name}{suffix} {help}\n"));
                }
                out.push_str(&format!("# TYPE {name}{suffix} {kind}\n"));
            }
            // Other comment lines are dropped, because Prometheus's format has no `UNIT` or `EOF` line.
            Some(_) => {}
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_are_those_of_the_samples() {
        let open_metrics = "# HELP a_seconds Says \\\"a\\\".\n# TYPE a_seconds counter\n# UNIT a_seconds seconds\n\
                            a_seconds_total{b=\"# c\"} 1\n# HELP d D.\n# TYPE d gauge\nd 2.0\n# TYPE e info\ne_info 1\n# EOF\n";
        let text = "# HELP a_seconds_total Says \"a\".\n# TYPE a_seconds_total counter\na_seconds_total{b=\"# c\"} 1\n\
                    # HELP d D.\n# TYPE d gauge\nd 2.0\n# TYPE e_info gauge\ne_info 1\n";
        assert_eq!(from_open_metrics(open_metrics), text);
    }
}
