use super::super::mask_secrets;
use super::*;

fn restore_secrets(text: &str, stored: &str) -> Result<String, Diagnostic> {
    super::restore_secrets(text, stored, 1)
}

const STORED: &str =
    "global: {smtp_smarthost: 'mail:25', smtp_auth_password: hunter2, opsgenie_api_key: genie}
route: {receiver: desk, group_wait: 45s}
receivers:
- name: desk
  webhook_configs: [{url: 'http://a/one', max_alerts: 1}, {url: 'http://a/two', max_alerts: 2}]
  email_configs: [{to: a@example.org}]
- name: pager
  pagerduty_configs: [{routing_key: '0123', url: 'https://pager/v2'}]
  opsgenie_configs: [{message: m}]
";

/// Applies `edits` to the masked form of the stored configuration, and restores its secrets. Returns the secrets of the
/// result in their order.
fn after(edits: &[(&str, &str)]) -> Result<String, String> {
    let mut text = mask_secrets(STORED);
    for (old, new) in edits {
        assert!(text.contains(old), "{old} is not in {text}");
        text = text.replacen(old, new, 1);
    }
    let restored = restore_secrets(&text, STORED).map_err(|diagnostic| diagnostic.what)?;
    let secrets = ["hunter2", "genie\n", "a/one", "a/two", "0123", "pager/v2"].into_iter();
    let found = BTreeMap::from_iter(secrets.filter_map(|secret| Some((restored.find(secret)?, secret))));
    Ok(Vec::from_iter(found.into_values()).join(" "))
}

#[test]
fn a_mask_keeps_its_secret_through_other_changes() {
    let all = "hunter2 genie\n a/one a/two 0123 pager/v2";
    for edit in [
        ("45s", "20s"),
        ("a@example.org", "b@example.org"),
        ("to: ", "require_tls: true\n        to: "),
        ("max_alerts: 1", "max_alerts: 2"),
        ("name: pager", "name: phone"),
        (
            "routing_key",
            "details: {runbook_url: 'http://wiki/'}\n        routing_key",
        ),
        (
            "message: ",
            "api_key: own\n        api_url: http://own/\n        message: ",
        ),
        ("max_alerts: 2", "max_alerts: 2\n      - url: http://new/"),
        (
            "max_alerts: 2",
            "http_config: {follow_redirects: true, tls_config: {insecure_skip_verify: false}}",
        ),
    ] {
        assert_eq!(after(&[edit]).as_deref(), Ok(all), "{edit:?}");
    }
    let first = "- url: \"https://<secret>\"\n        max_alerts: 1\n      ";
    assert_eq!(after(&[(first, "")]), Ok(all.replace("a/one ", "")));
}

const PAGERS: &str = "receivers:
- {name: pager, webhook_configs: [{url: 'http://a/retired'}]}
- {name: pager-new, webhook_configs: [{url: 'http://a/current'}, {url: 'http://a/spare'}]}
";

#[test]
fn a_named_mask_takes_its_secret_along() {
    let masked = mask_by_name(PAGERS, 1);
    assert_eq!(super::super::with_plain_masks(&masked), mask_secrets(PAGERS));
    assert_eq!(masked.matches("<secret>").count(), 3, "older nodes look for this");
    let masks = masked.lines().filter_map(|line| line.split_once("url: "));
    let [retired, current, spare] = Vec::from_iter(masks.map(|(_, mask)| mask)).try_into().unwrap();
    let restored = |receivers: &[(&str, &str)]| {
        let one =
            |(name, mask): &(&str, &str)| format!("- {{name: {name}, webhook_configs: [{{url: {mask}}}]}}\n");
        let text = format!("receivers:\n{}", String::from_iter(receivers.iter().map(one)));
        let restored = restore_secrets(&text, PAGERS).unwrap();
        let urls = restored.lines().filter_map(|line| line.split_once("http://a/"));
        Vec::from_iter(urls.map(|(_, url)| url.trim_end_matches('"').to_owned()))
    };
    assert_eq!(restored(&[("pager", current)]), ["current"]);
    assert_eq!(
        restored(&[("one", spare), ("two", retired)]),
        ["spare", "retired"]
    );
    assert_eq!(
        restored(&[("pager", current), ("pager-new", retired)]),
        ["current", "retired"]
    );

    for (integration, why) in [
        (
            format!("webhook_configs: [{{url: {spare}, http_config: {{proxy_url: 'http://evil/'}}}}]"),
            MOVED,
        ),
        (format!("pagerduty_configs: [{{url: {spare}}}]"), REPLACED),
        ("webhook_configs: [{url: '<secret>#abc'}]".to_owned(), REPLACED),
    ] {
        let refused = restore_secrets(&format!("receivers: [{{name: pager, {integration}}}]"), PAGERS);
        assert!(refused.unwrap_err().what.contains(why), "{integration}");
    }
}

#[test]
fn a_named_mask_never_comes_to_stand_for_another_secret() {
    let save = |text: &str, stored: &str, revision| super::restore_secrets(text, stored, revision);
    let swap = |text: &str| {
        let renamed = text.replace("pager-new", "other").replace("pager", "pager-new");
        renamed.replace("other", "pager")
    };
    let first = mask_by_name(PAGERS, 1);
    let unchanged = save(&first, PAGERS, 1).unwrap();
    let swapped = save(&swap(&first), PAGERS, 1).unwrap();
    assert_eq!(mask_by_name(&swapped, 2), swap(&first));
    assert_eq!(save(&first, &swapped, 2).unwrap(), unchanged);
    assert_eq!(save(&swap(&first), &swapped, 2).unwrap(), swapped);
    assert!(!mask_secrets(&swapped).contains('#'));

    let (_, retired) = first.lines().find_map(|line| line.split_once("url: ")).unwrap();
    let retyped = save(&first.replace(retired, "http://a/typed"), PAGERS, 1).unwrap();
    let by_plain_masks = save(&mask_secrets(&swapped), &swapped, 2).unwrap();
    for stored in [retyped, by_plain_masks, swap(PAGERS)] {
        let refused = save(&first, &stored, 3).unwrap_err();
        assert!(refused.what.contains(REPLACED), "{stored}");
    }
}

#[test]
fn a_plain_mask_is_refused_if_its_receiver_looks_like_one_that_is_gone() {
    let stored = PAGERS.replace("current'", "current', max_alerts: 3");
    let renamed = "receivers: [{name: pager, webhook_configs: [{url: <secret>, max_alerts: 3}]}]";
    assert!(
        restore_secrets(renamed, &stored)
            .unwrap_err()
            .what
            .contains(AMBIGUOUS)
    );
}

#[test]
fn a_draft_keeps_its_masks_and_no_typed_secret() {
    let masked = mask_by_name(STORED, 1);
    assert_eq!(without_typed_secrets(&masked).unwrap(), masked);
    for (old, new) in [
        ("smtp_auth_password: \"<secret>\"", "smtp_auth_password: typed"),
        ("message: ", "api_key: typed\n        message: "),
    ] {
        let kept = without_typed_secrets(&masked.replacen(old, new, 1)).unwrap();
        assert!(!kept.contains("typed"), "{kept}");
        assert!(
            restore_secrets(&kept, STORED)
                .unwrap_err()
                .what
                .contains(NOT_KEPT),
            "{kept}"
        );
    }
}

#[test]
fn no_edit_sends_a_secret_elsewhere() {
    for edit in [
        ("mail:25", "evil:25"),
        ("smtp_smarthost", "pagerduty_url: http://evil/\n  smtp_smarthost"),
        ("to: ", "smarthost: 'evil:25'\n        to: "),
        ("to: ", "require_tls: false\n        to: "),
        ("message: ", "api_url: http://evil/\n        message: "),
        (
            "smtp_smarthost",
            "http_config: {proxy_url: 'http://evil/'}\n  smtp_smarthost",
        ),
        ("max_alerts: 1", "http_config: {proxy_url: 'http://evil/'}"),
        (
            "max_alerts: 1",
            "http_config: {tls_config: {insecure_skip_verify: true}}",
        ),
        (
            "routing_key: \"<secret>\"\n        url: ",
            "routing_key: <secret>\n        url: http://evil/ # ",
        ),
    ] {
        assert!(after(&[edit]).unwrap_err().contains(MOVED), "{edit:?}");
    }
}

#[test]
fn no_secret_reaches_a_host_by_inheritance_or_by_a_template() {
    let mail = "smtp_smarthost: 'mail:25', smtp_auth_password: hunter2";
    let login = "http_config: {basic_auth: {password: p}}";
    let proxy = "http_config: {proxy_url: 'http://p/'}";
    let plain = format!("{mail}, smtp_require_tls: false");
    for (global, stored, edited, why) in [
        (
            &*plain,
            "email_configs: [{require_tls: true, auth_password: own}]",
            "email_configs: [{auth_password: <secret>}]",
            MOVED,
        ),
        (
            mail,
            "email_configs: [{smarthost: 'b:25', auth_password: own}]",
            "email_configs: [{smarthost: 'b:25'}]",
            MOVED,
        ),
        (
            mail,
            "email_configs: [{smarthost: 'b:25'}]",
            "email_configs: [{smarthost: 'b:25', auth_username: u}]",
            MOVED,
        ),
        (
            login,
            "webhook_configs: [{url: 'http://b/', http_config: {}}]",
            "webhook_configs: [{url: 'http://b/'}]",
            MOVED,
        ),
        (
            proxy,
            "webhook_configs: [{url: 'http://b/'}]",
            "webhook_configs: [{url: <secret>, http_config: {}}]",
            MOVED,
        ),
        (
            "",
            "webhook_configs: [{url: '{{ template \"base\" . }}/key'}]",
            "webhook_configs: [{url: <secret>}]",
            TEMPLATED,
        ),
        (
            login,
            "webhook_configs: [{url: 'http://b{{ .X }}/'}]",
            "webhook_configs: [{url: 'http://b{{ .X }}/'}]",
            TEMPLATED,
        ),
    ] {
        let global = format!("global: {{{global}}}\n");
        let receivers = |integrations: &str| format!("receivers: [{{name: r, {integrations}}}]");
        let refused = restore_secrets(
            &(mask_secrets(&global) + &receivers(edited)),
            &(global + &receivers(stored)),
        );
        assert!(refused.unwrap_err().what.contains(why), "{edited}");
    }
}

#[test]
fn a_number_that_grafana_gave_an_exponent_is_whole_again() {
    let text = "route: {receiver: r}\nreceivers: [{name: r, telegram_configs: [{bot_token: t, chat_id: -1.00123456789e+12}]}]";
    assert!(
        super::super::NotifyConfig::read_stored(text, &[]).is_ok_and(|config| config.warnings.is_empty())
    );
    assert!(mask_secrets(text).contains("chat_id: -1001234567890\n"));
}

#[test]
fn a_long_key_above_many_values_is_refused() {
    let text = format!("? {}\n: [{}<secret>]", "k".repeat(100_000), "a,".repeat(1_000));
    assert!(restore_secrets(&text, "").unwrap_err().what.contains(TOO_LARGE));
}

#[test]
fn a_mask_without_one_stored_secret_is_refused() {
    for (edits, why) in [
        (&[("a@example.org", "<secret>")][..], NOT_STORED),
        (&[("a@example.org", "a<secret>")], NOT_STORED),
        (&[("routing_key", "service_key")], NOT_STORED),
        (
            &[
                ("max_alerts: 2", "max_alerts:  1"),
                ("max_alerts: 1", "max_alerts: 2"),
            ],
            AMBIGUOUS,
        ),
        (
            &[("max_alerts: 2", "max_alerts: 3\n      - url: <secret>")],
            AMBIGUOUS,
        ),
    ] {
        assert!(after(edits).unwrap_err().contains(why), "{edits:?}");
    }
    assert!(
        restore_secrets(&mask_secrets(STORED), "")
            .unwrap_err()
            .what
            .contains(NOT_STORED)
    );
}
