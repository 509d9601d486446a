//! The queries of Sloth's common SLI plugins, whose ids begin with `sloth-common/`.
//!
//! The queries must be those of Sloth, which is under the Apache License 2.0.

use crate::rules::slo::Texts;

/// Why the query of a plugin can't be built.
#[derive(Debug, thiserror::Error)]
pub(super) enum PluginError {
    #[error(
        "the SLI plugin {0:?} is not built in, and Quorate runs no Go code; write its query under `raw` or `events` instead"
    )]
    Unknown(String),
    #[error("this plugin needs the option `{0}`")]
    Missing(&'static str),
    #[error("the option `{0}` takes {1}")]
    Invalid(&'static str, &'static str),
}

/// The operator and value of the matcher that selects failed responses in most plugins. The caller adds the label name.
const FAILED: &str = r#"=~"(5..|429)""#;

/// The options of a plugin, and the matchers that all its selectors have.
struct Selection<'a> {
    options: &'a Texts,
    matchers: Vec<String>,
}

impl Selection<'_> {
    fn option(&self, name: &str) -> Option<&str> {
        let value = self.options.get(name).map(|value| value.trim());
        value.filter(|value| !value.is_empty())
    }

    /// Adds a matcher with the value of a required option. As in Sloth, the value is not escaped here, so the user has
    /// to escape it.
    fn require(&mut self, label_and_operator: &str, option: &'static str) -> Result<(), PluginError> {
        let value = self.option(option).ok_or(PluginError::Missing(option))?;
        self.matchers.push(format!("{label_and_operator}\"{value}\""));
        Ok(())
    }

    /// Leaves failed responses out if the options say so.
    fn exclude_errors(&mut self) -> Result<(), PluginError> {
        match self.option("exclude_errors").map(str::to_lowercase).as_deref() {
            Some("true" | "t" | "1") => self.matchers.push(r#"code!~"5..""#.to_owned()),
            Some("false" | "f" | "0") | None => {}
            Some(_) => return Err(PluginError::Invalid("exclude_errors", "true or false")),
        }
        Ok(())
    }

    fn selector(&self, metric: &str, matcher: &str) -> String {
        let all = self.matchers.iter().map(String::as_str).chain([matcher]);
        let all: Vec<&str> = all.filter(|matcher| !matcher.is_empty()).collect();
        format!("{metric}{{ {} }}", all.join(","))
    }

    fn rate(&self, metric: &str, matcher: &str) -> String {
        format!("sum(rate({}[{{{{.window}}}}]))", self.selector(metric, matcher))
    }

    /// Returns the query for the share of events that match.
    fn share(&self, counter: &str, matcher: &str) -> String {
        format!("{} / {}", self.rate(counter, matcher), self.rate(counter, ""))
    }

    /// Like `share`, but the query gives 0 if no events match, or if there are none at all.
    fn share_or_zero(&self, counter: &str, matcher: &str) -> String {
        let part = self.rate(counter, matcher);
        let all = self.rate(counter, "");
        format!("({part} / ({all} > 0)) or on() vector(0)")
    }

    /// Returns the queries for the rate of the events that took no longer than the option `bucket`, and for the rate of
    /// all events.
    fn fast_and_all(&self, histogram: &str) -> Result<(String, String), PluginError> {
        let bucket = self.option("bucket").ok_or(PluginError::Missing("bucket"))?;
        if bucket.parse::<f64>().is_err() {
            return Err(PluginError::Invalid("bucket", "a number"));
        }
        let fast = self.rate(&format!("{histogram}_bucket"), &format!("le=\"{bucket}\""));
        Ok((fast, self.rate(&format!("{histogram}_count"), "")))
    }

    /// Returns the query for the share of slow events. The query gives 0 if there are no events.
    fn slow_or_zero(&self, histogram: &str) -> Result<String, PluginError> {
        let (fast, all) = self.fast_and_all(histogram)?;
        Ok(format!("1 - (({fast} / ({all} > 0)) or on() vector(1))"))
    }
}

/// The query of the share of failed events, with `{{.window}}` as its range.
pub(super) fn error_ratio_query(id: &str, options: &Texts) -> Result<String, PluginError> {
    let unknown = || PluginError::Unknown(id.to_owned());
    let name = id.strip_prefix("sloth-common/").ok_or_else(unknown)?;
    let filter = options.get("filter").map_or("", |filter| filter.trim());
    let mut of = Selection {
        options,
        matchers: vec![filter.trim_matches(['{', '}', ',']).to_owned()],
    };
    match name.rsplit_once('/').unwrap_or_default().0 {
        "traefik/v1" => of.require("backend=~", "backend_regex")?,
        "traefik/v2" => of.require("service=~", "service_name_regex")?,
        "kubernetes/kooper" => of.require("controller=", "controller")?,
        "istio/v1" => {
            of.require("destination_service_name=", "service")?;
            of.require("destination_service_namespace=", "namespace")?;
        }
        _ => {}
    }
    if matches!(
        name,
        "traefik/v1/latency" | "traefik/v2/latency" | "istio/v1/latency" | "slok-go-http-metrics/latency"
    ) {
        of.exclude_errors()?;
    }
    let failed = |label: &str| format!("{label}{FAILED}");
    Ok(match name {
        "noop" => "max_over_time(vector(0)[{{.window}}:])".to_owned(),
        "coredns/availability" => {
            let codes = format!(
                "rcode=~\"{}\"",
                of.option("custom_rcode_regex").unwrap_or("SERVFAIL")
            );
            let counter = "coredns_dns_responses_total";
            format!("{} / ({} > 0)", of.rate(counter, &codes), of.rate(counter, ""))
        }
        "coredns/latency" => of.slow_or_zero("coredns_dns_request_duration_seconds")?,
        "haproxy/frontend/availability" => of.share("haproxy_frontend_http_responses_total", r#"code="5xx""#),
        "istio/v1/availability" => of.share_or_zero("istio_requests_total", &failed("response_code")),
        "istio/v1/latency" => of.slow_or_zero("istio_request_duration_milliseconds")?,
        "kubernetes/apiserver/availability" => of.share("apiserver_request_total", &failed("code")),
        "kubernetes/apiserver/latency" => {
            of.matchers.push(r#"verb!="WATCH""#.to_owned());
            let (fast, all) = of.fast_and_all("apiserver_request_duration_seconds")?;
            format!("({all} - {fast}) / {all}")
        }
        "kubernetes/kooper/availability" => {
            let counter = "kooper_controller_processed_event_duration_seconds_count";
            let errors = of.rate(counter, r#"success="false""#);
            let all = of.rate(counter, "");
            let retries = of.rate("kooper_controller_queued_events_total", r#"requeue="true""#);
            format!("({errors} / (({all} - ({retries} or on() vector(0))) > 0)) or on() vector(0)")
        }
        "kubernetes/kooper/latency" => {
            of.slow_or_zero("kooper_controller_processed_event_duration_seconds")?
        }
        "kubernetes/kooper/queue-congestion" => {
            of.slow_or_zero("kooper_controller_event_in_queue_duration_seconds")?
        }
        "kubernetes/nginx-ingress/availability" => {
            of.share("nginx_ingress_controller_requests", &failed("status")) + " or on() vector(0)"
        }
        "prometheus/rules/eval-availability" => {
            let errors = of.rate("prometheus_rule_evaluation_failures_total", "");
            format!("{errors} / {}", of.rate("prometheus_rule_evaluations_total", ""))
        }
        // This differs from Sloth on purpose. In Sloth's query, the division applies only to the fallback `vector(0)`,
        // so it returns a count. This query returns the share that the plugin's documentation describes.
        "prometheus/targets/availability" => {
            let count = |expr: String| format!("sum(count_over_time(({expr})[{{{{.window}}}}:]))");
            let up = of.selector("up", "");
            format!("({} or vector(0)) / {}", count(format!("{up} == 0")), count(up))
        }
        "slok-go-http-metrics/availability" => {
            of.share("http_request_duration_seconds_count", &failed("code"))
        }
        "slok-go-http-metrics/latency" => {
            let (fast, all) = of.fast_and_all("http_request_duration_seconds")?;
            format!("1 - ({fast} / {all})")
        }
        "traefik/v1/availability" => of.share_or_zero("traefik_backend_requests_total", &failed("code")),
        "traefik/v1/latency" => of.slow_or_zero("traefik_backend_request_duration_seconds")?,
        "traefik/v2/availability" => of.share_or_zero("traefik_service_requests_total", r#"code=~"(5..)""#),
        "traefik/v2/latency" => of.slow_or_zero("traefik_service_request_duration_seconds")?,
        _ => return Err(unknown()),
    })
}
