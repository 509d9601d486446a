//! The section `alerting`, and the Alertmanagers that it finds.

use super::*;
use crate::{AlertmanagerDiscovery, FoundAlertmanagers, hide_secrets};

fn reading() -> Reading {
    Reading {
        folder: "/allowed".into(),
        allowed: Some(vec!["/allowed".into()]),
        checks_logins: true,
        environment: None,
    }
}

async fn found(keys: &str) -> FoundAlertmanagers {
    let config =
        ScrapeConfig::read(&format!("alerting: {{alertmanagers: [{{{keys}}}]}}"), &reading()).unwrap();
    let set = config.alerting.sets[0].clone();
    let mut discovery = AlertmanagerDiscovery::start(set, &OPTIONS, &Default::default(), &Default::default());
    discovery.changed().await;
    discovery.found()
}

#[test]
fn a_file_without_jobs_is_kept_and_shown_without_secrets() {
    let file = "
global: {external_labels: {site: north}}
alerting:
  alert_relabel_configs: [{action: labeldrop, regex: replica}]
  alertmanagers:
  - &first {basic_auth: {username: me, password: hush}, consul_sd_configs: [{token: hush}]}
  - *first
  - static_configs:
    - targets:
      # - alertmanager:9093
";
    let first = ScrapeConfig::read(file, &reading()).unwrap();
    assert!(first.warnings.is_empty());
    let again = ScrapeConfig::read(&first.text(), &reading()).unwrap();
    assert_eq!((again.alerting.sets.len(), &again.alerting), (2, &first.alerting));
    let shown = hide_secrets(&first.text());
    assert!(
        shown.contains("labeldrop") && !format!("{shown}{:?}", first.alerting).contains("hush"),
        "{shown}"
    );
    assert!(
        ScrapeConfig::read(&shown, &reading()).unwrap_err()[0]
            .what
            .contains("only hides a secret")
    );
    for (file, is_kept) in [
        ("global: {external_labels: {a: b}}", true),
        (
            "global: {scrape_interval: 1s}\nalerting: {alertmanagers: []}",
            false,
        ),
    ] {
        assert_eq!(
            ScrapeConfig::read(file, &reading()).unwrap().text().is_empty(),
            !is_kept
        );
    }
}

#[test]
fn what_has_no_effect_is_a_warning_and_the_rest_applies() {
    for (global, entry, words) in [
        ("", "{sigv4: {region: eu-west-1}},", "`sigv4` is not supported"),
        ("", "{sigv4: null},", "`sigv4` is not supported"),
        ("", "{api_version: v1, scheme: https},", "write v2"),
        ("evaluation_interval: 15s", "", "`alerting.evaluation_interval`"),
        ("rule_query_offset: 1m", "", "`alerting.query_offset`"),
    ] {
        let file = format!(
            "global: {{{global}}}\nalerting: {{alertmanagers: [{entry} {{api_version: v2}}]}}\nscrape_configs: [{{job_name: j}}]"
        );
        let config = ScrapeConfig::read(&file, &reading()).unwrap();
        assert!(
            matches!(&config.warnings[..], [only] if only.what.contains(words)),
            "{:?}",
            config.warnings
        );
        let stored = ScrapeConfig::read(&config.text(), &reading()).unwrap();
        assert_eq!((stored.jobs.len(), stored.alerting.sets.len()), (1, 1));
    }
}

#[test]
fn errors_refuse_a_new_file_and_leave_a_stored_one_its_jobs() {
    for (keys, words) in [
        ("api_version: v3", "expected one of v1, v2"),
        ("azure_sd_configs: []", "`azure_sd_configs` is not supported"),
        ("metrics_path: /a", "unknown key `metrics_path`"),
        ("scheme: ftp", "expected one of http, https"),
        ("timeout: soon", "timeout"),
        (
            "static_configs: [{targets: ['http://a.invalid']}]",
            "is no host:port",
        ),
        (
            "alert_relabel_configs: [{action: replace}]",
            "needs a `target_label`",
        ),
        ("bearer_token_file: /elsewhere/token", "scrape.folders"),
        ("file_sd_configs: [{files: [../a.json]}]", "scrape.folders"),
    ] {
        let file = format!(
            "global: {{external_labels: {{a: b}}}}\nalerting: {{alertmanagers: [{{{keys}}}]}}\nscrape_configs: [{{job_name: j}}]"
        );
        let diagnostics = ScrapeConfig::read(&file, &reading()).unwrap_err();
        assert!(
            diagnostics[0].line == 2 && diagnostics[0].what.contains(words),
            "{diagnostics:?}"
        );
        let (stored, of_alerting) = ScrapeConfig::read_stored(&file, &reading()).unwrap();
        assert_eq!(
            (stored.job_names(), of_alerting),
            (vec!["j".to_owned()], diagnostics)
        );
        assert!(stored.alerting.sets.is_empty() && stored.alerting.external_labels.get("a") == Some("b"));
    }
}

#[tokio::test]
async fn urls_follow_from_keys_labels_and_relabelling() {
    let found = found(
        "scheme: https, path_prefix: 'x/..//a b/',
         static_configs: [{targets: [a.invalid, a.invalid, 'b.invalid:1', c.invalid, d.invalid/]}],
         relabel_configs: [{source_labels: [__address__], regex: c.*, action: drop},
         {source_labels: [__address__], regex: b.*, target_label: __alerts_path__, replacement: /own}]",
    )
    .await;
    assert_eq!(
        Vec::from_iter(found.active),
        ["https://a.invalid/a%20b/api/v2/alerts", "https://b.invalid:1/own"]
    );
    assert_eq!(found.dropped, ["https://c.invalid/a%20b/api/v2/alerts"]);
    assert!(
        found.problems[0].contains("is no host:port"),
        "{:?}",
        found.problems
    );
}

#[tokio::test]
async fn a_set_has_a_hundred_alertmanagers_at_most() {
    for (count, problems) in [(100, 0), (101, 1)] {
        let targets: Vec<_> = (0..count).map(|number| format!("a{number}.invalid")).collect();
        let found = found(&format!("static_configs: [{{targets: {targets:?}}}]")).await;
        assert_eq!((found.active.len(), found.problems.len()), (100, problems));
    }
}
