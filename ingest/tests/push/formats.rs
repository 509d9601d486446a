//! Decodes a body of each format, and tests the format's pitfalls.

use proptest::prelude::*;
use quorate_ingest::push::zabbix::item_id;

use super::*;

const PICKLED: &[&str] = &[
    "größe.€{a=b} 1.5@1700000000000",
    "größe.€{a=b} -1099511627776@300000",
    "c{} -3@7250",
    "e{} 1@99",
    "1 skipped",
];

pub(super) const SAMPLES: &[(Format, &[u8], &[&str])] = &[
    (
        Format::Influx,
        br#"# a comment
cpu,host=a,empty=,=nameless idle=1.5e1,n=-2i,big=18446744073709551615u,on=T,off=false 1700000000123456789
d\,i\ sk,pa\=th=C:\\a\b\ c,q=x=y fr\ ee=1   1700000000
log text="a, \"b\" c=1
fake v=2",quoted="2.5"  

  indented v=3 1700000000000
 alone=4 1700000000000000
broken v=
"#,
        &[
            "cpu_idle{host=a} 15@1700000000123",
            "cpu_n{host=a} -2@1700000000123",
            "cpu_big{host=a} 18446744073709552000@1700000000123",
            "cpu_on{host=a} 1@1700000000123",
            "cpu_off{host=a} 0@1700000000123",
            r"d,i sk_fr ee{pa=th=C:\\a\b c q=x=y} 1@1700000000000",
            "log_quoted{} 2.5@99",
            "indented_v{} 3@1700000000000",
            "alone{} 4@1700000000000",
            r#"1 refused: line 9, "broken v=": a field is no number, boolean or text in quotes"#,
            "1 skipped",
        ],
    ),
    (
        Format::Graphite,
        b"\xef\xbb\xbfa.b 1.5 1700000000\r\n\nc;x=y;empty=;;bare;z=1=2\t-2 \t7.25\nd 3 -1\ne 4\nf nan 1",
        &["a.b{} 1.5@1700000000000", "c{x=y z=1=2} -2@7250", "d{} 3@99", "e{} 4@99", "1 skipped"],
    ),
    (Format::Graphite, b"Local Disk.free;in rack=a b \t5  7", &["Local Disk.free{in rack=a b} 5@7000"]),
    (Format::GraphitePickle, include_bytes!("samples/graphite-0.pickle"), PICKLED),
    (Format::GraphitePickle, include_bytes!("samples/graphite-2.pickle"), PICKLED),
    (Format::GraphitePickle, include_bytes!("samples/graphite-5.pickle"), PICKLED),
    // A pickle in the form that Python 2 and the metrics reporters of Java write.
    (Format::GraphitePickle, b"(l(S'\\xc3\\xa4.b'\n(L5L\nS'1.50'\ntta.", &["ä.b{} 1.5@5000"]),
    (
        Format::OpenTsdb,
        b"put a.b 4294967295 1.5 host=x  cpu=0 \r\nversion\nput c 4294967296 2\nput d 1.5 3 e=",
        &["a.b{cpu=0 host=x} 1.5@4294967295000", "c{} 2@4294967296", "d{} 3@1500"],
    ),
    (
        Format::OpenTsdbJson,
        br#"[{"metric":"a","timestamp":"1700000000123","value":"1.5","tags":{"b":"\u00e4","c":1}},{"metric":"b"},{"metric":"c","value":0.1}]"#,
        &["a{b=ä c=1} 1.5@1700000000123", "c{} 0.1@99", r#"1 refused: item 2, "{\"metric\":\"b\"}": the value is not a number"#],
    ),
    (
        Format::JsonLines,
        br#"{"metric":{"b":"c","__name__":"a"},"values":[1,null,"Infinity"],"timestamps":[1,2,3e0]}
{"timestamps":[4],"values":[0.30000000000000004],"metric":{"__name__":"d"}}"#,
        &["a{b=c} 1@1 inf@3", "d{} 0.30000000000000004@4", "1 skipped"],
    ),
    (Format::Text, b"# HELP a Some.\n# TYPE a counter\na{b=\"c\"} 1 5\n{\"d.e\"} 2\n", &["a{b=c} 1@5", "d.e{} 2@99"]),
    (Format::Text, b"a{b=\"c\" d=\"e\"f=\"g\"} 1", &["a{b=c d=e f=g} 1@99"]),
    (
        Format::Events,
        br#"[{"@timestamp":"1970-01-01T01:00:01.5+01:00","@version":"1","http":{"bytes":5,"ok":true},"tags":[1]},
{"time":2.25,"a":1},{"date":1700000000123,"a":2},{"time":"1970-01-01 00:00:03 +0000","a":3},{"a":4}]"#,
        &["http_bytes{} 5@1500", "http_ok{} 1@1500", "a{} 1@2250", "a{} 2@1700000000123", "a{} 3@3000", "a{} 4@99", "2 skipped"],
    ),
    (
        Format::Xml,
        br#"<?xml version="1.0"?><!DOCTYPE metrics [<!ENTITY own "x">]><metrics xmlns="urn:any"> <!-- c -->
<series name="a"><sample value="1" timestamp="5"/><label name='b' value="&lt;&#xe4;"/><sample value="2"></sample></series>
<series name="c"><label name="d" value="&own;"/><sample value="1"/></series>
<series name="e"><sample value="1" time="5"/></series></metrics>"#,
        &["a{b=<ä} 1@5 2@99", r#"2 refused: series 2, "c": an attribute has an unknown entity"#],
    ),
    (
        Format::Collectd,
        br#"[{"values":[5],"dstypes":["derive"],"dsnames":["value"],"time":1.251,"host":"h","plugin":"cpu","plugin_instance":"0","type":"cpu","type_instance":"idle"},
{"values":[1,null],"dstypes":["gauge","gauge"],"dsnames":["rx","tx"],"time":2,"host":"h","plugin":"net","plugin_instance":"","type":"octets","type_instance":"x"}]"#,
        &["collectd_cpu_total{cpu=0 instance=h type=idle} 5@1251", "collectd_net_octets_rx{instance=h net=x} 1@2000", "1 skipped"],
    ),
    (
        Format::DatadogJson,
        br#"{"series":[{"metric":"a.b","points":[[1,2],[2,null]],"host":"h","device":"d","tags":["host:x","flag","r:b","r:a:1","r:b"]},
{"metric":"c","type":1.0,"points":[{"timestamp":3,"value":4}],"resources":[{"type":"host","name":"h"}],"tags":null}]}"#,
        &["a.b{device=d exported_host=x flag=no_label_value host=h r=a:1,b} 2@1000", "c_total{host=h} += 4@3000", "1 skipped"],
    ),
    (
        Format::Datadog,
        b"\x0a\x22\x0a\x09\x0a\x04host\x12\x01h\x12\x01c\x1a\x03a:b\x22\x0b\x09\0\0\0\0\0\0\x10\x40\x10\x03\x28\x01",
        &["c_total{a=b host=h} += 4@3000"],
    ),
    (
        Format::Zabbix,
        br#"{"request":"agent data","data":[{"host":"h","key":"vfs.fs.size[/,free]","value":"5","clock":1,"ns":2999999},
{"host":"h","key":"a","value":6},{"host":"h","key":"b","value":"text"},{"host":"h","key":"c","value":"1","state":1}]}"#,
        &["vfs.fs.size{host=h params=/,free} 5@1002", "a{host=h} 6@99", "2 skipped"],
    ),
];

#[test]
fn each_format_gives_its_series() {
    for (format, body, expected) in SAMPLES {
        assert_eq!(read(*format, body), *expected, "{format:?}");
    }
}

#[test]
fn putval_gives_the_names_that_json_gives() {
    let body = r#"PUTVAL h/cpu-0/cpu-idle interval=10.000 1.251:5
putval "h/interface-a \"b\"-c/if_octets" note="d e" 2:1:U N:nan:4
PUTVAL h/exec/own-a/b 3:-1.5"#;
    assert_eq!(
        read(Format::Collectd, body),
        [
            "collectd_cpu_total{cpu=0 instance=h type=idle} 5@1251",
            r#"collectd_interface_if_octets_rx_total{instance=h interface=a "b"-c} 1@2000"#,
            r#"collectd_interface_if_octets_tx_total{instance=h interface=a "b"-c} 4@99"#,
            "collectd_exec_own{exec=a/b instance=h} -1.5@3000",
            "2 skipped",
        ]
    );
}

#[test]
fn a_wrong_line_costs_only_itself() {
    let cases: [(Format, &str, &[&str]); 8] = [
        (
            Format::Collectd,
            "PUTVAL h/a/b 1:2",
            &[
                "PUTVAL h/a 1:2",
                "PUTVAL h/a/b",
                "PUTVAL \"h/a/b 1:2",
                "PUTVAL h/a/load 1:2",
                "PUTVAL h/a/df 1:2:x",
                "PUTVAL h/a/b x:2",
                "GETVAL h/a/b 1:2",
            ],
        ),
        (
            Format::ZabbixConnector,
            r#"{"host":{"host":"h","name":"H"},"name":"a","clock":1,"value":1,"type":3}"#,
            &[
                r#"{"eventid":1,"name":"a","clock":1,"value":1}"#,
                r#"{"name":"a","clock":1,"value":1,"type":3}"#,
                r#"{"host":{"host":"h","name":"H"},"name":"a","clock":1,"ns":"x","value":1,"type":3}"#,
            ],
        ),
        (
            Format::Influx,
            "a b=\"1\"",
            &[
                "a",
                "a,b=c 1",
                "a,b c=1",
                "a b=1, 2",
                "a =1",
                "a b=1.5i",
                "a b=-1u",
                "a b=1 x",
                "a b=\"1",
                "a b=\"1\"2",
                "a b=1,5",
                "a\\",
                "GET /a?b=c HTTP/1.1",
            ],
        ),
        (
            Format::Graphite,
            "a 1",
            &[
                "a",
                "a b",
                "a 1 b",
                "a b 1",
                "a 1 000 2",
                "a 1 2b 3 4",
                "a 1,5",
                "a 1 inf",
            ],
        ),
        (
            Format::OpenTsdb,
            "put a 1 2",
            &["a 1 2 b=c", "put a 1", "put a b 1", "put a 1 b", "put a 1 2 b"],
        ),
        (Format::Text, "a 1", &["a", "a{b 1", "a 1 2.5"]),
        (
            Format::Events,
            r#"{"a":1}"#,
            &["{", "1", r#"{"a":"1"}"#, r#"{"a":1,"time":"2024-05-01 12:00"}"#],
        ),
        (
            Format::JsonLines,
            r#"{"metric":{"__name__":"a"},"values":[1],"timestamps":[1]}"#,
            &[
                "{}",
                r#"{"metric":{"__name__":"a"},"values":[1,2],"timestamps":[1]}"#,
                r#"{"metric":{"__name__":"a"},"values":[1,2],"timestamps":[1,2.5]}"#,
            ],
        ),
    ];
    for (format, good, wrong) in cases {
        for wrong in wrong {
            let mut found = read(format, format!("{good}\n{wrong}\n{good}"));
            assert!(found.pop().unwrap().starts_with("1 refused: line 2, "), "{wrong}");
            assert_eq!(
                found,
                [read(format, good), read(format, good)].concat(),
                "{wrong}"
            );
        }
    }
}

#[test]
fn a_body_that_is_wrong_as_a_whole_says_why() {
    for (format, body, why) in [
        (Format::Graphite, &b"\xff\xfea\0"[..], "UTF-16"),
        (Format::Text, b"# a\rb 1\r", "CR alone"),
        (Format::Influx, b"# a\rb c=1\r", "CR alone"),
        (
            Format::GraphitePickle,
            b"cbuiltins\nlist\n)R.",
            "only texts, numbers",
        ),
        (Format::Events, b"[{\"a\":1},", "not JSON"),
        (Format::DatadogJson, b"{}", "`series`"),
        (
            Format::Xml,
            b"<metrics><series name='a'><sample value='1'/></series>",
            "cut short",
        ),
        (
            Format::Xml,
            b"<metrics>\n<series name='a'><sample>1</sample></series></metrics>",
            "line 2: expected",
        ),
        (Format::OtlpJson, br#"{"resourceSpans":[]}"#, "only metrics"),
        (
            Format::OtlpJson,
            br#"{"resourceMetrics":[{"scopeMetrics":1}]}"#,
            "scopeMetrics",
        ),
    ] {
        let found = read(format, body).concat();
        assert!(found.starts_with("error: ") && found.contains(why), "{found}");
    }
}

#[test]
fn parameters_and_settings_change_the_series() {
    let naming = Naming {
        escape_names: true,
        zabbix_items: vec!["a.b[c]".into()],
        ..Naming::default()
    };
    let read = |format, body: &str, query| read_with(format, body, query, &naming);
    assert_eq!(
        read(Format::Influx, "a b=1 2\na,db=own b=1 3", "db=d&precision=h"),
        ["a_b{db=d} 1@7200000", "a_b{db=own} 1@10800000"]
    );
    assert_eq!(
        read(Format::Influx, "a b=1 2", "precision=second"),
        ["a_b{} 1@2000"]
    );
    assert_eq!(
        read(Format::Text, "a 1\nb 2 3", "timestamp=5"),
        ["a{} 1@5", "b{} 2@3"]
    );
    assert!(read(Format::Text, "a 1", "timestamp=noon")[0].contains("expected timestamp in milliseconds"));
    assert!(read(Format::Influx, "", "precision=x")[0].contains("expected the precision"));
    assert_eq!(
        read(Format::Graphite, "1.ä:b;c.d=e.f;g=h 1", "extra_label=g=i"),
        ["_1__:b{c_d=e.f g=i} 1@99"]
    );
    let event = r#"{"at":5,"time":1,"size":"7","host":{"name":"h"},"code":200,"port":80}"#;
    let found = read(
        Format::Events,
        event,
        "name=web&time=at&labels=host.name,code&values=size",
    );
    assert_eq!(found, ["web_size{code=200 host_name=h} 7@5000", "2 skipped"]);
    let item = r#"{"host":{"host":"h","name":"H"},"name":"Free memory","groups":["web"],"clock":1,"ns":2000000,"value":5,"type":0,
        "item_tags":[{"tag":"a","value":"y"},{"tag":"a","value":"x"},{"tag":"b","value":""}]}"#;
    for (body, query, expected) in [
        (item, "", "Free_memory{host=h hostname=H tag_a=x,y} 5@1002"),
        (
            item,
            "groups=1&empty_tags=yes",
            "Free_memory{group_web=1 host=h hostname=H tag_a=x,y tag_b=yes} 5@1002",
        ),
        (r#"{"type":4,"value":"5"}"#, "", "1 skipped"),
    ] {
        assert_eq!(read(Format::ZabbixConnector, body, query), [expected]);
    }
    let by_id = format!(
        r#"{{"host":"h","data":[{{"itemid":{},"value":"1"}}]}}"#,
        item_id("a.b[c]")
    );
    assert_eq!(read(Format::Zabbix, &by_id, ""), ["a_b{host=h params=c} 1@99"]);
}

#[test]
fn backslashes_are_read_as_influxdb_1_reads_them() {
    for (line, series) in [
        // InfluxDB 1.6 stores these lines this way.
        (r"m,t=D:\\ free v=1", r"m_v{t=D:\ free}"),
        (r"m,t=a\\,b v=1", r"m_v{t=a\,b}"),
        (r"m,t=\\srv\share v=1", r"m_v{t=\\srv\share}"),
        (r"m,t=a\\\ b,u=a\\=b v=1", r"m_v{t=a\\ b u=a\=b}"),
        (r#"m\"x,t\\ x=a\"b v\\x=1"#, r#"m"x_v\\x{t\ x=a\"b}"#),
        // InfluxDB 1.6 refuses these lines, whose senders double each backslash.
        (r"m,t=C:\\ v=1", r"m_v{t=C:\}"),
        (r"m,t=C:\\a\\,u=x v=1", r"m_v{t=C:\a\ u=x}"),
        (r"m v\\=1", r"m_v\{}"),
    ] {
        assert_eq!(read(Format::Influx, line), [format!("{series} 1@99")], "{line}");
    }
}

#[test]
fn for_influxdb_3_two_backslashes_are_one() {
    assert_eq!(
        read(Format::Influx3, r"m,t=\\\\srv\share,u=C:\\ v\\x=1"),
        [r"m_v\x{t=\\srv\share u=C:\} 1@99"]
    );
}

#[test]
fn a_negative_count_is_refused_and_costs_no_other_point() {
    let body = r#"{"series":[{"metric":"a","type":"count","points":[[1,5],[2,-2],[3,1]]},
        {"metric":"b","type":"count","points":[[1,-1]]},{"metric":"c","points":[[1,-1]]}]}"#;
    let refused = r#"2 refused: point 2, "a": a count is negative; send what can fall as a gauge"#;
    assert_eq!(
        read(Format::DatadogJson, body),
        ["a_total{} += 5@1000 1@3000", "c{} -1@1000", refused]
    );
    let of_otlp = |is_monotonic| {
        let sum = serde_json::json!({"aggregationTemporality": 1, "isMonotonic": is_monotonic, "dataPoints": [{"timeUnixNano": 1, "asInt": -1}]});
        let request = serde_json::json!({"resourceMetrics": [{"scopeMetrics": [{"metrics": [{"name": "a", "sum": sum}]}]}]});
        read(Format::OtlpJson, request.to_string()).concat()
    };
    assert!(of_otlp(true).starts_with("1 refused") && of_otlp(true).contains("negative"));
    assert_eq!(of_otlp(false), "a{} += -1@0");
}

#[test]
fn a_bare_word_for_a_number_is_named() {
    for (word, named) in [
        ("NaN", "NaN"),
        ("nan", "NaN"),
        ("Infinity", "Infinity"),
        ("-Infinity", "Infinity"),
    ] {
        for (format, body) in [
            (Format::Events, format!("{{\"a\":1}}\n{{\"a\": {word}}}")),
            (Format::Events, format!("{{\n \"a\": {word}\n}}")),
            (Format::JsonLines, format!("[{{\"values\":[1,{word}]}}]")),
            (Format::DatadogJson, format!("{{\"series\":{word}}}")),
            (Format::OtlpJson, format!("{{\"resourceMetrics\":{word}}}")),
        ] {
            let found = read(format, &body).concat();
            assert!(
                found.contains(&format!("a bare {named} is not JSON")),
                "{body}: {found}"
            );
        }
    }
    assert!(read(Format::Events, r#"{"a":"NaN" 1}"#)[0].ends_with("it is not JSON"));
}

proptest! {
    #[test]
    fn what_is_written_is_read(name in r"[a-z][ -\[\]-~ä€]{0,150}", tag in r"[ -~ä€]{0,150}[ -\[\]-~ä€]", value: f64, time in 0..i64::MAX) {
        let by_backslash = |text: &str| [",", " ", "="].iter().fold(text.to_owned(), |text, sign| text.replace(sign, &format!("\\{sign}")));
        let by_entity = |text: &str| text.replace('&', "&amp;").replace('<', "&lt;").replace('\'', "&apos;");
        let json = serde_json::json!({"metric": {"__name__": format!("{name}_v"), "t": tag}, "values": [value], "timestamps": [time]});
        let sample = format!("<label name='t' value='{}'/><sample value='{value:e}' timestamp='{time}'/>", by_entity(&tag));
        for (format, body) in [
            (Format::Influx, format!("{},t={} v={value} {time}", by_backslash(&name), by_backslash(&tag))),
            (Format::JsonLines, json.to_string()),
            (Format::Xml, format!("<metrics><series name='{}_v'>{sample}</series></metrics>", by_entity(&name))),
        ] {
            let found = read_with(format, body, "precision=ms", &Naming::default());
            prop_assert_eq!(found, [format!("{name}_v{{t={tag}}} {value}@{time}")]);
        }
    }
}
