//! The clocks of all nodes are wrong by years, and are corrected (CLK-2, CLK-3).

use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use quorate_jepsen_like_tests::cluster::{self, client_of_all};
use quorate_jepsen_like_tests::http::Http;
use quorate_jepsen_like_tests::remote_write::{self, TimeSeries};
use quorate_jepsen_like_tests::report::skip;
use quorate_jepsen_like_tests::testbed::{Clock, Testbed, TestbedOptions};
use quorate_jepsen_like_tests::workload::now_ms;
use quorate_jepsen_like_tests::{readback, turn, wait};
use serde_json::json;

const LIMIT: Duration = Duration::from_secs(90);
const YEAR_MS: i64 = 365 * 86_400_000;
/// The number of series, which is enough to reach every shard.
const SERIES: usize = 32;
const JSON: &[(&str, &str)] = &[("content-type", "application/json")];
const RULES: &str = "groups: [{name: g, interval: 10s, rules: [{record: recorded, expr: vector(1)}, {alert: Always, expr: vector(1), for: 1s}]}]";
/// The series that scrapes, rules, notifications and pushed groups write continuously.
const CONTINUOUS: [&str; 4] = ["up{job='self'}", "recorded", "notified_truncatedAlerts", "pushed"];

struct Story {
    testbed: Testbed,
    http: Http,
    error_ms: i64,
}

impl Story {
    async fn begin(nodes: usize) -> Result<Story> {
        let settings = [
            ("enable_admin_api", "true"),
            ("flush.interval", "2s"),
            ("pushgateway.interval", "1s"),
            ("pushgateway.ttl", "1h"),
            ("traces.metrics_interval", "1s"),
        ];
        let testbed = Testbed::start(TestbedOptions {
            nodes,
            settings: settings
                .map(|(key, value)| (key.to_owned(), value.to_owned()))
                .into(),
            ..TestbedOptions::default()
        })?;
        let address = testbed.nodes()[0].http.clone();
        let story = Story {
            testbed,
            http: Http::new(&address, LIMIT),
            error_ms: 0,
        };
        story.await_ready()?;
        let client = client_of_all(&story.testbed.nodes()).timeout(LIMIT).connect()?;
        client.set_rules("rules.yml", RULES).await?;
        let scrapes = format!(
            "scrape_configs: [{{job_name: self, scrape_interval: 2s, static_configs: [{{targets: ['{address}']}}]}}]"
        );
        client.set_scrape_config("default", &scrapes).await?;
        // The cluster stores each notification as a sample.
        let receivers = format!(
            "route: {{receiver: r, group_wait: 0s, group_interval: 1s, repeat_interval: 1s}}\n\
             receivers: [{{name: r, webhook_configs: [{{url: 'http://{address}/api/v1/import/events?name=notified'}}]}}]"
        );
        client.set_notify_config(&receivers, Default::default()).await?;
        story.post("/metrics/job/batch", &[], b"pushed 1\n")?;
        Ok(story)
    }

    fn await_ready(&self) -> Result<()> {
        let nodes = self.testbed.nodes();
        nodes
            .iter()
            .try_for_each(|node| cluster::await_ready(&node.http, LIMIT))
    }

    fn now_ms(&self) -> i64 {
        now_ms() + self.error_ms
    }

    fn set_clocks(&mut self, error_ms: i64) -> Result<()> {
        self.error_ms = error_ms;
        let clock = Clock {
            offset_ms: error_ms,
            ..Clock::TRUE
        };
        self.testbed
            .ids()
            .into_iter()
            .try_for_each(|id| self.testbed.clock(id, clock))
    }

    fn boot_with(&mut self, error_ms: i64) -> Result<()> {
        self.testbed.kill_all()?;
        self.set_clocks(error_ms)?;
        self.testbed.start_all()?;
        self.await_ready()
    }

    /// Posts a request, and retries as a sender does: on a 5xx or a lost connection, but not after a permanent refusal.
    fn post(&self, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Result<()> {
        let response = wait::until(path, LIMIT, || {
            let response = self.http.post(path, headers, body)?;
            ensure!(response.status < 500, "{}: {}", response.status, response.text());
            Ok(response)
        })?;
        ensure!(
            response.status < 300,
            "{path}: {} {}",
            response.status,
            response.text()
        );
        Ok(())
    }

    fn value(&self, query: &str) -> Result<f64> {
        let data = self.http.api("/api/v1/query", &[("query", query)])?;
        Ok(data["result"][0]["value"][1]
            .as_str()
            .with_context(|| format!("{query} is empty"))?
            .parse()?)
    }

    /// Checks that everything works at the time that the nodes' clocks currently show. To do so, it stores samples and
    /// the trace `number`.
    fn works(&self, number: u32) -> Result<()> {
        let since_ms = self.now_ms();
        let series = (0..SERIES).map(|at| {
            let labels = [("__name__", "written".to_owned()), ("instance", at.to_string())];
            TimeSeries::new(labels, [(since_ms, 1.0)])
        });
        let snappy = [
            ("content-type", "application/x-protobuf"),
            ("content-encoding", "snappy"),
        ];
        self.post("/api/v1/write", &snappy, &remote_write::encode(series.collect())?)?;
        let time_ns = (since_ms * 1_000_000).to_string();
        let span = json!({
            "traceId": format!("{number:032x}"), "spanId": "0000000000000001", "name": "work", "kind": 2,
            "startTimeUnixNano": time_ns, "endTimeUnixNano": time_ns,
        });
        let spans = json!({"resourceSpans": [{"scopeSpans": [{"spans": [span]}]}]});
        self.post("/v1/traces", JSON, spans.to_string().as_bytes())?;
        for selector in CONTINUOUS.into_iter().chain(["traces_spanmetrics_calls_total"]) {
            wait::until(format_args!("{selector} in step {number}"), LIMIT, || {
                let newest_ms = self.value(&format!("max(timestamp({selector}))"))? * 1e3;
                ensure!(newest_ms > since_ms as f64, "the newest sample is at {newest_ms}");
                Ok(())
            })?;
        }
        Ok(())
    }

    fn await_delay(&self, is_held: bool) -> Result<()> {
        wait::until("the metric of the delay", LIMIT, || {
            let delay_s = self.http.figure("quorate_removal_delay_seconds")?;
            ensure!((delay_s > 3_600.0) == is_held, "it is {delay_s} s");
            Ok(())
        })
    }

    /// Removes from the disks everything that the cluster considers expired.
    fn clean(&self) -> Result<()> {
        self.post("/api/v1/admin/tsdb/clean_tombstones", &[], b"")
    }

    fn silence(&self) -> Result<()> {
        let time = |ms| jiff::Timestamp::from_millisecond(ms).unwrap().to_string();
        let silence = json!({
            "matchers": [{"name": "a", "value": "b", "isRegex": false}], "createdBy": "test", "comment": "test",
            "startsAt": time(self.now_ms()), "endsAt": time(self.now_ms() + 86_400_000),
        });
        self.post(
            "/alertmanager/api/v2/silences",
            JSON,
            silence.to_string().as_bytes(),
        )
    }

    /// Checks the data that `steps` calls of [`Story::works`] have stored. `right` is the number of those calls during
    /// which the clocks were correct.
    fn has_everything(&self, steps: u32, right: usize) -> Result<()> {
        let found = self.value("sum(count_over_time(written[1h]))")?;
        ensure!(found == (right * SERIES) as f64, "{found} samples");
        for number in 1..=steps {
            let response = self.http.get(&format!("/tempo/api/traces/{number:032x}"))?;
            ensure!(response.status == 200, "trace {number}: {}", response.text());
        }
        let silences = self.http.get("/alertmanager/api/v2/silences")?.text();
        ensure!(silences.matches("\"active\"").count() == 1, "{silences}");
        Ok(())
    }
}

async fn play(nodes: usize) -> Result<()> {
    let _turn = turn::take()?;
    if let Some(missing) = Testbed::missing() {
        skip("wrong clocks", missing);
        return Ok(());
    }
    let mut story = Story::begin(nodes).await?;
    story.works(1)?;
    story.silence()?;

    story.set_clocks(3 * YEAR_MS)?;
    story.works(2)?;
    story.await_delay(true)?;
    story.silence()?;
    story.clean()?;
    story.boot_with(5 * YEAR_MS)?;
    story.works(3)?;
    story.silence()?;
    story.clean()?;
    ensure!(std::fs::read_to_string(story.testbed.log(1)?)?.contains("ahead of elapsed time"));

    story.set_clocks(0)?;
    story.works(4)?;
    story.await_delay(false)?;
    story.has_everything(4, 2)?;

    story.boot_with(-5 * YEAR_MS)?;
    story.works(5)?;
    story.boot_with(0)?;
    story.works(6)?;
    story.has_everything(6, 3)?;
    readback::compare_replicas(&story.testbed.nodes(), LIMIT).await?;
    story.testbed.stop()
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn one_node_loses_nothing_to_a_wrong_clock() -> Result<()> {
    play(1).await
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long: make test-long"]
async fn three_nodes_lose_nothing_to_wrong_clocks() -> Result<()> {
    play(3).await
}
