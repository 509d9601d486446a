//! A person's shifts as an iCalendar file (RFC 5545).

use jiff::Timestamp;
use quorate_series::DAY_MS;

use super::{OnCall, Overrides, Shift};

const PAST_MS: i64 = 30 * DAY_MS;
const FUTURE_MS: i64 = 180 * DAY_MS;
/// The maximum length of a line, without its line break.
const LINE_BYTES: usize = 75;

/// Returns a calendar with a person's shifts in all schedules, from a month ago to half a year ahead. `url` is the URL
/// of the tenant's web UI.
pub fn calendar(on_call: &OnCall, overrides: &Overrides, person: &str, url: &str, now_ms: i64) -> String {
    let mut out = String::new();
    let mut line = |name: &str, value: &str| fold(&mut out, &format!("{name}:{value}"));
    line("BEGIN", "VCALENDAR");
    line("VERSION", "2.0");
    line("PRODID", "-//Quorate//On call//EN");
    line("X-WR-CALNAME", &text(&format!("On call: {person}")));
    line("REFRESH-INTERVAL;VALUE=DURATION", "PT1H");
    line("X-PUBLISHED-TTL", "PT1H");
    // The calendar's period starts at midnight UTC, so that it moves only once a day. This keeps the `UID` of the first
    // event the same between requests: that event is clipped to the start of the period, and its start time is part of
    // its `UID`.
    let today_ms = now_ms - now_ms.rem_euclid(DAY_MS);
    let last_ms = today_ms + FUTURE_MS;
    let mut event = |id: &str, summary: &str, start_ms: i64, end_ms: i64| {
        let start = time(start_ms);
        line("BEGIN", "VEVENT");
        line("UID", &text(&format!("{start}/{id}@{url}")));
        line("DTSTAMP", &time(now_ms));
        line("DTSTART", &start);
        line("DTEND", &time(end_ms));
        line("SUMMARY", &text(summary));
        line("DESCRIPTION", &text(&format!("{url}/on-call")));
        // The event is marked as free time, because a week on call doesn't make anybody too busy for meetings.
        line("TRANSP", "TRANSPARENT");
        line("END", "VEVENT");
    };
    let early_end_ms = |shifts: &[Shift<'_>]| Some(shifts.last()?.end_ms).filter(|end_ms| *end_ms < last_ms);
    for (name, _, mut shifts) in on_call.shifts(overrides, today_ms - PAST_MS..last_ms) {
        // If a schedule has too many hand-overs to compute the whole period, its past shifts are left out.
        if let Some(timeline) = early_end_ms(&shifts).and_then(|_| on_call.timeline(name, overrides)) {
            shifts = timeline.shifts(today_ms..last_ms, on_call.max_work());
        }
        for joined in shifts.chunk_by(|a, b| a.person == b.person) {
            let first = joined[0];
            let last = joined[joined.len() - 1];
            if first.person == Some(person) {
                event(
                    &format!("{name}/{person}"),
                    &format!("On call: {name}"),
                    first.start_ms,
                    last.end_ms,
                );
            }
        }
        if let Some(end_ms) = early_end_ms(&shifts) {
            let summary = format!("Later shifts of {name} are not listed yet");
            event(name, &summary, end_ms, end_ms + DAY_MS);
        }
    }
    line("END", "VCALENDAR");
    out
}

fn time(time_ms: i64) -> String {
    let time = Timestamp::from_millisecond(time_ms).unwrap_or_default();
    time.strftime("%Y%m%dT%H%M%SZ").to_string()
}

fn text(value: &str) -> String {
    let mut out = String::new();
    for sign in value.chars().filter(|sign| !sign.is_control()) {
        if matches!(sign, '\\' | ';' | ',') {
            out.push('\\');
        }
        out.push(sign);
    }
    out
}

fn fold(out: &mut String, line: &str) {
    let mut bytes = 0;
    for sign in line.chars() {
        if bytes + sign.len_utf8() > LINE_BYTES {
            out.push_str("\r\n ");
            bytes = 1;
        }
        out.push(sign);
        bytes += sign.len_utf8();
    }
    out.push_str("\r\n");
}
