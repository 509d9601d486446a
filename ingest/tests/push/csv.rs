//! Tables as programs and spreadsheets write them.

use proptest::prelude::*;

use super::*;

pub(super) const SAMPLE: &[u8] = b"city,celsius,time\r\n\"a, \"\"b\"\"\nc\",1.5,7\r\nd,,8\ne,-2,9.25";

pub(super) fn table(body: impl AsRef<[u8]>, more: &str) -> Vec<String> {
    with(
        body,
        &format!("1:label:city,2:metric:celsius,3:time:unix_s&{more}"),
    )
}

fn with(body: impl AsRef<[u8]>, format: &str) -> Vec<String> {
    read_with(Format::Csv, body, &format!("format={format}"), &Naming::default())
}

#[test]
fn each_cell_with_a_value_is_a_sample() {
    assert_eq!(
        table(SAMPLE, ""),
        [
            "celsius{city=a, \"b\"\nc} 1.5@7000",
            "celsius{city=e} -2@9250",
            "2 skipped"
        ]
    );
    assert_eq!(
        with(
            "GOOG,1.23,4.56,NYSE,more",
            "2:metric:ask,3:metric:bid,1:label:ticker&timestamp=5"
        ),
        ["ask{ticker=GOOG} 1.23@5", "bid{ticker=GOOG} 4.56@5"]
    );
}

#[test]
fn all_ways_to_save_a_table_give_the_same() {
    for (body, more) in [
        ("\u{feff}a,1.5,7\r\n\r\n,,\r\nb,2,8\r\n", ""),
        ("a,1.5,7\rb,2,8\r", ""),
        (" \"a\" , \"1.5\" ,7 \nb , 2,8,,", ""),
        ("a;1.5;7\nb;2;8", ""),
        ("a\t1.5\t7\nb\t2\t8", ""),
        ("a;1,5;7\nb;2;8", "decimal=comma"),
        ("a,\"1,5\",7\nb,2,8", "decimal=comma"),
        ("sep=|\na|1.5|7\nb|2|8", ""),
    ] {
        assert_eq!(
            table(body, more),
            ["celsius{city=a} 1.5@7000", "celsius{city=b} 2@8000"],
            "{body}"
        );
    }
}

#[test]
fn a_wrong_row_costs_only_itself() {
    for (row, why) in [
        ("b,1,5,7", "more columns"),
        ("b,1", "fewer columns"),
        ("b,\"1,234\",7", "decimal=comma"),
        ("b,N/A,7", "not a number"),
        ("b,1,", "its time"),
        ("b,1,1.7E+09", "its time"),
        ("\"b,1,7", "closing quote"),
        ("\"b\"c,1,7", "closing quote"),
    ] {
        let found = table(format!("a,1,7\r\n{row}\r\n\"c\",2,8"), "");
        assert_eq!(
            found[..2],
            ["celsius{city=a} 1@7000", "celsius{city=c} 2@8000"],
            "{row}"
        );
        assert!(
            found[2].starts_with("1 refused: line 2, ") && found[2].contains(why),
            "{found:?}"
        );
    }
}

#[test]
fn what_can_be_read_in_two_ways_is_refused() {
    for (body, format, why) in [
        ("a;1,5", "1:label:l,2:metric:m", "decimal commas"),
        ("1,5\ta", "2:label:l,1:metric:m", "decimal commas"),
        ("a;1.234", "1:label:l,2:metric:m", "decimal=point"),
        ("a;1.234,5", "2:metric:m&delimiter=;&decimal=comma", "thousands"),
        ("a,oops", "1:label:l,2:metric:m", "no row with values"),
        ("oops,7\n", "1:metric:m,2:time:unix_s", "not a number"),
        (
            "Low,High\n1,2",
            "1:metric:high,2:metric:low",
            "header has it in column 2",
        ),
        ("#a,oops", "1:label:l,2:metric:m", "no row with values"),
        (
            "#Low,High\n1,2",
            "1:metric:high,2:metric:low",
            "header has it in column 2",
        ),
        (
            "2024 1 1 CST,1",
            "1:time:custom:2006 1 2 MST,2:metric:m",
            "fit the layout",
        ),
        ("1", "", "say what the columns are"),
        ("1", "1:label:l", "needs a column with values"),
        ("1", "4097:metric:m", "from 1 to 4096"),
        ("1", "1:metric:m,1:label:l", "twice"),
        ("1", "1:metric:m,2:time:custom:%Y", "2006-01-02"),
        ("1", "1:metric:m&delimiter=x", "comma, semicolon"),
    ] {
        let found = with(body, format);
        assert!(
            found[0].contains(why) && !found.concat().contains('@'),
            "{body}: {found:?}"
        );
    }
    assert_eq!(
        with("a;1,5", "1:label:l,2:metric:m&delimiter=comma"),
        ["m{l=a;1} 5@99"]
    );
    assert_eq!(with("a;1.234", "2:metric:m&decimal=point"), ["m{} 1.234@99"]);
    assert_eq!(
        with(format!("{}1,2", ",".repeat(4_095)), "4096:metric:m"),
        ["m{} 1@99"]
    );
}

#[test]
fn times_are_read_as_the_format_says() {
    for (format, time, ms) in [
        ("unix_ms", "1714564800250", 250),
        ("unix_ns", "1714564800250999999", 250),
        ("rfc3339", "2024-05-01T14:00:00.25+02:00", 250),
        ("custom:2006-01-02 15:04:05.000Z", "2024-05-01 12:00:00.250Z", 250),
        ("custom:2006-01-02T15:04:05Z07:00", "2024-05-01T12:00:00Z", 0),
        ("custom:2006-01-02T15:04:05Z07:00", "2024-05-01T11:00:00-01:00", 0),
        ("custom:1/2/06 3:04 PM", "5/1/24 12:00 PM", 0),
        (
            "custom:Mon Jan _2 15:04:05 MST 2006",
            "Wed May  1 12:00:00 UTC 2024",
            0,
        ),
        ("custom:2006-01-02 15:04Z07", "2024-05-01 14:00+02", 0),
        ("custom:2006-01-02 15:04Z07", "2024-05-01 12:00Z", 0),
        ("custom:2006-01-02 15:04 MST", "2024-05-01 12:00 GMT", 0),
        (
            "custom:2006-01-02 15:04 -0700 MST",
            "2024-05-01 14:00 +0200 CEST",
            0,
        ),
        (
            "custom:2006-01-02 15:04 -0700 MST",
            "2024-05-01 15:00 +0300 +03",
            0,
        ),
        ("custom:20060102", "20240501", -12 * 3_600_000),
    ] {
        let found = with(format!("{time},1"), &format!("2:metric:m,1:time:{format}"));
        assert_eq!(
            found,
            [format!("m{{}} 1@{}", 1_714_564_800_000_i64 + ms)],
            "{format}"
        );
    }
}

#[test]
fn rows_are_stored_in_order_of_time() {
    assert_eq!(
        table("a,1,9\nb,2,8\nb,3,8\na,4,7", ""),
        [
            "celsius{city=a} 4@7000",
            "celsius{city=b} 2@8000",
            "celsius{city=b} 3@8000",
            "celsius{city=a} 1@9000"
        ]
    );
}

#[test]
fn a_first_row_that_lacks_its_value_is_no_header() {
    for mark in ["N/A", "NA", "null", "None", "nil", "-", "--", "?", "#N/A", "\\N"] {
        for label in ["x", "#x"] {
            let found = with(format!("{label},{mark}\ny,2"), "1:label:l,2:metric:m");
            assert_eq!(found[0], "m{l=y} 2@99");
            assert!(found[1].starts_with("1 refused: line 1, "), "{found:?}");
        }
    }
    assert_eq!(with("Na\n2", "1:metric:na"), ["na{} 2@99", "1 skipped"]);
}

#[test]
fn comments_before_the_first_row_are_skipped() {
    let annotated = "#group,false,false,false,true\r\n#datatype,string,dateTime:RFC3339,double,string\r
#default,_result,,,\r\n,result,_time,_value,id\r\n,,1970-01-01T00:00:07Z,0.5,a\r\n";
    assert_eq!(
        with(annotated, "3:time:rfc3339,4:metric:m,5:label:l"),
        ["m{l=a} 0.5@7000", "1 skipped"]
    );
    assert_eq!(
        table("# one, \"two, three\n\n#\na;1;7", ""),
        ["celsius{city=a} 1@7000"]
    );
    assert_eq!(table("#1;1;7", ""), ["celsius{city=#1} 1@7000"]);
}

proptest! {
    #[test]
    fn a_cell_in_quotes_keeps_its_text(text in "[ -~ä\t\r\n]{1,600}") {
        let found = table(format!("\"{}\",1,7", text.replace('"', "\"\"")), "");
        prop_assert_eq!(found, [format!("celsius{{city={text}}} 1@7000")]);
    }
}
