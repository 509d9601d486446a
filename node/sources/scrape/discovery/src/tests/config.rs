use super::*;
use crate::newer_feature;

#[test]
fn errors_say_what_is_wrong() {
    for (keys, said) in [
        ("scrape_intervall: 1s", "1:32: unknown key `scrape_intervall`"),
        ("scrape_interval: 15", "not a valid duration"),
        ("scrape_timeout: 2m", "longer than `scrape_interval`"),
        ("}, {job_name: j", "a job named \"j\" already"),
        ("body_size_limit: 10", "a size like 10MB"),
        ("azure_sd_configs: [{}]", "http_sd_configs"),
        (
            "kubernetes_sd_configs: [{role: service, api_server: a, selectors: [{role: node}]}]",
            "one of these roles: service",
        ),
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
    // A section that is written as a list must be refused. It has no key that ends in `_file`, so the check of paths
    // wouldn't see `/a`.
    read("authorization: [Bearer, null, /a]").unwrap_err();
}

#[test]
fn variables_in_external_labels_are_replaced_once_for_all_nodes() {
    let command = Reading {
        environment: Some(|name| (name == "SITE").then(|| "a$b".to_owned())),
        ..Reading::default()
    };
    let file = |value| format!("global: {{external_labels: {{version: 1.10, site: '{value}'}}}}");
    for (written, meant, warnings) in [
        ("${SITE}", Some("a$b"), 0),
        ("é$SITE-1", Some("éa$b-1"), 0),
        ("$${SITE} $ 5$", Some("${SITE} $ 5$"), 0),
        ("x$1y$UNSET", Some("xy"), 2),
        ("$UNSET", None, 1),
    ] {
        let applied = ScrapeConfig::read(&file(written), &command).unwrap();
        let stored = ScrapeConfig::read(&applied.text(), &Reading::default()).unwrap();
        let labels = &stored.alerting.external_labels;
        assert_eq!(*labels, applied.alerting.external_labels);
        assert_eq!(
            (labels.get("site"), labels.get("version"), applied.warnings.len()),
            (meant, Some("1.10"), warnings)
        );
    }
    ScrapeConfig::read(&file("${SITE"), &command).unwrap_err();
    let refused = ScrapeConfig::read(&file("$SITE"), &Reading::default()).unwrap_err();
    assert!(refused[0].what.contains("nodes replace no variables"));
}

#[test]
fn what_the_last_release_refuses_is_known() {
    let pods = "kubernetes_sd_configs: [{role: pod, api_server: a, selectors: [{role: node}]";
    for (keys, newer, warnings) in [
        ("convert_classic_histograms_to_nhcb: yes", true, 0),
        ("convert_classic_histograms_to_nhcb: false", false, 0),
        ("dns_sd_configs: [{names: [a]}]", false, 0),
        (&format!("{pods}}}]"), true, 1),
        (&format!("{pods}, attach_metadata: {{node: true}}}}]"), false, 0),
    ] {
        let config = read(keys).unwrap();
        let found = (newer_feature(&config.text()).is_some(), config.warnings.len());
        assert_eq!(found, (newer, warnings), "{keys}");
    }
    for text in [
        "global: {convert_classic_histograms_to_nhcb: true}",
        "global: {external_labels: {a: $$}}",
        "scrape_configs: [{docker_sd_configs: []}]",
        "alerting: {alertmanagers: [{ec2_sd_configs: []}]}",
    ] {
        assert!(newer_feature(text).is_some(), "{text}");
    }
}
