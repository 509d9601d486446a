//! The syntax and the built-in functions of templates.

use quorate_alerting::rules::RuleFunctions;
use quorate_go_template::{Bounds, ListKind, MapKind, Template, Templates, Value};

fn run(text: &str) -> Result<String, String> {
    let functions = RuleFunctions::for_reading();
    let template = Template::parse("t", text, &[], &functions).map_err(|error| error.to_string())?;
    let labels = Value::texts(MapKind::Labels, [("alertname", "Up"), ("b", "2"), ("a", "1")]);
    let alert = |status: &str| Value::structure(&["Status", "Labels"], [Value::from(status), labels.clone()]);
    let alerts = Value::list(
        ListKind::Alerts,
        vec![alert("firing"), alert("resolved"), alert("firing")],
    );
    let data = Value::structure(
        &["Alerts", "CommonLabels", "Number", "When"],
        [
            alerts,
            labels.clone(),
            Value::Float(2.5),
            Value::time_ms(86_400_000),
        ],
    );
    let bounds = Bounds {
        steps: 1_000,
        output_bytes: 10_000,
        ..Bounds::default()
    };
    let written = template.text(&Templates::default(), &data, &[], &functions, bounds);
    written.map_err(|error| error.to_string())
}

#[test]
fn templates_write_what_go_writes() {
    for (text, expected) in [
        ("a {{- /* gone */ -}} b", "ab"),
        ("x {{- 1 -}} y {{ 2.0 }} {{ 'a' }} {{ `r\"` }}", "x1y 2 97 r\""),
        ("{{ .CommonLabels.alertname }} {{ .CommonLabels.none }}|", "Up |"),
        ("{{ len .Alerts.Firing }}/{{ .Alerts | len }}", "2/3"),
        (
            "{{ range $i, $a := .Alerts }}{{ if $i }},{{ end }}{{ $i }}{{ $a.Status }}{{ end }}",
            "0firing,1resolved,2firing",
        ),
        (
            "{{ range .CommonLabels.SortedPairs }}{{ .Name }}={{ .Value }};{{ end }}",
            "alertname=Up;a=1;b=2;",
        ),
        (
            "{{ (.CommonLabels.Remove .CommonLabels.Names) }}{{ with .CommonLabels.none }}x{{ else }}y{{ end }}",
            "y",
        ),
        ("{{ range .CommonLabels.none }}{{ else }}none{{ end }}", "ERROR"),
        (
            "{{ $x := 1 }}{{ if true }}{{ $x = 2 }}{{ $y := 3 }}{{ end }}{{ $x }}",
            "2",
        ),
        (
            "{{ if eq .Number 2.5 }}e{{ end }}{{ if and (gt .Number 1.0) (lt .Number 3.0) }}b{{ end }}",
            "eb",
        ),
        ("{{ if eq 1 2 3 1 }}any{{ else if true }}no{{ end }}", "any"),
        (
            "{{ .When.Format \"2006-01-02 15:04\" }} {{ .When }}",
            "1970-01-02 00:00 1970-01-02 00:00:00 +0000 UTC",
        ),
        (
            "{{ define \"t1\" }}<{{ . }}>{{ end }}{{ template \"t1\" .Number }}{{ block \"t2\" 1 }}[{{ . }}]{{ end }}",
            "<2.5>[1]",
        ),
        (
            "{{ printf \"%.1f%%\" .Number | toUpper | printf \"%s!\" }}",
            "2.5%!",
        ),
        (
            "{{ range 5 }}{{ if eq . 1 }}{{ continue }}{{ end }}{{ if eq . 3 }}{{ break }}{{ end }}{{ . }}{{ end }}",
            "02",
        ),
        (
            "{{ index .CommonLabels \"a\" }}{{ slice \"abcdef\" 1 3 }}{{ print 1 2 \"x\" 3 }}",
            "1bc1 2x3",
        ),
        (
            "{{ or \"\" .CommonLabels.a }} {{ and 1 0 }} {{ not 0 }}",
            "1 0 true",
        ),
        (
            "{{ \"a&b c\" | urlquery }} {{ html \"<a>\" }} {{ .CommonLabels }}",
            "a%26b+c &lt;a&gt; alertname=Up, a=1, b=2",
        ),
        (
            "{{ humanize 1234567.0 }} {{ humanize1024 2048.0 }} {{ humanizeDuration 3661.0 }} {{ humanizePercentage 0.1234 }}",
            "1.235M 2ki 1h 1m 1s 12.34%",
        ),
        (
            "{{ title \"PROD db.example o'neil\" }} {{ parseDuration \"-1m\" }} {{ (toTime 1.5).UnixMilli }}",
            "PROD Db.example O'neil -60 1500",
        ),
        ("{{ toTime 1e10 }}", "ERROR"),
        ("{{ humanizeTimestamp -1e300 }}", "ERROR"),
        (
            "{{ reReplaceAll \"(.*):\\\\d+\" \"$1\" \"h:90\" }} {{ title \"ab c-d\" }} {{ stripDomain \"a.b.c:9\" }}",
            "h Ab C-D a:9",
        ),
    ] {
        match expected {
            "ERROR" => assert!(run(text).is_err(), "{text}"),
            _ => assert_eq!(run(text).as_deref(), Ok(expected), "{text}"),
        }
    }
}

#[test]
fn errors_are_found_before_anything_runs() {
    for (text, error) in [
        (
            "a\n{{ $label.x }}",
            "template: t:2: undefined variable \"$label\"",
        ),
        ("{{ nofunc 1 }}", "template: t:1: function \"nofunc\" not defined"),
        ("{{ if true }}a", "template: t:1: unexpected EOF"),
        ("{{ end }}", "template: t:1: unexpected {{end}}"),
        ("{{ .a ", "template: t:1: unclosed action"),
        ("{{ }}", "template: t:1: missing value for command"),
        (
            "{{ \"a\" | 1 }}",
            "template: t:1: non executable command in pipeline stage 2",
        ),
        ("{{ (.a }}", "template: t:1: unclosed left paren"),
        ("{{ break }}", "template: t:1: {{break}} outside {{range}}"),
        (
            "{{ if true }}{{ $x := 1 }}{{ end }}{{ $x }}",
            "template: t:1: undefined variable \"$x\"",
        ),
        ("{{/* a", "template: t:1: unclosed comment"),
    ] {
        assert_eq!(run(text), Err(error.to_owned()), "{text}");
    }
}
