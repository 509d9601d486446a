//! Simulates a user who keeps the standard host dashboard open: sends its queries over the last hour at its refresh
//! interval.

use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, bail, ensure};
use serde_json::Value;

use super::args::INTERVAL;
use crate::differential::compare::Answer;
use crate::exporters::instance;
use crate::measure::now_ms;
use crate::servers::ask;

const DASHBOARD: &str = include_str!("../../../../deploy/dashboards/hosts.json");
const REFRESH: Duration = Duration::from_secs(30);
const RANGE_S: i64 = 3_600;

#[derive(Debug)]
struct Query {
    text: String,
    is_instant: bool,
}

fn queries() -> Result<Vec<Query>> {
    let mut left = vec![serde_json::from_str::<Value>(DASHBOARD)?];
    let mut queries = Vec::new();
    while let Some(value) = left.pop() {
        if let Some(text) = value["expr"].as_str() {
            queries.push(Query {
                text: text
                    .replace("$instance", &instance(0))
                    .replace("$__rate_interval", "1m"),
                is_instant: value["instant"] == true,
            });
        }
        match value {
            Value::Array(items) => left.extend(items),
            Value::Object(fields) => left.extend(fields.into_iter().map(|(_, field)| field)),
            _ => {}
        }
    }
    Ok(queries)
}

/// Keeps refreshing the dashboard at `host:port` for `length`. Fails if a query fails, or if most panels are empty.
pub(crate) fn view(target: &str, length: Duration) -> Result<()> {
    let queries = queries()?;
    let begun = Instant::now();
    let step_s = INTERVAL.as_secs() as i64;
    for refresh in (0..).map(|number| REFRESH * number).take_while(|at| *at < length) {
        std::thread::sleep(refresh.saturating_sub(begun.elapsed()));
        // Align the range with its step, as Grafana does.
        let end_s = now_ms() / 1_000 / step_s * step_s;
        let [start, end, step] = [end_s - RANGE_S, end_s, step_s].map(|seconds| seconds.to_string());
        let mut with_data = 0;
        for Query { text, is_instant } in &queries {
            let body = if *is_instant {
                ask(target, "query", &[("query", text), ("time", &end)])
            } else {
                let range = [
                    ("query", &**text),
                    ("start", &start),
                    ("end", &end),
                    ("step", &step),
                ];
                ask(target, "query_range", &range)
            }?;
            match Answer::parse(&body).with_context(|| text.clone())? {
                Answer::Values(series) => with_data += usize::from(!series.is_empty()),
                Answer::Refused(_, error) => bail!("{text}: {error}"),
            }
        }
        // It is enough that more than half of the queries have data, because a machine may lack some collectors, such
        // as the pressure collector.
        ensure!(
            2 * with_data > queries.len(),
            "only {with_data} of the dashboard's {} queries have data",
            queries.len()
        );
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_dashboard_is_viewed_as_it_says_and_has_no_other_variables() {
        let dashboard = serde_json::from_str::<Value>(DASHBOARD).unwrap();
        let queries = queries().unwrap();
        assert_eq!(dashboard["refresh"], format!("{}s", REFRESH.as_secs()));
        assert_eq!(dashboard["time"]["from"], format!("now-{}h", RANGE_S / 3_600));
        assert_eq!(queries.len(), DASHBOARD.matches(r#""expr""#).count());
        assert!(
            queries.iter().all(|query| !query.text.contains('$')),
            "{queries:?}"
        );
    }
}
