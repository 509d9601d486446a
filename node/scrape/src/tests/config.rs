use super::*;
use crate::hide_secrets;

#[test]
fn mistakes_say_what_is_wrong() {
    for (keys, said) in [
        ("scrape_intervall: 1s", "1:32: unknown key `scrape_intervall`"),
        ("scrape_interval: 15", "not a valid duration"),
        ("scrape_timeout: 2m", "longer than `scrape_interval`"),
        ("}, {job_name: j", "a job named \"j\" already"),
        ("body_size_limit: 10", "a size like 10MB"),
        ("azure_sd_configs: [{}]", "http_sd_configs"),
        ("convert_classic_histograms_to_nhcb: true", "not supported"),
        ("native_histogram_bucket_limit: -1", "a whole number"),
        ("native_histogram_min_bucket_factor: fine", "a number like"),
        ("static_configs: [{targets: ['http://a']}]", "no host:port"),
        (
            "relabel_configs: [{action: keep, regex: '('}]",
            "missing closing )",
        ),
        ("relabel_configs: [{}]", "needs a `target_label`"),
        ("relabel_configs: [{action: hashmod}]", "`modulus`"),
        (
            "relabel_configs: [{action: labeldrop, source_labels: [a]}]",
            "only `regex`",
        ),
        (
            "bearer_token: a, basic_auth: {username: b}",
            "one login is enough",
        ),
        ("bearer_token: <secret>", "write the secret itself"),
        ("static_configs: [null]", "is empty"),
        (
            "metric_name_validation_scheme: legacy, metric_name_escaping_scheme: allow-utf-8",
            "asks for names",
        ),
        (
            "kubernetes_sd_configs: [{role: pod, selectors: [{role: pod, field: 'a!=b,c'}]}]",
            "found \"c\"",
        ),
        ("ec2_sd_configs: [{filters: [{name: a}]}]", "needs `values`"),
        ("ec2_sd_configs: [{port: 65536}]", "a port up to"),
        ("ec2_sd_configs: [{endpoint: 'ftp://a'}]", "expected http://"),
        (
            "ec2_sd_configs: [{access_key: a, secret_key: b, credentials_file: c}]",
            "only one of",
        ),
        ("docker_sd_configs: [{}]", "a `host` with unix://"),
        ("dns_sd_configs: [{names: [a], type: A}]", "`port`"),
        ("kubernetes_sd_configs: [{role: vm}]", "one of node, pod"),
        (
            "kubernetes_sd_configs: [{role: pod, kubeconfig_file: a, bearer_token: b}]",
            "`kubeconfig_file` takes no",
        ),
    ] {
        let error = read(keys).unwrap_err();
        assert!(error.contains(said), "{keys}: {error}");
    }
}

#[test]
fn files_have_to_be_in_the_folders() {
    for keys in [
        "bearer_token_file: FILE",
        "basic_auth: {password_file: FILE}",
        "tls_config: {ca_file: FILE}",
        "http_headers: {a: {files: [FILE]}}",
        "kubernetes_sd_configs: [{role: pod, kubeconfig_file: FILE}]",
        "file_sd_configs: [{files: [FILE]}]",
        "ec2_sd_configs: [{credentials_file: FILE}]",
        "docker_sd_configs: [{host: 'unix://FILE'}]",
        "http_sd_configs: [{url: 'http://t.invalid', authorization: {credentials_file: FILE}}]",
    ] {
        for file in ["a.yml", "/allowed/b/a.yml"] {
            read(&keys.replace("FILE", file)).unwrap();
        }
        for file in ["../a.yml", "/allowed/../a.yml", "/allowed2/a.yml"] {
            let error = read(&keys.replace("FILE", file)).unwrap_err();
            assert!(error.contains("scrape.folders"), "{keys}: {error}");
        }
    }
    assert!(
        read("kubernetes_sd_configs: [{role: pod}]")
            .unwrap_err()
            .contains("serviceaccount")
    );
    // A section by position has no key that ends in _file.
    read("authorization: [Bearer, null, /a]").unwrap_err();
}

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

/// Nodes of two versions have to agree on them.
#[test]
fn slots_stay_where_they_are() {
    let target = target(&read("").unwrap().jobs[0]);
    let slot_ms = target.slot_ms(59_999);
    assert_eq!(slot_ms, 31_430);
    assert_eq!(
        [-1, 0, 59_999].map(|ms| target.slot_ms(slot_ms + ms) - slot_ms),
        [-60_000, 0, 0]
    );
}
