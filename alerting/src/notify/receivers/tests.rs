use crate::notify::{NotifyConfig, Verdict};

const START: i64 = 1_700_000_000_000;

#[test]
fn all_mistakes_of_a_configuration_are_told() {
    let text = "global: {slack_api_url: ftp://x, nonsense: 1}\nroute: {receiver: a, routes: [{receiver: b, \
                match_re: {x: }}]}\nreceivers:\n- name: a\n  slack_configs: [{text: '{{ .x'}]\n  \
                wechat_configs: [{}]\n- name: a\n";
    let mistakes = NotifyConfig::read(text, &[]).unwrap_err();
    let told: Vec<String> = mistakes.iter().map(ToString::to_string).collect();
    let told = told.join("\n");
    for part in [
        "`slack_api_url` takes an address",
        "unknown key `nonsense`",
        "undefined receiver \"b\"",
        "`x` needs a regular expression",
        "unclosed action",
        "missing api_secret, and no wechat_api_secret in `global`",
        "\"a\" is not unique",
    ] {
        assert!(told.contains(part), "{part}\n{told}");
    }
}

#[test]
fn retry_after_is_seconds_or_a_date() {
    let later = || Verdict::Later("busy".into());
    let after = |seconds| Verdict::RetryAfter("busy".into(), std::time::Duration::from_secs(seconds));
    assert_eq!(later().retry_after("7", START), after(7));
    assert_eq!(
        later().retry_after("Tue, 14 Nov 2023 22:14:00 GMT", START),
        after(40)
    );
    for useless in ["", "-1", "NaN", "1e99", "soon", "Tue, 14 Nov 2023 22:00:00 GMT"] {
        assert_eq!(later().retry_after(useless, START), later(), "{useless}");
    }
    assert_eq!(Verdict::Delivered.retry_after("7", START), Verdict::Delivered);
}
