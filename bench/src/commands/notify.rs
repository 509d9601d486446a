//! What routing costs: the same posted alerts, silences and inhibition rule in one node and in the real Alertmanager.

use std::collections::BTreeSet;
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use serde_json::{Value, json};

use crate::servers::{DataArgs, Product, Running, until};
use crate::table;
use crate::tenant::{FAR_AHEAD, Tenant, silence};
use crate::webhook::{Webhook, instance_number};

/// Prometheus posts at most this many alerts in a request.
const ALERTS_PER_REQUEST: usize = 256;
const WAIT_LIMIT: Duration = Duration::from_secs(300);
const PATH: &str = "/hook";
const NAMES: [&str; 7] = [
    "KubePodCrashLooping",
    "KubePodNotReady",
    "CPUThrottlingHigh",
    "NodeFilesystemSpaceFillingUp",
    "NodeNetworkReceiveErrs",
    "TargetDown",
    "HighErrorRate",
];
const CLUSTERS: u64 = 10;
const NAMESPACES: u64 = 199;

/// Compare the CPU time of silencing, inhibiting and notifying with Alertmanager's.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The number of alerts that are posted. One in fifty is critical, and inhibits the warnings of its cluster and
    /// namespace.
    #[arg(long, default_value_t = 10_000)]
    alerts: u64,
    /// The number of silences. Four in ten have a regular expression.
    #[arg(long, default_value_t = 1_000)]
    silences: u64,
    /// How many notifications each group sends, five seconds apart. The alerts are posted again before each
    /// notification.
    #[arg(long, default_value_t = 4)]
    flushes: u32,
    #[command(flatten)]
    data: DataArgs,
}

/// CPU time in seconds, user and system.
#[derive(Debug)]
struct Cost {
    product: &'static str,
    silences_s: f64,
    flushes_s: f64,
    listing_s: f64,
    all_s: f64,
    /// The total number of alerts in all notifications. An alert counts once for each notification that contains it.
    deliveries: u64,
    notified: BTreeSet<u64>,
}

pub(super) fn run(args: &Args) -> Result<()> {
    ensure!(args.alerts > 0 && args.flushes > 0, "nothing to do");
    // Alertmanager runs first, and determines which alerts to expect.
    let theirs = measure(Product::Alertmanager, args, None)?;
    let ours = measure(Product::QuorateAlone, args, Some(&theirs.notified))?;
    let head = [
        "CPU seconds",
        "silences",
        "posts and flushes",
        "listing",
        "all",
        "alerts notified",
        "deliveries",
    ];
    let mut rows = vec![head.map(str::to_owned).to_vec()];
    for cost in [&ours, &theirs] {
        let mut row = vec![cost.product.to_owned()];
        row.extend([cost.silences_s, cost.flushes_s, cost.listing_s, cost.all_s].map(|s| format!("{s:.2}")));
        row.extend([cost.notified.len().to_string(), cost.deliveries.to_string()]);
        rows.push(row);
    }
    let ratio = ours.all_s / theirs.all_s;
    println!(
        "{}\nQuorate takes {ratio:.2} times Alertmanager's CPU time.",
        table::render(&rows)
    );
    Ok(())
}

fn measure(product: Product, args: &Args, expected: Option<&BTreeSet<u64>>) -> Result<Cost> {
    eprintln!("{} ...", product.name());
    let directory = args.data.directory()?;
    let webhook = Webhook::start();
    let config = configuration(&webhook);
    std::fs::write(directory.path().join("alertmanager.yml"), config.to_string())?;
    let running = product.start(directory.path())?;
    let mut target = running.targets.first().context("no target")?.clone();
    if product != Product::Alertmanager {
        let tenant = Tenant::new("bench", running.targets.clone());
        until(WAIT_LIMIT, || tenant.configure_notifications(&config))?;
        target.push_str("/alertmanager");
    }
    let api = Tenant::new("bench", vec![target]);
    let silences_s = cpu_seconds(&running, || {
        let post = |number| {
            api.ask(
                "POST",
                "/api/v2/silences",
                &silence(&matchers(number, args.alerts)),
            )
        };
        (0..args.silences).try_for_each(|number| post(number).map(drop))
    })?;
    let bodies = bodies(args.alerts);
    let mut active = BTreeSet::new();
    let mut flushes_s = 0.0;
    let mut listing_s = 0.0;
    for flush in 1..=args.flushes {
        let post = |body: &String| api.ask("POST", "/api/v2/alerts", body).map(drop);
        flushes_s += cpu_seconds(&running, || bodies.iter().try_for_each(post))?;
        if flush == 1 {
            listing_s = cpu_seconds(&running, || {
                list_active(&api, args.alerts).map(|listed| active = listed)
            })?;
        }
        flushes_s += cpu_seconds(&running, || await_flush(&webhook, &active, flush))?;
    }
    let (notified, deliveries) = webhook.notified(PATH, |all| {
        (
            all.keys().copied().collect(),
            all.values().map(|alert| u64::from(alert.times)).sum(),
        )
    });
    running.stop()?;
    for (other, what) in [
        (Some(&active), "those it lists as active"),
        (expected, "Alertmanager"),
    ] {
        let differing: Vec<_> = other
            .iter()
            .flat_map(|other| other.symmetric_difference(&notified))
            .collect();
        ensure!(
            differing.is_empty(),
            "{} notifies of other alerts than {what}: {} differ, such as number {}",
            product.name(),
            differing.len(),
            differing[0]
        );
    }
    Ok(Cost {
        product: product.name(),
        silences_s,
        flushes_s,
        listing_s,
        all_s: silences_s + flushes_s + listing_s,
        deliveries,
        notified,
    })
}

fn cpu_seconds(running: &Running, work: impl FnOnce() -> Result<()>) -> Result<f64> {
    let before_s = running.cpu_seconds()?;
    work()?;
    Ok(running.cpu_seconds()? - before_s)
}

/// The alerts that are neither silenced nor inhibited.
fn list_active(api: &Tenant, posted: u64) -> Result<BTreeSet<u64>> {
    let alerts: Vec<Value> = serde_json::from_str(&api.ask("GET", "/api/v2/alerts", "")?)?;
    ensure!(
        alerts.len() as u64 == posted,
        "{} of {posted} alerts are listed",
        alerts.len()
    );
    let active = alerts.iter().filter(|alert| alert["status"]["state"] == "active");
    active
        .map(|alert| instance_number(alert["labels"]["instance"].as_str().unwrap_or_default()))
        .collect()
}

fn await_flush(webhook: &Webhook, active: &BTreeSet<u64>, flush: u32) -> Result<()> {
    until(WAIT_LIMIT, || {
        let late = webhook.notified(PATH, |all| {
            active
                .iter()
                .find(|number| all.get(number).is_none_or(|alert| alert.times < flush))
        });
        late.map_or(Ok(()), |number| {
            anyhow::bail!("alert {number} is missing from notification {flush}")
        })
    })
}

fn configuration(webhook: &Webhook) -> Value {
    json!({
        "route": {
            "receiver": "hook",
            "group_by": ["alertname", "cluster"],
            "group_wait": "5s",
            "group_interval": "5s",
            // This is shorter than `group_interval`, so that every flush of a group sends a notification.
            "repeat_interval": "1s",
        },
        "receivers": [{"name": "hook", "webhook_configs": [{"url": webhook.url(PATH)}]}],
        "inhibit_rules": [{
            "source_matchers": ["severity=critical"],
            "target_matchers": ["severity=~warning|info"],
            "equal": ["cluster", "namespace"],
        }],
    })
}

/// Returns the bodies that post the alerts. The critical alerts come first, so that no warning causes a notification
/// before its inhibitor is known.
fn bodies(alerts: u64) -> Vec<String> {
    let alert = |number: u64| {
        json!({
            "labels": {
                "alertname": name(number),
                "severity": if number < alerts / 50 { "critical" } else { "warning" },
                "cluster": cluster(number),
                "namespace": namespace(number),
                "instance": instance(number),
                "job": "kubelet",
                "pod": format!("app-{number}-{:x}", number.wrapping_mul(40_503) % 65_536),
            },
            "annotations": {
                "summary": format!("{} on {}", name(number), instance(number)),
                "description": format!("Pod {number} in {} has been in trouble for 15 minutes.", namespace(number)),
            },
            "endsAt": FAR_AHEAD,
            "generatorURL": "http://prometheus.example.net/graph?g0.expr=up+%3D%3D+0",
        })
    };
    let all: Vec<Value> = (0..alerts).map(alert).collect();
    all.chunks(ALERTS_PER_REQUEST)
        .map(|chunk| Value::from(chunk).to_string())
        .collect()
}

/// Returns the matchers of a silence. Most silences are about one host or one alert, and some about a team. About half
/// of them match no current alert.
fn matchers(silence: u64, alerts: u64) -> Vec<(&'static str, &'static str, String)> {
    let number = silence * 7_919 % (alerts * 2);
    let alertname = ("alertname", "=", name(number).to_owned());
    let in_cluster = ("cluster", "=", cluster(number));
    match silence % 10 {
        0..=2 => vec![("instance", "=", instance(number))],
        3 | 4 => vec![alertname, ("instance", "=", instance(number))],
        5 => vec![alertname, in_cluster, ("namespace", "=", namespace(number))],
        6 => vec![("instance", "=~", format!("host-{:04}[0-4]\\..*", number / 10))],
        7 => vec![alertname, ("pod", "=~", format!("app-{number}-.*"))],
        8 => vec![(
            "instance",
            "=~",
            format!("{}|{}", instance(number), instance(number + 1)),
        )],
        _ => vec![
            ("alertname", "=~", "Kube.*".to_owned()),
            ("namespace", "=", namespace(number)),
            ("severity", "!=", "critical".to_owned()),
            in_cluster,
        ],
    }
}

fn name(number: u64) -> &'static str {
    NAMES[number as usize % NAMES.len()]
}

fn cluster(number: u64) -> String {
    format!("eu-west-{}", number % CLUSTERS)
}

fn namespace(number: u64) -> String {
    format!("team-{}", number % NAMESPACES)
}

fn instance(number: u64) -> String {
    format!("host-{number:05}.example.net:9100")
}
