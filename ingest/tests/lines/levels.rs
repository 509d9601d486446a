//! Where `detected_level` comes from.

use super::*;

#[track_caller]
fn expect_levels(texts: &[(&str, &str)]) {
    let level_of = |text: &str| {
        let line = pushed(json!({}), json!(["1", text]));
        find(&line.metadata, "detected_level").unwrap().to_owned()
    };
    let found = texts.iter().map(|(text, level)| (*text, *level, level_of(text)));
    let wrong = Vec::from_iter(found.filter(|(_, level, found)| level != found));
    assert_eq!(wrong, []);
}

#[test]
fn the_first_whole_word_counts() {
    expect_levels(&[
        ("10:00:00,120 ERROR [main] could not load user info", "error"),
        ("10:00:00,121 FATAL out of memory", "fatal"),
        (
            "10:00:00,122 WARN  [pool] connection broken, error = reset",
            "warn",
        ),
        (
            r#"10:00:00 [error] 7#7: open() "/www/phpinfo.php" failed"#,
            "error",
        ),
        (
            "[Tue Mar 05 14:07:09 2024] [core:notice] [pid 1] no error",
            "info",
        ),
        ("[2024-03-05T14:07:09] app.CRITICAL: no info", "critical"),
        ("[2024-03-05 14:07:09,250: WARNING/MainProcess] a", "warn"),
        ("2024-03-05 14:07:09 UTC [12] LOG:  a warning", "info"),
        ("\x1b[31mERRO\x1b[0m[0000] a", "error"),
        ("2024-03-05T14:07:09Z\tdpanic\ta", "critical"),
        ("fail: Shop.Orders[0]", "error"),
        ("2024-03-05T14:07:09+0000 DDEBUG timer", "debug"),
        ("panic: runtime error", "fatal"),
        ("NetworkManager[7]: <warn>  a", "warn"),
        ("INFO setting level=debug", "info"),
        ("12:00:00 [req=7] ERROR set level=debug failed", "error"),
        ("12:00:00 [trace:4bf9] ERROR x", "error"),
        ("An error occurred.", "error"),
        ("[12.5] I/O error, dev sda", "error"),
        (r#"{"log":"14:07:09Z\tWARN\ta"}"#, "warn"),
        (r#"{"log":"\u001b[33mWARN\u001b[0m a"}"#, "warn"),
        ("14:07:09Z#011#033[33mWARN#033[0m a", "warn"),
        ("【WARN】失败", "warn"),
        (&("\x1b[".repeat(100_000) + " WARN"), "warn"),
        ("10:00:00\u{a0}ERROR\u{a0}could not load user info", "error"),
        ("7:M 05 Mar 2024 14:07:09.250 # no memory", "warn"),
        ("7:C 05 Mar 2024 14:07:09.250 * saved without error", "info"),
        ("PANIC! no info", "fatal"),
        ("Backlog level: CRITICAL", "critical"),
        ("Level: ERROR Message: a", "error"),
        ("", "unknown"),
    ]);
}

#[test]
fn a_part_of_a_word_a_name_or_a_path_is_no_level() {
    let texts = [
        "0 errors, and no information",
        "opened error.log and app/debug",
        "the header x-debug-id",
        r#"10.0.0.1 - - "GET /api/info?level=error HTTP/1.1" 200 "https://a/ERROR""#,
        r#"10.0.0.1 - - "TRACE / HTTP/1.1" 405"#,
        "sent an alert with a stack trace: none",
        "done error=nil priority=critical_path",
        r#"{"error":null,"priority":3}"#,
        "éinfo",
        "I am here",
    ];
    expect_levels(&texts.map(|text| (text, "unknown")));
}

#[test]
fn a_shouted_word_or_the_value_of_a_setting_is_no_level() {
    let texts = [
        "DON'T PANIC!",
        "DID IT FAIL?",
        "Log Level: DEBUG",
        "Setting default log level to WARN",
        "logging level set to error",
    ];
    expect_levels(&texts.map(|text| (text, "unknown")));
}

#[test]
fn a_symbol_or_a_number_in_a_header_counts() {
    expect_levels(&[
        ("7:M 05 Mar 14:07:09.250 # no info", "warn"),
        ("<30>1 2024-03-05T14:07:09Z vpn charon - - - System error", "info"),
        ("<3>out of memory", "error"),
        ("<12>an ERROR with code=5", "warn"),
        ("<192>a", "unknown"),
        ("<>a", "unknown"),
        ("Mar  5 14:07:09 fw %ASA-4-106023: Deny tcp, no error", "warn"),
        ("52: %LINK-3-UPDOWN: Interface 1 is down", "error"),
        ("bgp[7]: %ROUTING-BGP-5-ADJCHANGE : error", "info"),
        (r#"level=info msg="forwarded %LINK-3-UPDOWN: a""#, "info"),
        ("INFO parsed %SYS-2-MALLOCFAIL: a", "info"),
        ("GET /a%C3-4-B HTTP/1.1", "unknown"),
    ]);
}

#[test]
fn a_letter_counts_where_loggers_put_it() {
    expect_levels(&[
        ("E0305 14:07:09.250000 1 main.go:1] no info", "error"),
        ("2024-03-05T14:07:09Z W! [agent] a", "warn"),
        ("03-05 14:07:09.250  812  812 D Power: error 0", "debug"),
        (
            "I240305 14:07:09.250000 1 jobs.go:1 ended with error: <nil>",
            "info",
        ),
        ("W: an error was ignored", "warn"),
        ("[    12.500] (II) no error", "info"),
        ("V/Power( 812): a", "trace"),
        ("2024/03/05 14:07:09 web.go:1:f() [E] a", "error"),
        ("[W 2024-03-05 14:07:09 ServerApp] a", "warn"),
    ]);
}

#[test]
fn a_field_in_the_text_comes_before_the_words_of_its_message() {
    expect_levels(&[
        (r#" {"msg":"info", "level" : "WRN"} "#, "warn"),
        (r#"{"lvl":"fatal","Severity":"Critical"}"#, "critical"),
        (r#"{"a":{"level":"trace"},"b":[{"level":"trace"}]}"#, "unknown"),
        (r#"{"level":50,"msg":"no info"}"#, "error"),
        (r#"{"level":400,"level_name":"WARNING"}"#, "warn"),
        (r#"{"level":"notice","msg":"an error"}"#, "info"),
        (r#"{"@t":"2024","@mt":"an error","@l":"Warning"}"#, "warn"),
        (r#"{"@t":"2024","@mt":"an error"}"#, "info"),
        (r#"{"@t":"2024","level":50}"#, "error"),
        (r#"{"msg":"an error","level":"WARN+2"}"#, "warn"),
        (r#"{"msg":"an error","level":"\u001b[32minfo\u001b[39m"}"#, "info"),
        (r#"{"PRIORITY":"3"}"#, "error"),
        (r#"{"level":3,"short_message":"no info"}"#, "error"),
        (r#"{"short_message":"an error","level":6}"#, "info"),
        (r#"{"level":3,"msg":"a"}"#, "unknown"),
        (
            r#"{"message":"error","log":{"origin":{"level":"info"},"level":"warn"}}"#,
            "warn",
        ),
        (
            r#"{"text":"error","record":{"file":{"name":"info"},"level":{"name":"DEBUG"}}}"#,
            "debug",
        ),
        (r#"{"t":{"$date":"2024"},"s":"W","msg":"error"}"#, "warn"),
        (r#"lvl=fatal msg="level=trace \" info" sEverity="dbg""#, "debug"),
        (r#"msg="an ERROR" level=info"#, "info"),
        ("an error before LEVEL=Wrn level=trace", "warn"),
        (r#"lvl=fatal a="open level=trace"#, "fatal"),
    ]);
}

#[test]
fn a_wrapped_line_has_the_level_of_its_own_fields() {
    expect_levels(&[
        (
            r#"{"log":"{\"msg\":\"no user info\",\"level\":\"error\"}\n"}"#,
            "error",
        ),
        (r#"{"log":"{\"level\":50}\n","stream":"stdout"}"#, "error"),
        (r#"{"message":"msg=\"no user info\" level=warn\n"}"#, "warn"),
        (r#"{"_entry":"E0305 14:07:09.25 a=info","pod":"a"}"#, "error"),
        (r#"{"log":"{\"level\":\"error\"}","level":"debug"}"#, "debug"),
        (r#"{"log":"{\"id\":7}","note":"an error"}"#, "error"),
    ]);
}

#[test]
fn labels_come_before_metadata_and_that_before_the_text() {
    for (labels, metadata, level) in [
        (json!({"lvl": "Notice"}), json!({"level": "warn"}), "info"),
        (json!({"level": "audit"}), json!({"level": "warn"}), "audit"),
        (json!({"priority": "critical"}), json!({}), "error"),
        (json!({}), json!({"lvl": "a", "Level": "B"}), "B"),
        (json!({}), json!({"level": "B", "severity_number": "1"}), "trace"),
        (json!({}), json!({"level": ""}), "error"),
        (json!({}), json!({"level": "WARN+2"}), "warn"),
        (json!({}), json!({"level": "40.0"}), "warn"),
        (json!({}), json!({"level": "\x1b[32minfo\x1b[39m"}), "info"),
        (
            json!({}),
            json!({"severity.number": "13", "severity_text": "INFO"}),
            "warn",
        ),
        (json!({}), json!({"severity_number": "24"}), "fatal"),
        (
            json!({}),
            json!({"severity_number": "0", "severity_text": "Debug"}),
            "debug",
        ),
        (
            json!({}),
            json!({"severity_number": "", "detected_level": "a"}),
            "error",
        ),
    ] {
        let line = pushed(labels, json!(["1", "an error", metadata]));
        assert_eq!(find(&line.metadata, "detected_level"), Some(level), "{metadata}");
    }
}
