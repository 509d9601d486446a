use quorate_series::LabelsBuilder;
use quorate_yaml::{Diagnostics, Fields};

use crate::{Relabelling, parse_series};

/// The test cases. Each has a series, rules, and either the expected result or a part of the expected error.
const CASES: &str = r#"
m{a="x",b="y"} => {source_labels: [a, none, b], target_label: a} => m{a="x;;y",b="y"}
m{a="x"} => {source_labels: [a], target_label: a, replacement: '$1_z'} => m
m{a="x"} => {target_label: a, replacement: ''} => m
m{a="k=v"} => {source_labels: [a], regex: '(?P<n>.)=(.)', target_label: '${n}.z', replacement: $2} => m{a="k=v","k.z"="v"}
m{a="xy"} => {source_labels: [a], regex: x|y, action: keep} => dropped
m{a="x\ny"} => {source_labels: [a], regex: x.y, action: drop} => dropped
m{a="abc"} => {source_labels: [a], target_label: a, action: hashmod, modulus: 256} => m{a="114"}
m{p_a="x"} => {regex: p_(.+), action: labelmap}, {regex: p_.*, action: labeldrop} => m{a="x"}
m{a="x",b="y"} => {regex: [__name__, b], action: labelkeep} => m{b="y"}
m{a="Maß"} => {source_labels: [a], target_label: a, action: uppercase} => m{a="MAß"}
m{a="Äb"} => {source_labels: [a], target_label: a, action: LowerCase} => m{a="äb"}
m{a="İZMİR ΟΔΟΣ"} => {source_labels: [a], target_label: a, action: lowercase} => m{a="izmir οδοσ"}
m{a="x",b="x"} => {source_labels: [a], target_label: b, action: dropequal} => dropped
m{a="x"} => {source_labels: [a], target_label: b, action: keepequal} => dropped
m => {if: m, target_label: a, replacement: x}, {if: k, target_label: b, replacement: x} => m{a="x"}
m => {if: '{a!=""}', action: drop} => m
m => {if: '{a!=""}', action: keep} => dropped
m => {if: [k, m], action: drop} => dropped
m => {if: [k, m], action: keep} => m
m => {regex: [k, m], action: keep_metrics} => m
km => {regex: [k, m], action: keep_metrics} => dropped
m => {regex: m, action: drop_metrics} => dropped
m => {regex: m, if: '{a="x"}', action: drop_metrics} => m
m => {action: drop_metrics} => needs `regex` or `if`
m => {if: 'rate(m[1m])', action: drop} => `if`:
m => {action: graphite} => found "graphite"
"#;

/// `QUORATE_RELABEL_CASES` can name a file with more cases.
#[test]
fn rules_give_what_is_expected() {
    let more = std::env::var_os("QUORATE_RELABEL_CASES").map(|file| std::fs::read_to_string(file).unwrap());
    for case in CASES
        .trim()
        .lines()
        .chain(more.iter().flat_map(|text| text.lines()))
    {
        let [series, rules, expected] = Vec::from_iter(case.split(" => "))[..] else {
            panic!("{case}")
        };
        let rules = Diagnostics::gather(&format!("rules: [{rules}]"), |root, diagnostics| {
            Relabelling::read(&mut Fields::of(root, diagnostics), "rules")
        });
        let mut labels = LabelsBuilder::from(&parse_series(series).unwrap());
        match rules.map(|rules| rules.apply(&mut labels)) {
            Ok(true) => assert_eq!(Ok(labels.build()), parse_series(expected), "{case}"),
            Ok(false) => assert_eq!("dropped", expected, "{case}"),
            Err(diagnostics) => assert!(
                parse_series(expected).is_err() && diagnostics[0].what.contains(expected),
                "{case}: {diagnostics:?}"
            ),
        }
    }
}
