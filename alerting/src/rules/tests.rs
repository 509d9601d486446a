use quorate_promql::Features;

use super::*;

const READING: Reading = Reading {
    features: Features::ALL,
    ignores_unknown_keys: false,
    language: None,
};

#[test]
fn all_errors_of_a_file_are_reported_at_once() {
    let text = "groups:\n- name: a\n  rules:\n  - alert: A\n    expr: up ==\n    labels: {x: '{{ $lable }}'}\n  - record: b\n    \
                expr: 1\n    for: 5m\n  intervall: 1m\n- name: a\n";
    let diagnostics = read_rules(text, READING).unwrap_err();
    let messages: Vec<String> = diagnostics.iter().map(ToString::to_string).collect();
    assert_eq!(messages.len(), 5, "{messages:#?}");
    for (messages, part) in messages.iter().zip([
        "undefined variable \"$lable\"",
        "could not parse expression",
        "invalid field 'for' in recording rule",
        "unknown key `intervall`",
        "\"a\" is repeated",
    ]) {
        assert!(messages.contains(part), "{messages}");
    }
}

#[test]
fn groups_are_written_as_they_were_read() {
    let text = "name: \"a: b\"\ninterval: 1m\nquery_offset: 30s\nlimit: 5\nlabels:\n  team: x\nrules:\n  - alert: Up\n    \
                expr: \"up{job=\\\"a\\\"} == 0\"\n    for: 5m\n    keep_firing_for: 1h\n    labels:\n      severity: page\n    \
                annotations:\n      text: \"{{ $value }}\\nline\"\n  - record: \"job:up\"\n    expr: \"1\"\n";
    let group = read_rule_group(text, READING).unwrap();
    let written = write_rule_group(&group, 0);
    assert_eq!(written, text);
    assert_eq!(read_rule_group(&written, READING).unwrap(), group);
}

#[test]
fn an_alert_fires_only_while_it_has_been_active_for_as_long_as_the_rule_asks() {
    let mut alerts = Vec::new();
    let mut state_at = |second: i64, wait: &str| {
        let text = format!("{{name: g, rules: [{{alert: A, expr: up, for: {wait}}}]}}");
        let group = read_rule_group(&text, READING).unwrap();
        let result = quorate_promql::value::Value::Scalar {
            timestamp_ms: 0,
            value: 1.0,
        };
        let time_ms = second * 1_000;
        let context = GroupContext::default();
        let rule = Compiled::new(&group, &group.rules[0]);
        let evaluated = rule.evaluate(time_ms, result, &alerts, &|_| unreachable!(), context);
        alerts = evaluated.unwrap().alerts;
        assert_eq!(alerts[0].active_at_ms, 100_000);
        (alerts[0].state, alerts[0].fired_at_ms / 1_000)
    };
    assert_eq!(state_at(100, "2s"), (AlertState::Pending, 0));
    assert_eq!(state_at(102, "2s"), (AlertState::Firing, 102));
    // The time goes back, as it does if the clock of a new leader is behind. The alert keeps firing.
    assert_eq!(state_at(101, "2s"), (AlertState::Firing, 102));
    assert_eq!(state_at(110, "10s"), (AlertState::Firing, 102));
    assert_eq!(state_at(111, "1m"), (AlertState::Pending, 0));
    assert_eq!(state_at(160, "1m"), (AlertState::Firing, 160));
}

const BOTH: &str = r#"sum(rate({app="shop"}[5m])) > 1"#;
const ONLY_LOGQL: &str = r#"sum(rate({app="shop"} |= "error" [5m])) > 1"#;

/// Returns a rule file with one group for each pair. A pair holds extra keys for the group, and the expression of its
/// only rule.
fn file(groups: &[(&str, &str)]) -> String {
    let group =
        |(at, (keys, expr))| format!("- {{name: g{at}, {keys} rules: [{{alert: A, expr: '{expr}'}}]}}\n");
    format!(
        "groups:\n{}",
        String::from_iter(groups.iter().copied().enumerate().map(group))
    )
}

#[test]
fn a_group_has_the_language_of_its_key_of_its_expressions_or_of_its_file() {
    use Language::{LogQl, PromQl};
    let stated = "language: logql,";
    for (groups, expected, warnings) in [
        (&[("", ONLY_LOGQL), ("", "up == 0")][..], &[LogQl, PromQl][..], 0),
        (&[("", BOTH), ("", ONLY_LOGQL)], &[LogQl, LogQl], 0),
        (&[(stated, BOTH), ("", "vector(1)")], &[LogQl, PromQl], 0),
        (&[("", BOTH)], &[PromQl], 1),
        (&[("", BOTH), (stated, ONLY_LOGQL)], &[PromQl, LogQl], 1),
        (
            &[("", BOTH), ("", ONLY_LOGQL), ("", "up")],
            &[PromQl, LogQl, PromQl],
            1,
        ),
        (
            &[("language: promql,", BOTH), ("", ONLY_LOGQL)],
            &[PromQl, LogQl],
            0,
        ),
    ] {
        let read = read_rule_file(&file(groups), READING).unwrap();
        let groups = &read.documents[0].groups;
        assert_eq!(
            Vec::from_iter(groups.iter().map(|group| group.language)),
            expected
        );
        assert_eq!(read.warnings.len(), warnings, "{groups:?}");
        assert_eq!(&read_rules(&write_rules(groups), READING).unwrap(), groups);
    }
}

#[test]
fn an_expression_in_the_wrong_language_is_refused_with_advice() {
    use Language::{LogQl, PromQl};
    for (language, keys, expr, advice) in [
        (Some(PromQl), "", ONLY_LOGQL, "through /loki/api/v1/rules"),
        (Some(LogQl), "", "up == 0", "through /config/v1/rules"),
        (
            Some(PromQl),
            "language: logql,",
            BOTH,
            "only PromQL is taken here",
        ),
        (Some(LogQl), "", r#"{app="shop"}"#, "count the lines"),
        (None, "", r#"{app="shop"} |= "error""#, "count the lines"),
        (
            None,
            "",
            r#"rate({app="shop"} | jsn [5m])"#,
            "could not parse expression as LogQL",
        ),
        (None, "language: sql,", BOTH, "expected promql or logql"),
    ] {
        let errors = read_rules(&file(&[(keys, expr)]), Reading { language, ..READING }).unwrap_err();
        assert!(errors.len() == 1 && errors[0].what.contains(advice), "{errors:?}");
    }
}

#[test]
fn only_annotations_of_logql_rules_have_lines() {
    let read = |expr: &str, key: &str| {
        let rule = format!("{{alert: A, expr: '{expr}', {key}: {{a: '{{{{ len lines }}}}'}}}}");
        read_rule_group(&format!("{{name: g, rules: [{rule}]}}"), READING)
    };
    assert_eq!(read(BOTH, "annotations").unwrap().language, Language::LogQl);
    for (expr, key) in [(ONLY_LOGQL, "labels"), ("up", "annotations")] {
        assert!(
            read(expr, key).unwrap_err()[0]
                .what
                .contains("only the annotations of a LogQL rule")
        );
    }
}
