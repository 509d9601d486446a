//! The limits of templates on steps, bytes and depth.

use quorate_alerting::rules::RuleFunctions;
use quorate_promql::value::VectorSample;
use quorate_series::Labels;

use super::*;

/// Makes `$x` a text of 2^`doublings` bytes.
fn large(doublings: u32) -> String {
    format!(r#"{{{{$x := "a"}}}}{{{{range {doublings}}}}}{{{{$x = print $x $x}}}}{{{{end}}}}"#)
}

/// Runs `work` on a thread whose stack has half of the default size.
fn on_small_stack(work: impl FnOnce() + Send + 'static) {
    let thread = std::thread::Builder::new().stack_size(1 << 20).spawn(work);
    thread.unwrap().join().unwrap();
}

#[test]
fn all_kinds_of_nesting_share_one_depth() {
    on_small_stack(|| {
        let nested =
            |open: &str, inner: &str, close: &str, times| open.repeat(times) + inner + &close.repeat(times);
        let recursive = |body: String| format!(r#"{{{{define "a"}}}}{body}{{{{end}}}}{{{{template "a"}}}}"#);
        let call = r#"{{template "a"}}"#;
        let wrapped =
            |how: &str| format!("{{{{$x := list}}}}{{{{range 24000}}}}{{{{$x = {how}}}}}{{{{end}}}}");
        let parens = |times| format!("{{{{{}}}}}", nested("(print ", "1", ")", times));
        for source in [
            recursive(call.to_owned()),
            recursive(nested("{{if 1}}", call, "{{end}}", 190)),
            recursive(nested("{{range 1}}", call, "{{end}}", 190)),
            recursive(parens(240) + call),
            recursive(format!(
                r#"{{{{match "{}" "a"}}}}{call}"#,
                nested("(", "a", ")*", 45)
            )),
            format!(r#"{{{{match "{}" "a"}}}}"#, nested("(", "a", ")*", 400)),
            nested("{{with 1}}", "", "{{end}}", 251),
            nested(r#"{{block "b" 1}}"#, "", "{{end}}", 251),
            format!("{{{{if 0}}}}{}{{{{end}}}}", "{{else if 0}}".repeat(251)),
            parens(251),
            wrapped("list $x"),
            wrapped(r#"dict "a" $x"#),
            wrapped("append $x $x"),
            wrapped("slice (list 1 $x) 1"),
        ] {
            let error = text(&source, &Value::Nil, Bounds::default()).unwrap_err();
            assert!(
                error.to_string().ends_with("more than 250 deep"),
                "{source:.60}: {error}"
            );
            assert!(!error.is_over_budget());
        }
        // Print a value of the maximum nesting depth from the most deeply nested part of a template.
        let deepest = format!(
            "{{{{$x := 1}}}}{{{{range 248}}}}{{{{$x = list $x}}}}{{{{end}}}}{}",
            nested(
                "{{range 1}}",
                r#"{{$x}}{{toJson $x}}{{printf "%d" $x}}"#,
                "{{end}}",
                249
            )
        );
        let written = text(&deepest, &Value::Nil, Bounds::default());
        assert_eq!(written, Ok(nested("[", "1", "]", 248).repeat(3)));
    });
}

#[test]
fn bytes_end_whatever_makes_them() {
    let bounds = Bounds {
        steps: u32::MAX,
        value_bytes: 100_000,
        ..Bounds::default()
    };
    let twice = "{{$x := 1}}{{range 60}}{{$x = list $x $x}}{{end}}";
    let keep = |what: &str| {
        format!("{{{{$l := list}}}}{{{{range 1000000}}}}{{{{$l = append $l {what}}}}}{{{{end}}}}")
    };
    for source in [
        large(40),
        format!("{twice}{{{{$x}}}}"),
        format!("{twice}{{{{toJson $x}}}}"),
        format!(r#"{twice}{{{{printf "%d" $x}}}}"#),
        format!(r#"{twice}{{{{join "" $x}}}}"#),
        large(10) + r#"{{reReplaceAll "" $x $x}}"#,
        large(10) + &format!(r#"{{{{reReplaceAll ".+" "{}" $x}}}}"#, "$0".repeat(200)),
        large(10) + &format!("{{{{join $x (list {})}}}}", "1 ".repeat(200)),
        large(10) + &keep("(dict $x 1)"),
        large(10) + &keep("(index (list (toUpper $x)) 0)"),
        keep("1"),
        keep("now"),
        keep("$.CommonLabels.SortedPairs"),
        r#"{{printf "%999999d" 1}}"#.to_owned(),
        r#"{{printf "%.*d" 999999 1}}"#.to_owned(),
        r#"{{match "\\pL{1000}" "a"}}"#.to_owned(),
        r#"{{$x := "\\"}}{{range 60}}{{$x = js $x}}{{end}}"#.to_owned(),
        r#"{{$x := "a"}}{{range 99}}{{$x = base64encode $x}}{{end}}"#.to_owned(),
    ] {
        for error in [text, html].map(|run| run(&source, &group(1), bounds).unwrap_err()) {
            assert!(
                error.to_string().ends_with("values take more than 100000 bytes"),
                "{source}: {error}"
            );
            assert!(error.is_over_budget());
        }
    }
    // Only values that are still referenced count against the memory budget.
    let source = large(10) + "{{range 1000}}{{$y := print $x .}}{{end}}done";
    assert_eq!(text(&source, &Value::Nil, bounds).unwrap(), "done");
}

#[test]
fn work_in_functions_counts_as_steps() {
    let often = |what: &str| large(16) + &format!("{{{{range 1000}}}}{{{{$y := {what}}}}}{{{{end}}}}");
    let data = group(10_000);
    for source in [
        "{{range 9223372036854775807}}{{end}}".to_owned(),
        often("eq $x $x"),
        often("toDate $x $x"),
        often("now.Format $x"),
        often("trimSpace $x"),
        often("index $.CommonLabels $x"),
        often(r#"match "b" $x"#),
        often(r#"match (print "a{900}" .) "b""#),
        often("slice $.Alerts 1"),
        often("$.CommonLabels.Remove $.Alerts"),
        large(17) + r#"{{reReplaceAll ".*b|a" "" $x}}"#,
    ] {
        let error = text(&source, &data, Bounds::default()).unwrap_err();
        assert!(
            error.to_string().ends_with("more than 200000 steps"),
            "{source}: {error}"
        );
        assert!(error.is_over_budget());
    }
    let comments = format!("{{{{range 1000}}}}<!--{}-->{{{{end}}}}", "a".repeat(1_000));
    let few_steps = Bounds {
        steps: 5_000,
        ..Bounds::default()
    };
    assert!(html(&comments, &data, few_steps).unwrap_err().is_over_budget());
}

#[test]
fn output_ends_at_its_bound() {
    let bounds = Bounds {
        output_bytes: 4,
        ..Bounds::default()
    };
    assert_eq!(text("ab{{12}}", &Value::Nil, bounds).unwrap(), "ab12");
    assert!(
        text("ab{{123}}", &Value::Nil, bounds)
            .unwrap_err()
            .is_over_budget()
    );
    assert!(
        html(r#"{{"&"}}"#, &Value::Nil, bounds)
            .unwrap_err()
            .is_over_budget()
    );
    assert!(
        !text("{{index 1 2}}", &Value::Nil, bounds)
            .unwrap_err()
            .is_over_budget()
    );
}

#[test]
fn results_of_queries_are_counted() {
    let sample = VectorSample {
        labels: Labels::from_pairs(LABELS).unwrap(),
        timestamp_ms: 0,
        value: 1.0,
        histogram: None,
    };
    let functions = RuleFunctions {
        lines: None,
        query: &|count| Ok(vec![sample.clone(); count.parse().unwrap()]),
        ..RuleFunctions::for_reading()
    };
    let run = |source| {
        let template = Template::parse("t", source, &[], &functions).unwrap();
        template.text(
            &Templates::default(),
            &Value::Nil,
            &[],
            &functions,
            Bounds::default(),
        )
    };
    assert_eq!(
        run(r#"{{query "5000" | sortByLabel "a" | len}}"#).unwrap(),
        "5000"
    );
    assert!(
        run(r#"{{query "50000"}}"#)
            .unwrap_err()
            .to_string()
            .contains("values take more")
    );
    assert!(
        run(r#"{{range 5000}}{{query "0"}}{{end}}"#)
            .unwrap_err()
            .is_over_budget()
    );
}

#[test]
fn an_honest_template_takes_steps_in_proportion_to_its_alerts() {
    const ALERTS: u32 = 100_000;
    let source = r#"{{$all := list}}{{range .Alerts}}{{len $.Alerts.Firing}}{{len $.Alerts.Resolved}}
        {{- range .Labels.SortedPairs}}{{end}}{{match "^f" .Status}}{{$all = append $all .}}{{end}} {{len $all}}"#;
    let bounds = Bounds {
        steps: 40 * ALERTS,
        output_bytes: 2 << 20,
        ..Bounds::default()
    };
    let written = text(source, &group(ALERTS as usize), bounds).unwrap();
    assert!(written.ends_with("5000050000true5000050000false 100000"));
}

#[test]
fn expressions_are_compiled_once_in_a_run() {
    let signs = "_*[]()~>#+-=|{}.!&%".chars();
    let escapes: String = signs
        .map(|sign| format!(" | reReplaceAll `\\{sign}` `\\$0`"))
        .collect();
    let source = format!("{{{{range .Alerts}}}}{{{{.Labels.a{escapes}}}}}{{{{end}}}}");
    let written = text(&source, &group(500), Bounds::default()).unwrap();
    assert_eq!(written, r"salt\&pepper\+1 <b\>".repeat(500));
}

#[test]
fn times_cannot_overflow() {
    const MAX: i64 = i64::MAX;
    let data = Value::structure(&["First", "Last"], [i64::MIN, MAX].map(Value::time_ms));
    let run = |source: &str| text(source, &data, Bounds::default());
    assert_eq!(run("{{.First.Year}} {{.Last.Year}}").unwrap(), "-9999 9999");
    let between = "{{(.First.Sub .Last).Nanoseconds}} {{((.Last.Sub .First).Round 3600e9).Nanoseconds}}";
    assert_eq!(run(between).unwrap(), format!("{} {MAX}", i64::MIN));
    assert_eq!(run("{{(since .First).Nanoseconds}}").unwrap(), MAX.to_string());
    for source in [
        format!("{{{{.Last.Add {MAX}}}}}"),
        format!("{{{{.Last.AddDate {MAX} {MAX} {MAX}}}}}"),
        format!("{{{{.First.AddDate 0 0 {}}}}}", i64::MIN),
        format!("{{{{.First.Truncate {MAX}}}}}"),
    ] {
        assert!(
            run(&source)
                .unwrap_err()
                .to_string()
                .contains("outside of the years"),
            "{source}"
        );
    }
}
