use jiff::Timestamp;
use jiff::civil::date;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use quorate_series::{DAY_MS, HOUR_MS};

use super::*;
use crate::notify::NotifyConfig;

const PEOPLE: [&str; 3] = ["ann", "bob", "cy"];

fn text(location: &str, layers: &str) -> String {
    format!(
        "route: {{receiver: db}}
people: [{{name: ann, receiver: phone}}, {{name: bob, receiver: phone}}, {{name: cy, receiver: phone}}]
receivers:
- {{name: team, webhook_configs: [{{url: 'http://127.0.0.1:1'}}]}}
- {{name: phone, webhook_configs: [{{url: 'http://127.0.0.1:1'}}]}}
- {{name: db, on_call: {{location: '{location}', fallback: team, layers: [{layers}]}}}}"
    )
}

fn read(location: &str, layers: &str) -> NotifyConfig {
    NotifyConfig::read(&text(location, layers), &[]).unwrap()
}

fn ms(time: &str) -> i64 {
    time.parse::<Timestamp>().unwrap().as_millisecond()
}

/// Returns the person and the length in minutes of each shift in the first schedule.
fn minutes(config: &NotifyConfig, from: &str, hours: i64) -> Vec<(String, i64)> {
    let none = Overrides::default();
    let (.., shifts) = config
        .on_call
        .shifts(&none, ms(from)..ms(from) + hours * HOUR_MS)
        .next()
        .unwrap();
    let shifts = shifts.iter();
    Vec::from_iter(shifts.map(|shift| {
        (
            shift.person.unwrap_or("-").to_owned(),
            (shift.end_ms - shift.start_ms) / 60_000,
        )
    }))
}

fn owned<const N: usize>(shifts: [(&str, i64); N]) -> Vec<(String, i64)> {
    shifts
        .map(|(person, minutes)| (person.to_owned(), minutes))
        .into()
}

#[test]
fn hand_overs_follow_the_wall_clock() {
    let daily = |time: &str| {
        read(
            "Europe/Berlin",
            &format!("{{people: [ann, bob], start: 2027-03-27 {time}, shift: 1d}}"),
        )
    };
    assert_eq!(
        minutes(&daily("09:00"), "2027-03-27T08:00Z", 24),
        owned([("ann", 23 * 60), ("bob", 60)])
    );
    // The clocks skip 02:30 in March, and show it twice in October.
    assert_eq!(
        minutes(&daily("02:30"), "2027-03-28T00:00Z", 3),
        owned([("ann", 60), ("bob", 120)])
    );
    assert_eq!(
        minutes(&daily("02:30"), "2027-10-31T00:00Z", 3),
        owned([("bob", 30), ("ann", 150)])
    );
}

#[test]
fn a_later_layer_takes_precedence_within_its_intervals_in_the_zone_of_the_schedule() {
    let config = read(
        "Asia/Kolkata",
        "{people: [ann], start: 2027-01-01 00:00, shift: 1w, end: 2027-01-04 20:00}, {people: [bob], start: 2027-01-01 00:00, \
         shift: 1w, time_intervals: [{weekdays: [monday], times: [{start_time: '09:00', end_time: '17:00'}]}]}",
    );
    assert_eq!(
        minutes(&config, "2027-01-04T00:00+05:30", 24),
        owned([("ann", 540), ("bob", 480), ("ann", 180), ("-", 240)])
    );
    let warnings = config.warnings_at(ms("2027-01-02T00:00Z"));
    assert_eq!(
        Vec::from_iter(
            warnings
                .iter()
                .map(|warning| (warning.line, warning.what.as_str()))
        ),
        [(
            6,
            "nobody is on call for \"db\" from Mon 2027-01-04 20:00 IST to Mon 2027-01-11 09:00 IST, and 51 more times within a \
             year; its fallback \"team\" is notified then"
        )]
    );
}

#[test]
fn mistakes_are_reported() {
    let good = text("UTC", "{people: [ann], start: 2027-01-01 00:00, shift: 1w}");
    assert_eq!(
        NotifyConfig::read(&good, &[])
            .unwrap()
            .warnings_at(ms("2027-01-01T00:00Z")),
        []
    );
    for (right, wrong, error) in [
        ("[ann]", "[al]", "undefined person"),
        ("[ann]", "[]", "a layer needs"),
        (", shift: 1w", "", "a layer needs"),
        ("1w", "59m", "at least 1h"),
        ("1w", "1w, end: 2026-01-01 00:00", "after its `start`"),
        ("00:00", "00:00+02:00", "in the schedule's `location`"),
        ("UTC", "Local", "location"),
        ("fallback: team, ", "", "`fallback` is missing"),
        ("fallback: team", "fallback: db", "has a schedule itself"),
        (
            "name: cy, receiver: phone",
            "name: cy, receiver: fax",
            "undefined receiver",
        ),
        ("name: cy", "name: bob", "not unique"),
        ("phone", &"p".repeat(201), "1 to 200 bytes"),
        (
            "name: db,",
            "name: db, webhook_configs: [{url: 'http://127.0.0.1:1'}],",
            "both `on_call` and integrations",
        ),
    ] {
        let errors = NotifyConfig::read(&good.replace(right, wrong), &[]).unwrap_err();
        assert!(errors[0].what.contains(error), "{wrong}: {errors:?}");
    }
}

#[test]
fn the_largest_schedules_are_listed_and_checked_within_their_budget() {
    let times =
        Vec::from_iter((0..9).map(|hour| format!("{{start_time: '0{hour}:01', end_time: '0{hour}:02'}}")));
    let layers = format!(
        "{{people: [ann, bob], start: 2027-01-01 00:00, shift: 1h}}, \
         {{people: [cy], start: 2027-01-01 00:00, shift: 1h, time_intervals: [{{times: [{}]}}]}}",
        times.join(", ")
    );
    let mut config = text("Europe/Berlin", &layers);
    let schedule = config.lines().last().unwrap().to_owned();
    for number in 1..MAX_SCHEDULES {
        config += &format!("\n{}", schedule.replace("db", &number.to_string()));
    }
    let warnings = NotifyConfig::read(&config, &[])
        .unwrap()
        .warnings_at(ms("2027-01-01T00:00Z"));
    assert_eq!(warnings.len(), MAX_SCHEDULES);
    assert!(warnings[0].what.contains("checked for gaps only until"));
    config += &format!("\n{}", schedule.replace("db", "more"));
    assert!(
        NotifyConfig::read(&config, &[]).unwrap_err()[0]
            .what
            .contains("at most 100 schedules")
    );
}

#[test]
fn a_calendar_has_one_event_for_each_stretch_and_keeps_names_as_text() {
    let text = text(
        "UTC",
        "{people: [ann, ann, bob], start: 2027-01-01 00:00, shift: 1d, end: 2027-01-05 00:00}",
    );
    let name = format!("\"a,b;{}\"", "ä".repeat(60));
    let config = NotifyConfig::read(&text.replace("db", &name), &[]).unwrap();
    let file = calendar(
        &config.on_call,
        &Overrides::default(),
        "ann",
        "http://q",
        ms("2027-01-01T00:00Z"),
    );
    assert!(file.split("\r\n").all(|line| line.len() <= 75) && file.ends_with("END:VCALENDAR\r\n"));
    let file = file.replace("\r\n ", "");
    let times = file
        .lines()
        .filter(|line| line.starts_with("DTSTART") || line.starts_with("DTEND"));
    assert_eq!(
        Vec::from_iter(times),
        [
            "DTSTART:20270101T000000Z",
            "DTEND:20270103T000000Z",
            "DTSTART:20270104T000000Z",
            "DTEND:20270105T000000Z"
        ]
    );
    assert!(file.contains(&format!("SUMMARY:On call: a\\,b\\;{}\r\n", "ä".repeat(60))));
}

#[test]
fn a_calendar_with_too_many_shifts_begins_today_and_says_where_it_ends() {
    let mut on_call = read("UTC", "{people: [ann, bob], start: 2026-01-01 00:00, shift: 1h}").on_call;
    for number in 1..MAX_SCHEDULES {
        on_call
            .schedules
            .insert(format!("db{number}"), on_call.schedules["db"].clone());
    }
    let file = calendar(
        &on_call,
        &Overrides::default(),
        "ann",
        "",
        ms("2027-01-01T12:00Z"),
    );
    let first = file.lines().find(|line| line.starts_with("DTSTART"));
    assert_eq!(first, Some("DTSTART:20270101T000000Z"));
    assert_eq!(file.matches("are not listed yet").count(), MAX_SCHEDULES);
}

#[derive(Debug, Clone)]
struct Case {
    year: i16,
    /// The minute of the first hand-over. It is drawn from the hours in which most clocks change.
    minute: i64,
    shift_hours: i64,
    /// The range of minutes on Sundays during which a second layer applies.
    sunday: (i64, i64),
    /// Each override's person, first hour and length in hours.
    overrides: Vec<(usize, i64, i64)>,
}

fn cases() -> impl Strategy<Value = Case> {
    let overrides = prop::collection::vec((0..3usize, 0..87_000i64, 1..2_000i64), 0..6);
    let shift_hours = prop::sample::select(vec![12, 24, 25, 72, 168, 336]);
    // 2008 is one of the start years, because the ten years after it include a day that some time zones skipped.
    (
        prop::sample::select(vec![2008i16, 2027]),
        0..240i64,
        shift_hours,
        (0..180i64, 180..400i64),
        overrides,
    )
        .prop_map(|(year, minute, shift_hours, sunday, overrides)| Case {
            year,
            minute,
            shift_hours,
            sunday,
            overrides,
        })
}

/// Returns who should be on call, based on the latest time that the wall clock has shown so far. This reference
/// implementation avoids converting local times to timestamps.
fn expected(case: &Case, zone: &TimeZone, overrides: &Overrides, time_ms: i64) -> Option<String> {
    let taken = overrides
        .iter()
        .filter(|(_, one)| (one.starts_at_ms..one.ends_at_ms).contains(&time_ms));
    if let Some((_, one)) = taken.max_by_key(|(_, one)| one.number) {
        return Some(one.person.clone());
    }
    let time = Timestamp::from_millisecond(time_ms).unwrap();
    let wall = zone.to_datetime(time);
    let change = zone.preceding(time + jiff::SignedDuration::from_millis(1)).next();
    let before_change =
        change.map(|change| zone.to_datetime(change.timestamp() - jiff::SignedDuration::from_millis(1)));
    let latest = before_change.map_or(wall, |before| before.max(wall));
    let since_ms = latest
        .duration_since(date(case.year, 1, 5).at(0, 0, 0, 0))
        .as_millis() as i64
        - case.minute * 60_000;
    let minute = i64::from(wall.hour()) * 60 + i64::from(wall.minute());
    let is_sunday =
        wall.weekday() == jiff::civil::Weekday::Sunday && (case.sunday.0..case.sunday.1).contains(&minute);
    let turn = (since_ms / (case.shift_hours * HOUR_MS)) as usize;
    (since_ms >= 0).then(|| if is_sunday { "cy" } else { PEOPLE[turn % 2] }.to_owned())
}

fn check(case: &Case, location: &str) -> Result<(), TestCaseError> {
    let clock = |minute: i64| format!("{:02}:{:02}", minute / 60, minute % 60);
    let start = format!("start: {}-01-05 {}", case.year, clock(case.minute));
    let layers = format!(
        "{{people: [ann, bob], {start}, shift: {}h}}, {{people: [cy], {start}, shift: 52w, time_intervals: \
         [{{weekdays: [sunday], times: [{{start_time: '{}', end_time: '{}'}}]}}]}}",
        case.shift_hours,
        clock(case.sunday.0),
        clock(case.sunday.1)
    );
    let config = read(location, &layers);
    let zone = TimeZone::get(location).unwrap();
    let from_ms = ms(&format!("{}-01-01T00:00Z", case.year));
    let overrides = case
        .overrides
        .iter()
        .zip(0..)
        .map(|(&(person, hour, hours), number)| {
            let one = Override {
                schedule: "db".into(),
                person: PEOPLE[person].into(),
                starts_at_ms: from_ms + hour * HOUR_MS,
                ends_at_ms: from_ms + (hour + hours) * HOUR_MS,
                number,
                created_by: String::new(),
                created_at_ms: 0,
                comment: String::new(),
            };
            (format!("{}", 9 - number), one)
        });
    let overrides = Overrides::stored(overrides);
    let to_ms = from_ms + 3_653 * DAY_MS;
    let (.., shifts) = config.on_call.shifts(&overrides, from_ms..to_ms).next().unwrap();
    let timeline = config.on_call.timeline("db", &overrides).unwrap();
    let mut covered_ms = from_ms;
    for shift in &shifts {
        prop_assert!(
            shift.start_ms == covered_ms && shift.end_ms > covered_ms,
            "{shift:?}"
        );
        prop_assert_eq!(shift.receiver, shift.person.map_or("team", |_| "phone"));
        covered_ms = shift.end_ms;
    }
    prop_assert_eq!(covered_ms, to_ms);
    let changes = zone.following(Timestamp::from_millisecond(from_ms + DAY_MS).unwrap());
    let changes_ms = changes
        .map(|change| change.timestamp().as_millisecond())
        .take_while(|at_ms| *at_ms < to_ms - DAY_MS);
    let near_changes = changes_ms.flat_map(|at_ms| (-12..12).map(move |step| at_ms + step * 600_000));
    for time_ms in shifts
        .iter()
        .flat_map(|shift| [shift.start_ms, shift.end_ms - 1])
        .chain(near_changes)
    {
        let listed = shifts[shifts.partition_point(|shift| shift.end_ms <= time_ms)].person;
        let right = expected(case, &zone, &overrides, time_ms);
        prop_assert_eq!(
            [listed, timeline.at(time_ms).person],
            [right.as_deref(); 2],
            "at {}",
            show_time(time_ms)
        );
    }
    Ok(())
}

/// Checks random cases in one time zone. `PROPTEST_CASES` sets the number of cases, and is 1 by default.
fn check_zone(location: &str) {
    let cases_of_zone = std::env::var("PROPTEST_CASES").map_or(1, |text| text.parse().unwrap());
    let mut runner = TestRunner::new(ProptestConfig::with_cases(cases_of_zone));
    if let Err(error) = runner.run(&cases(), |case| check(&case, location)) {
        panic!("{location}: {error}");
    }
}

/// Checks ALR-9 in several kinds of time zones: without clock changes, with changes of an hour, of half an hour and of
/// two hours, with changes at midnight, with four changes a year, and with negative daylight saving time.
#[test]
fn in_each_kind_of_zone_exactly_one_person_or_the_fallback_is_on_call_for_ten_years() {
    for location in [
        "UTC",
        "Asia/Kathmandu",
        "Europe/Berlin",
        "America/New_York",
        "Pacific/Chatham",
        "Australia/Lord_Howe",
        "Antarctica/Troll",
        "America/Santiago",
        "Africa/Casablanca",
        "Europe/Dublin",
    ] {
        check_zone(location);
    }
}

/// Checks ALR-9.
#[test]
#[ignore = "long: make test-long"]
fn in_every_zone_exactly_one_person_or_the_fallback_is_on_call_for_ten_years() {
    let zones = jiff::tz::db().available().map(|name| name.as_str().to_owned());
    // Skip the copies of each zone that a system's database may have for other time scales.
    let zones = Vec::from_iter(zones.filter(|name| {
        !name.starts_with("posix") && !name.starts_with("right/") && TimeZone::get(name).is_ok()
    }));
    assert!(zones.len() > 400);
    for location in zones {
        check_zone(&location);
    }
}
