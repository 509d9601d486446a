//! The targets that a job's configuration leads to.

use quorate_scrape_discovery::hide_secrets;

use super::*;

#[test]
fn the_stored_text_means_the_same_and_is_shown_without_secrets() {
    let file = r#"
global: {scrape_interval: 5s, sample_limit: 7}
remote_write: [{bearer_token: unneeded}]
scrape_configs:
- &first
  job_name: a
  honor_labels: yes
  params: {v: [1.10, 010, no], token: [hush]}
  basic_auth: {username: 123, password: "hush\n\""}
  http_headers: {X-A: {secrets: [hush]}}
  proxy_url: http://me:hush@t.invalid
  proxy_connect_header: {B: [hush]}
  consul_sd_configs: [{server: "me:hush@t.invalid", token: hush}]
- {<<: *first, job_name: b, scrape_interval: 1m}
"#;
    let first = ScrapeConfig::read(file, &Reading::default()).unwrap();
    assert_eq!(first.warnings.len(), 1);
    let again = ScrapeConfig::read(&first.text(), &Reading::default()).unwrap();
    assert_eq!(first.jobs, again.jobs);
    let job = &again.jobs[1];
    assert_eq!(job.http.config, first.jobs[0].http.config);
    assert_eq!(
        (
            job.honor_labels,
            job.settings.timeout_ms(),
            job.settings.sample_limit
        ),
        (true, 5_000, Some(7))
    );
    assert_eq!(
        target(job).url,
        "http://t.invalid/metrics?token=hush&v=1.10&v=010&v=no"
    );
    let shown = hide_secrets(&first.text()) + &target(job).shown_url;
    assert!(
        !shown.contains("hush") && !first.text().contains("unneeded") && shown.contains("123"),
        "{shown}"
    );
}

/// Nodes of two versions have to agree on the times of cycles.
#[test]
fn cycles_stay_where_they_are() {
    let target = target(&read("").unwrap().jobs[0]);
    let cycle_ms = target.cycle_ms(59_999);
    assert_eq!(cycle_ms, 31_430);
    assert_eq!(
        [-1, 0, 59_999].map(|ms| target.cycle_ms(cycle_ms + ms) - cycle_ms),
        [-60_000, 0, 0]
    );
}
