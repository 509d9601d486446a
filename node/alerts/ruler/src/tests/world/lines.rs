//! The simulated stored lines, as one node sees them. Keywords in a query decide which lines the query finds.

use quorate_api::{Caller, ReadOptions};
use quorate_line::Entry;
use quorate_logql::Times;
use quorate_records_api::{LineApi, LinePage, LineSearch, Reply, Scanned};

use super::*;

impl LineApi for Body {
    fn metrics<'a>(
        &'a self,
        caller: &'a Caller,
        query: String,
        times: Times,
        _: ReadOptions,
    ) -> Reply<'a, (Value, Scanned)> {
        Box::pin(async move {
            self.step().await;
            if query.contains("slow") {
                tokio::time::sleep_until(caller.deadline.into()).await;
                return Err(error(ErrorCode::Timeout));
            }
            let (Times::Instant(time_ms), false) = (times, self.is_cut_off()) else {
                return Err(error(ErrorCode::NoQuorum));
            };
            let instances: Vec<i64> = match query.as_str() {
                query if query.contains("outage") => {
                    (0..INSTANCES).filter(|at| is_down(*at, time_ms)).collect()
                }
                query if query.contains("storm") => (0..).take(STORM).collect(),
                _ => vec![0],
            };
            let samples = instances.into_iter().map(|instance| VectorSample {
                labels: Labels::from_pairs([("instance", instance.to_string())]).unwrap(),
                timestamp_ms: time_ms,
                value: 1.0,
                histogram: None,
            });
            Ok((Value::Vector(samples.collect()), Scanned::default()))
        })
    }

    fn search<'a>(&'a self, _: &'a Caller, search: LineSearch, _: ReadOptions) -> Reply<'a, LinePage> {
        Box::pin(async move {
            self.world.state.lock().searches.push(search.query.clone());
            self.step().await;
            if search.query.contains("unreadable") {
                pending::<()>().await;
            }
            let entry = Entry {
                time_ns: search.window.end_ns,
                text: format!("at {}", search.window.end_ns),
                labels: Vec::new(),
                metadata: Vec::new(),
                parsed: Vec::new(),
            };
            Ok(LinePage {
                entries: vec![entry],
                ..LinePage::default()
            })
        })
    }
}
