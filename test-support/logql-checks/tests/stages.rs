//! What each stage makes of a line.

use std::sync::Arc;

use quorate_line::{Entry, Label, LineStream, Needs};
use quorate_logql::parse_lines;
use quorate_logql_checks::{batch, entries, labels, line};

fn shown(labels: &[Label]) -> String {
    let pairs: Vec<_> = labels
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    pairs.join(",")
}

/// Runs the stages on a line. The line is passed twice, so that state left behind by the first would show in the
/// second.
fn entry(stages: &str, text: &str) -> Option<Entry> {
    let query = parse_lines(&format!("{{app=`a`}} {stages}"), false).unwrap();
    let line = line("app=a", "pod=p", 1_700_000_000_123, text);
    let mut entries = entries(&query, &[line.clone(), line]);
    assert_eq!(entries.first(), entries.get(1));
    entries.pop()
}

#[test]
fn parsers_make_labels() {
    for (stages, text, parsed) in [
        (
            "| json",
            r#" {"a": 1.0, "b":{"c d":"\u00e9\ud83d\ude00\n","e":{"1":true}},"l":[1],"n":null,"2":""}"#,
            "_2=,a=1.0,b_c_d=é😀\n,b_e_1=true",
        ),
        (
            "| json",
            r#"{"app":"b","pod":"q","a":1,"a":2,"":3}"#,
            "a=2,app_extracted=b",
        ),
        (
            "| json",
            r#"{"a":1,"b":x}"#,
            "__error__=JSONParserErr,__error_details__=Unknown value type,a=1",
        ),
        (
            "| json | drop __error_details__",
            "plain",
            "__error__=JSONParserErr",
        ),
        (
            "| json | line_format `{{.m}}` | json",
            r#"{"a":1,"m":"{\"a\":2,\"b\":3}"}"#,
            r#"a=1,b=3,m={"a":2,"b":3}"#,
        ),
        (
            r#"| json x=`l[1].k`, y=`["a b"]`, o, l, none, app"#,
            r#"{"l":[0, {"k":"v"}],"a b":2,"o":{"p":"\n"},"app":1}"#,
            r#"app_extracted=1,l=[0, {"k":"v"}],none=,o={"p":"\n"},x=v,y=2"#,
        ),
        ("| json a", "plain", "__error__=JSONParserErr"),
        (
            "| logfmt",
            r#"a=1 b.c="x \"y\"" alone empty= =bad c=d=e f=2 g="open"#,
            r#"a=1,b_c=x "y",f=2"#,
        ),
        ("| logfmt --keep-empty", "alone empty= a=1", "a=1,alone=,empty="),
        (
            "| logfmt --strict",
            "a=1 b=c=d e=2",
            "__error__=LogfmtParserErr,__error_details__=logfmt syntax error at pos 8 : unexpected '=',a=1",
        ),
        ("| logfmt x=`a`, b, none", "a=1 b=2 c=3", "b=2,none=,x=1"),
        (
            "| pattern `<m> <_> <<s>> <rest>`",
            "GET /a <200> 1 2",
            "m=GET,rest=1 2,s=200",
        ),
        ("| pattern `<a> - <b>`", "no dash", "a=no dash"),
        ("| pattern `x <a>`", "y x 1", ""),
        (
            r"| regexp `(?P<app>\w+) (\d+)(?P<unit>ms)?`",
            "- get 12",
            "app_extracted=get,unit=",
        ),
        ("| unpack", r#"{"a":"1","n":2,"_entry":"text"}"#, "a=1"),
        ("| unpack", r#"{"a":"1"}"#, ""),
        (
            "| logfmt | label_format c=a, d=`{{.b}}{{.c}}`, e=`{{.d}}`",
            "a=1 b=2",
            "b=2,c=1,d=21,e=",
        ),
        ("| logfmt | drop a, b=`1`, c=~`.+`", "a=1 b=2 c=3", "b=2"),
        (
            "| logfmt | c > 1 | keep a, b=`1`",
            "a=1 b=2 c=x",
            r#"__error__=LabelFilterErr,__error_details__=strconv.ParseFloat: parsing "x": invalid syntax,a=1"#,
        ),
        (
            "| logfmt | a > 1s | drop a",
            "a=5",
            r#"__error__=LabelFilterErr,__error_details__=time: missing unit in duration "5""#,
        ),
        (
            "| line_format `{{ div 1 0 }}` | drop __error_details__",
            "",
            "__error__=TemplateFormatErr",
        ),
    ] {
        assert_eq!(
            shown(&entry(stages, text).unwrap().parsed),
            parsed,
            "{stages} on {text}"
        );
    }
}

#[test]
fn filters_pass_lines() {
    for (stages, passing, failing) in [
        ("|= `a` or `b` != `c` or `d`", "b", "ad"),
        ("|= `a` or ``", "a", "b"),
        ("|~ `^a.b$`", "a b", "a\nb"),
        ("!~ `(?i)ask`", "as", "Aſ\u{212a}"),
        ("|> `<_> b <_>`", "a b c", " b c"),
        ("|> `a <_> c`", "a b c", "a b c d"),
        ("!> `<_>`", "", "a"),
        ("|= ip(`10.0.0.0/30`)", "from 10.0.0.3:80", "10.0.0.4 110.0.0.1"),
        ("|= ip(`fe80::1-fe80::5`)", "[fe80::2]:80", "fe80::6"),
        ("| logfmt | a != ip(`10.0.0.1`)", "a=10.0.0.2", "b=10.0.0.2"),
        ("| logfmt | a =~ `x.*`", "a=xy", "a=yx"),
        ("| logfmt | a = ``", "b=1", "a=1"),
        ("| logfmt | a >= 1e3", "a=1000", "a=999"),
        ("| logfmt | a != 1", "a=2", "b=2"),
        ("| logfmt | a > 1m", "a=1m0.001s", "a=60000ms"),
        ("| logfmt | a == 1.5KiB", "a=\"1,536 b\"", "a=1.5kB"),
        ("| logfmt | a=1 or b=1 and c=1", "a=1", "b=1"),
        ("| json | __error__=``", "{}", "{"),
        ("| logfmt | __error__=`` | a > 1", "a=2", "a=x"),
        (
            "| unpack |= `a`",
            r#"{"_entry":"\u0061"}"#,
            r#"{"a":"","_entry":"b"}"#,
        ),
        ("| decolorize |= `ab`", "a\x1b[1;31mb\x1b[0m", "a[0mb"),
    ] {
        assert!(entry(stages, passing).is_some(), "{stages} on {passing}");
        assert!(entry(stages, failing).is_none(), "{stages} on {failing}");
    }
}

#[test]
fn templates_have_the_functions_of_loki() {
    for (template, text) in [
        ("{{.app}}/{{.pod}}/{{.none}}/{{ __line__ | trunc 3 }}", "a/p//n=1"),
        ("{{ range $k, $v := . }}{{ $k }} {{ end }}", "app j n pod s "),
        (
            "{{ .s | upper }} {{ .s | title }} {{ ToLower `É` }}",
            "AB CD Ab Cd é",
        ),
        (
            "{{ trunc -2 .s }}|{{ substr 1 4 .s }}|{{ alignLeft 6 .s }}|{{ alignRight 2 .s }}|{{ alignRight 3 .n }}",
            "cd|b c|ab cd |cd| 12",
        ),
        (
            "{{ replace ` ` `_` .s }} {{ Replace `aaa` `a` `b` 2 }} {{ repeat 2 .n }}{{ nindent 1 .n }}",
            "ab_cd bba 1212\n 12",
        ),
        (
            "{{ trimAll `ad` .s }}|{{ trimPrefix `ab` .s | trim }}|{{ TrimRight .s `dc` }}",
            "b c|cd|ab ",
        ),
        (
            "{{ if contains `b c` .s }}{{ hasSuffix `a` .s }}{{ end }} {{ default `-` .none }} {{ default `-` .n }}",
            "false - 12",
        ),
        (
            "{{ regexReplaceAll `(a)b` .s `${1}` }} {{ regexReplaceAllLiteral `.b` .s `$1` }} {{ count `[a-c]` .s }}",
            "a cd $1 cd 3",
        ),
        (
            "{{ b64enc .s }} {{ b64dec `w6k=` }} {{ urlencode .s }} {{ urldecode `a%2Fb+c` }}",
            "YWIgY2Q= é ab+cd a/b c",
        ),
        (
            "{{ add .n 1 .s }} {{ sub .n 2 }} {{ mul .n 2 }} {{ div .n 5 }} {{ mod .n 5 }} {{ max .n 3 }}",
            "13 10 24 2 2 12",
        ),
        (
            "{{ addf 0.1 0.2 }} {{ mulf 1.1 3 }} {{ divf 0.3 0.1 }} {{ divf -2 3 }} {{ round 1.255 1 }} {{ ceil 1.2 }}",
            "0.3 3.3 3 -0.6666666666666667 1.3 2",
        ),
        ("{{ min `0x1f` 300 }} {{ int `-010` }}", "31 -8"),
        ("{{ bytes `2 KiB` }} {{ duration `1m30s` }}", "2048 90"),
        ("{{ range (fromJson .j).l }}{{ . }};{{ end }}", "1;x;"),
        (
            "{{ __timestamp__ | date `2006-01-02 15:04` }} {{ __timestamp__ | unixEpochMillis }}",
            "2023-11-14 22:13 1700000000123",
        ),
        (
            "{{ toDateInZone `2006-01-02` `Europe/Berlin` `1970-01-02` | unixEpoch }} {{ (unixToTime `1700000000`).Year }}",
            "82800 2023",
        ),
    ] {
        let stages = format!("| logfmt | line_format {template:?}");
        let entry = entry(&stages, r#"n=12 s="ab cd" j="{\"l\":[1,\"x\"]}""#).unwrap();
        assert_eq!(entry.text, text, "{template}: {}", shown(&entry.parsed));
    }
}

#[test]
fn a_label_is_in_one_category() {
    let mut line = line("", "own=1,both=line,app=x", 1, "");
    line.stream = Arc::new(LineStream::new(
        labels("app=a,env=e,zone=z"),
        labels("both=stream,shared=2"),
    ));
    let query = parse_lines("{app=`a`} | label_format env=`new`, moved=own", false).unwrap();
    let entry = entries(&query, &[line]).remove(0);
    assert_eq!(shown(&entry.labels), "app=a,zone=z");
    assert_eq!(shown(&entry.metadata), "app_extracted=x,both=line,shared=2");
    assert_eq!(shown(&entry.parsed), "env=new,moved=1");
}

#[test]
fn what_a_line_becomes_is_bounded() {
    let nested = |depth| r#"{"a":"#.repeat(depth) + "1" + &"}".repeat(depth);
    assert_eq!(entry("| json", &nested(64)).unwrap().parsed.len(), 1);
    let keys: String = (0..200).map(|key| format!(r#""{key}":1,"#)).collect();
    for (stages, text, part) in [
        ("| json", nested(65), "nest more than 64 deep"),
        (
            "| json",
            format!(r#"{{"{}":{{{keys}}}}}"#, "k".repeat(50_000)),
            "more than 8388608 bytes",
        ),
        (
            "| line_format `{{ repeat 1048577 \"x\" }}`",
            String::new(),
            "writes more than 1048576 bytes",
        ),
        (
            "| line_format `{{ repeat 9999999999999 \"x\" }}`",
            String::new(),
            "values take more than",
        ),
        (
            "| line_format `{{ range 9999999 }}{{ end }}`",
            String::new(),
            "more than 100000 steps",
        ),
    ] {
        let parsed = entry(stages, &text).unwrap().parsed;
        let details = parsed.iter().find(|(name, _)| &**name == "__error_details__");
        assert!(details.unwrap().1.contains(part), "{stages}: {details:?}");
    }
}

#[test]
fn templates_skip_their_lines_once_the_query_has_to_end() {
    let query = parse_lines("{a=`b`} | line_format `x`", false).unwrap();
    let batch = batch(&[line("a=b", "", 1, "text")], &Needs::ALL);
    for has_to_end in [false, true] {
        let mut pipeline = query.pipeline().stopping(Arc::new(move || has_to_end));
        let mut passed = 0;
        pipeline.run(&batch, &mut |_, _| {
            passed += 1;
            true
        });
        assert_eq!(passed, usize::from(!has_to_end));
    }
}
