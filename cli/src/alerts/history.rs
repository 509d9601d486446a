//! `quorate alerts history`: past alerts and notifications.

use std::collections::{HashMap, HashSet};
use std::str::Chars;
use std::time::Duration;

use clap::Args;
use quorate_alerting::notify::{EventKind, all_match, parse_matchers};
use quorate_client::AlertEvent;
use quorate_series::{Labels, LabelsBuilder, Matcher};
use serde_json::{Value, json};

use super::matchers;
use crate::connect::{ConnectArgs, parse_duration};
use crate::print::{self, one_line};
use crate::table::{self, show_labels};
use crate::time::{millis, now_ms, show_second};

/// The default number of events in the table.
const TABLE_ROWS: usize = 200;

/// Flags of `quorate alerts history`.
#[derive(Debug, Args)]
pub(super) struct HistoryArgs {
    /// Show only alerts that match, such as DiskFull or severity=page, and the groups that can contain them.
    matchers: Vec<String>,
    /// Show only events of this receiver.
    #[arg(long, value_name = "NAME")]
    receiver: Option<String>,
    /// Show only events of these comma-separated kinds.
    #[arg(long, value_delimiter = ',', value_parser = EventKind::ALL.map(EventKind::as_str))]
    kind: Vec<String>,
    /// Show only events newer than this, such as 2h.
    #[arg(long, value_parser = parse_duration, value_name = "DURATION")]
    since: Option<Duration>,
    /// The maximum number of events to show; the newest are kept. Default: 200, or all with --json.
    #[arg(long)]
    limit: Option<usize>,
    /// Print one line of JSON for each event.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: ConnectArgs,
}

pub(super) async fn run(args: HistoryArgs) -> anyhow::Result<()> {
    let matchers = matchers::parse(&args.matchers)?;
    let since_ms = args
        .since
        .map_or(i64::MIN, |since| now_ms().saturating_sub(millis(since)));
    let client = args.connect.client().await?;
    let mut events = client.alert_events().await?;
    crate::ruler_health::warn(&client).await;
    let recorded = events.len();
    if let Some(oldest) = events
        .first()
        .filter(|oldest| !args.json && oldest.time_ms > since_ms)
    {
        print::note(format_args!(
            "the history begins at {}; only the newest events are kept (alerting.max_events)",
            show_second(oldest.time_ms)
        ));
    }
    if !matchers.is_empty() {
        keep_matching(&mut events, &matchers);
    }
    events.retain(|event| {
        event.time_ms >= since_ms
            && args.receiver.as_ref().is_none_or(|name| *name == event.receiver)
            && (args.kind.is_empty() || args.kind.contains(&event.kind))
    });
    let limit = args
        .limit
        .unwrap_or(if args.json { usize::MAX } else { TABLE_ROWS });
    let (older, shown) = events.split_at(events.len().saturating_sub(limit));
    if args.json {
        return print::text(
            shown
                .iter()
                .map(|event| format!("{}\n", as_json(event)))
                .collect::<String>(),
        );
    }
    match (recorded, events.len(), older.len()) {
        (0, ..) => print::line("no events yet"),
        (_, 0, _) => print::line("no event matches"),
        (.., 0) => print::line(describe(shown)),
        (_, all, _) => print::line(format!(
            "{}\nthe newest {} of {all} events are shown, and --limit shows more",
            describe(shown),
            shown.len()
        )),
    }
}

/// What an event is about.
enum Subject<'a> {
    /// An alert, written as `DiskFull{job="a"}`.
    Alert(Labels),
    /// A group of alerts, written as Alertmanager's group key: `{}/{team="db"}:{job="a"}`.
    Group { route: Vec<&'a str>, labels: Labels },
}

impl Subject<'_> {
    fn read(text: &str) -> Option<Subject<'_>> {
        let (name, braces) = text.split_at(text.find('{')?);
        let mut route = in_braces(braces);
        let mut labels = read_labels(route.pop()?)?;
        if route.is_empty() {
            return Some(Subject::Alert(labels.set("alertname", name).build()));
        }
        route.retain(|matchers| !matchers.is_empty());
        Some(Subject::Group {
            route,
            labels: labels.build(),
        })
    }
}

/// Reads `a="b", c="d"`.
fn read_labels(mut text: &str) -> Option<LabelsBuilder> {
    let mut labels = LabelsBuilder::new();
    while let Some((name, rest)) = text.split_once("=\"") {
        let mut value = String::new();
        let mut characters = rest.chars();
        loop {
            match characters.next()? {
                '"' => break,
                '\\' => value.push(read_escape(&mut characters)?),
                character => value.push(character),
            }
        }
        labels.set(name, &value);
        text = characters.as_str().trim_start_matches(", ");
    }
    text.is_empty().then_some(labels)
}

/// Reads the escape sequence after a backslash. Alerts use Rust's escapes, and group keys use Go's.
fn read_escape(characters: &mut Chars<'_>) -> Option<char> {
    let digits: String = match characters.next()? {
        'u' if characters.as_str().starts_with('{') => {
            characters.skip(1).take_while(|digit| *digit != '}').collect()
        }
        'x' => characters.take(2).collect(),
        'u' => characters.take(4).collect(),
        'U' => characters.take(8).collect(),
        letter => {
            let known = "0abtnvfr"
                .find(letter)
                .and_then(|at| "\0\x07\x08\t\n\x0b\x0c\r".chars().nth(at));
            return known.or(Some(letter));
        }
    };
    char::from_u32(u32::from_str_radix(&digits, 16).ok()?)
}

/// Returns the content of each pair of braces, ignoring braces inside quotes.
pub(super) fn in_braces(text: &str) -> Vec<&str> {
    let mut parts = Vec::new();
    let mut start = 0;
    let mut in_quotes = false;
    let mut is_escaped = false;
    for (at, character) in text.char_indices() {
        match character {
            '"' if !is_escaped => in_quotes = !in_quotes,
            '{' if !in_quotes => start = at + 1,
            '}' if !in_quotes => parts.push(&text[start..at]),
            _ => {}
        }
        is_escaped = character == '\\' && !is_escaped;
    }
    parts
}

/// Keeps the events of matching alerts, and of groups that match or could contain such an alert.
fn keep_matching(events: &mut Vec<AlertEvent>, matchers: &[Matcher]) {
    let texts: HashSet<&str> = events.iter().map(|event| event.subject.as_str()).collect();
    let subjects: Vec<_> = texts
        .into_iter()
        .filter_map(|text| Some((text, Subject::read(text)?)))
        .collect();
    let mut kept = HashSet::new();
    // An index of the matching alerts by label pair. The key `None` lists all of them.
    let mut alerts: HashMap<Option<(&str, &str)>, Vec<&Labels>> = HashMap::new();
    for (text, subject) in &subjects {
        if let Subject::Alert(labels) = subject
            && all_match(matchers, labels)
        {
            kept.insert((*text).to_owned());
            for key in labels.iter().map(Some).chain([None]) {
                alerts.entry(key).or_default().push(labels);
            }
        }
    }
    for (text, subject) in &subjects {
        let Subject::Group { route, labels } = subject else {
            continue;
        };
        let route = parse_matchers(&route.join(",")).unwrap_or_default();
        let fits = |alert: &&Labels| {
            labels.iter().all(|(name, value)| alert.get(name) == Some(value)) && all_match(&route, alert)
        };
        let keys = labels.iter().map(Some).chain([None]);
        let fewest = keys
            .map(|key| alerts.get(&key).map_or(&[][..], Vec::as_slice))
            .min_by_key(|all| all.len());
        // The alert's own event may have expired, so the group's labels are checked too.
        let labels_match = matchers.iter().all(|matcher| {
            labels
                .get(matcher.name())
                .is_some_and(|value| matcher.matches(value))
        });
        if labels_match || fewest.unwrap_or_default().iter().any(fits) {
            kept.insert((*text).to_owned());
        }
    }
    events.retain(|event| kept.contains(&event.subject));
}

fn describe_subject(text: &str) -> String {
    let named = |labels: &Labels| {
        let others = show_labels(labels.iter().filter(|(name, _)| *name != "alertname"));
        format!(
            "{} {others}",
            one_line(labels.get("alertname").unwrap_or_default())
        )
        .trim()
        .to_owned()
    };
    match Subject::read(text) {
        None => one_line(text),
        Some(Subject::Alert(labels)) => named(&labels),
        Some(Subject::Group { route, labels }) => {
            let group = if labels.is_empty() {
                "of all alerts".to_owned()
            } else {
                named(&labels)
            };
            match route.as_slice() {
                [] => format!("group {group}"),
                _ => format!("group {group} (route {})", one_line(&route.join(" > "))),
            }
        }
    }
}

fn describe(events: &[AlertEvent]) -> String {
    let mut rows = table::table(["time", "what", "alert or group", "receiver", "detail"], &[]);
    for event in events {
        rows.add_row([
            show_second(event.time_ms),
            one_line(&event.kind),
            describe_subject(&event.subject),
            one_line(&event.receiver),
            one_line(&event.detail),
        ]);
    }
    rows.to_string()
}

fn as_json(event: &AlertEvent) -> Value {
    json!({
        "timeMs": event.time_ms,
        "kind": event.kind,
        "subject": event.subject,
        "receiver": event.receiver,
        "detail": event.detail,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const SUBJECTS: [&str; 6] = [
        r#"DiskFull{job="a}:{", team="db"}"#,
        r#"Slow{team="web"}"#,
        r#"{}/{team="db"}/{job=~"a.{3}"}:{job="a}:{"}"#,
        r#"{}/{team="web"}:{}"#,
        r#"{}:{alertname="DiskFull", zone="old"}"#,
        r#"{}:{alertname="Slow"}"#,
    ];

    #[test]
    fn groups_are_shown_in_words() {
        let expected = [
            "DiskFull job=a}:{ team=db",
            "Slow team=web",
            r#"group job=a}:{ (route team="db" > job=~"a.{3}")"#,
            r#"group of all alerts (route team="web")"#,
            "group DiskFull zone=old",
            "group Slow",
        ];
        assert_eq!(SUBJECTS.map(describe_subject), expected);
    }

    #[test]
    fn an_alert_is_found_with_the_groups_that_can_hold_it() {
        for (name, expected) in [("DiskFull", [0, 2, 4]), ("Slow", [1, 3, 5])] {
            let event = |subject: &str| AlertEvent {
                subject: subject.to_owned(),
                ..AlertEvent::default()
            };
            let mut events = SUBJECTS.map(event).to_vec();
            keep_matching(&mut events, &matchers::parse(&[name.to_owned()]).unwrap());
            assert_eq!(events, expected.map(|at| event(SUBJECTS[at])));
        }
    }

    #[test]
    fn events_are_listed() {
        let events = [AlertEvent {
            time_ms: 1_500,
            kind: "failed".into(),
            subject: SUBJECTS[4].into(),
            receiver: "ops".into(),
            detail: "HTTP 500\n".into(),
        }];
        assert_listing!("events", describe(&events), as_json(&events[0]));
    }
}
