//! Which times in lines are trusted. All lines arrive at 08:00:00 on 15 January 2027 in UTC.

use quorate_ingest::lines::syslog::{self, Frame, Zone};

use super::*;

/// Returns the `stated_time` of each line. Asserts that exactly the lines with this field are stored at their arrival
/// time, and are counted as retimed.
fn stated(decoded: &DecodedLines) -> Vec<Option<&str>> {
    let stated = Vec::from_iter(
        decoded
            .lines
            .iter()
            .map(|line| find(&line.metadata, "stated_time")),
    );
    for (line, stated) in decoded.lines.iter().zip(&stated) {
        assert_eq!(
            (NOW_NS..NOW_NS + 99).contains(&line.time_ns),
            stated.is_some(),
            "{line:?}"
        );
    }
    assert_eq!(decoded.retimed, stated.iter().flatten().count() as u64);
    stated
}

fn by_syslog(messages: &[&str]) -> DecodedLines {
    let frames = Vec::from_iter(messages.iter().map(|message| Frame {
        message: message.as_bytes(),
        cut_bytes: 0,
        sender: None,
    }));
    syslog::decode(&frames, &Zone::UTC, [], &CONTEXT).unwrap()
}

#[test]
fn a_message_from_a_wrong_clock_or_another_zone_is_stored_at_its_arrival() {
    for (header, expected) in [
        ("Jan 15 08:10:00", None),
        ("Jan 15 08:10:01", Some("2027-01-15T08:10:01Z")),
        ("Jan 15 02:59:30", Some("2027-01-15T02:59:30Z")),
        ("Jan 15 02:30:00", Some("2027-01-15T02:30:00Z")),
        ("Jan 15 07:30:00", None),
        ("Jan 15 02:58:00", None),
        ("2027-01-15T03:00:00Z", None),
        ("Jan  1 00:00:41", Some("2027-01-01T00:00:41Z")),
        ("Jul  1 12:00:00", Some("2026-07-01T12:00:00Z")),
        ("Jul  1 2026 12:00:00", None),
        ("*Jan 14 12:12:00", Some("2027-01-14T12:12:00Z")),
        ("*Jan 15 07:59:00", None),
        ("2010-01-01T00:03:00Z", Some("2010-01-01T00:03:00Z")),
        ("1970-01-02T12:00:00Z", Some("1970-01-02T12:00:00Z")),
    ] {
        assert_eq!(
            stated(&by_syslog(&[&format!("<11>{header} h a: b")])),
            [expected],
            "{header}"
        );
    }
}

#[test]
fn a_backlog_keeps_the_times_that_are_whole_hours_old_by_chance() {
    let decoded = by_syslog(&[
        "Jan 15 03:00:00 queued a: b",
        "Jan 15 03:00:00 york a: b",
        "Jan 15 03:07:00 queued other: b",
        "Jan 15 03:00:00 busy a: b",
        "Jan 15 03:00:11 busy a: b",
    ]);
    assert_eq!(
        stated(&decoded),
        [None, Some("2027-01-15T03:00:00Z"), None, None, None]
    );
}

#[test]
fn json_lines_trust_a_field_that_the_request_names() {
    let named = [("time".to_owned(), "ts".to_owned())];
    for (time, expected) in [
        (
            "2027-01-15T17:00:00.000000001Z",
            Some("2027-01-15T17:00:00.000000001Z"),
        ),
        (
            "2027-01-15 03:00:00.000000001",
            Some("2027-01-15T03:00:00.000000001Z"),
        ),
        (
            "1970-01-01T00:00:09.000000001Z",
            Some("1970-01-01T00:00:09.000000001Z"),
        ),
        ("1995-07-01T00:00:01.000000001-04:00", None),
    ] {
        let body = json!({"ts": time}).to_string();
        let guessed = decode(LineFormat::JsonLines, &body);
        assert_eq!(stated(&guessed), [expected], "{time}");
        assert_eq!(guessed.fingerprint.is_none(), time.starts_with("1970"), "{time}");
        let context = LineContext {
            parameters: &named,
            ..CONTEXT
        };
        let explicit = LineFormat::JsonLines.decode(body.as_bytes(), &context);
        assert_eq!(stated(&explicit.unwrap()), [None]);
    }
}

#[test]
fn a_clock_that_was_never_set_does_not_hide_the_repeat_of_other_lines() {
    let lines =
        ["1970-01-01T00:00:09Z", "2024-03-05T14:07:09.000001Z"].map(|time| json!({"ts": time}).to_string());
    let decoded = decode(LineFormat::JsonLines, lines.join("\n"));
    assert_eq!((decoded.retimed, decoded.fingerprint.is_some()), (1, true));
}

#[test]
fn a_day_without_a_time_of_day_is_not_taken_for_the_time() {
    let decoded = decode(LineFormat::JsonLines, r#"{"date":"2020-01-01","msg":"birthday"}"#);
    assert_eq!(decoded.lines[0].time_ns, CONTEXT.now_ns);
}

#[test]
fn a_push_in_another_unit_than_nanoseconds_is_corrected() {
    for sent in [
        "1700000000",
        "1700000000000",
        "1700000000000000",
        "1700000000000000000",
    ] {
        assert_eq!(
            pushed(json!({}), json!([sent, "a"])).time_ns,
            1_700_000_000_000_000_000
        );
        let record = json!({"resourceLogs": [{"scopeLogs": [{"logRecords": [{"timeUnixNano": sent}]}]}]});
        let lines = decode(LineFormat::OtlpJson, record.to_string()).lines;
        assert_eq!(lines[0].time_ns, 1_700_000_000_000_000_000);
    }
}
