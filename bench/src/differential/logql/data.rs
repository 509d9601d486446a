//! Generates varied log lines with many edge cases, and the requests that send them.

use serde_json::json;

use crate::batches::Batch;
use crate::lines::{Line, SECOND_NS, push_request};
use crate::random::Random;
use crate::wire::{attribute, integer, message, text};

/// The time that the lines cover. There is one line for each second.
pub(super) const LENGTH_S: u64 = 1_200;
/// The apps that write lines. The last one sends them by OTLP.
const APPS: [&str; 6] = ["api", "worker", "nginx", "packed", "console", "shop"];
const OTLP: usize = APPS.len() - 1;
/// Each app has a stream in each environment. Only lines in `dev` may have the same timestamp as another line.
const ENVIRONMENTS: [&str; 3] = ["prod", "staging", "dev"];
const LEVELS: [&str; 8] = ["info", "info", "info", "debug", "warn", "error", "error", "ERROR"];
const METHODS: [&str; 4] = ["GET", "GET", "POST", "DELETE"];
const PATHS: [&str; 6] = [
    "/",
    "/api/users",
    "/api/orders/17",
    "/blog/a%20b?q=1",
    "/healthz",
    "/logo.png",
];
const STATUSES: [u64; 8] = [200, 200, 200, 201, 401, 404, 500, 503];
const MESSAGES: [&str; 10] = [
    "HTTP request",
    "request completed",
    "connection timeout",
    "Connection Refused by peer",
    "access denied for \"bob\"",
    "  padded  ",
    "Größe überschritten: ΣΊΣΥΦΟΣ 日本語 🙂",
    "C:\\temp\\new",
    "two\nrows",
    "panicked at a.rs",
];
/// Unusual and malformed JSON. No filter uses the key that occurs twice, because Loki would test the key's first value
/// but return its last value.
const ODD_JSON: [&str; 14] = [
    r#"{"level":"error","msg":"cut off","status":50"#,
    r#"{"level":"info","status":200} and more"#,
    r#"{"level":"info","twice":1,"twice":2,"status":"n/a","duration":"soon","size":"big"}"#,
    r#"{"a b":1,"a-c":2,"1st":3,"é":4,"a":{"b.d":5,"e":{"f":{"g":null}}}}"#,
    r#" { "level" : "info" , "status" : 2e2 , "ok" : false , "msg" : "" } "#,
    r#"{"msg":"\u00e9\ud83d\ude42\t\/","status":-0.50,"service_name":"inner"}"#,
    r#"{"level":"warn","tags":[],"zone":"parsed","user":{}}"#,
    r#"{level:"info"}"#,
    r#"["level","info"]"#,
    r#""text""#,
    "{}",
    "404",
    "error: no JSON",
    "",
];
const ODD_LOGFMT: [&str; 8] = [
    r#"level=error msg="never closed status=500"#,
    r#"level=info standalone empty= quoted="" status=200"#,
    "level=info twice=1 twice=2 status=n/a duration=soon size=big",
    "a.b=1 a-c=2 1st=3 é=4 zone=parsed service_name=inner",
    r#"=nameless level=warn a="b"c d=e"f g=h=i"#,
    "\tlevel=debug   status=0x1f  duration=1h2m3.5s size=1.5MiB ",
    r#"msg="tab\there \u00e9" status=1e2 duration=-5ms size=12"#,
    "only some words",
];

/// The generated lines, which are the same for every server.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Data(Vec<Line>);

impl Data {
    pub(super) fn generate(seed: u64, start_s: u64) -> Data {
        let random = &mut Random::new(seed);
        let mut lines = Vec::<Line>::new();
        let is_dev = |stream: usize| ENVIRONMENTS[stream % ENVIRONMENTS.len()] == "dev";
        for second in start_s..start_s + LENGTH_S {
            let app = *random.pick(&[0, 0, 0, 1, 1, 2, 2, 3, 4, OTLP]);
            // OTLP lines are never in `dev`, the environment with equal timestamps, because they have no label `env` by
            // which a query could exclude them.
            let environments = ENVIRONMENTS.len() - usize::from(app == OTLP);
            let text = text_of(APPS[app], random);
            let mut line = Line {
                stream: app * ENVIRONMENTS.len() + random.below(environments as u64) as usize,
                // Some lines are exactly on the edges of ranges.
                time_ns: second * SECOND_NS
                    + if random.percent(30) {
                        0
                    } else {
                        random.below(SECOND_NS)
                    },
                metadata: metadata(&text, random),
                text,
            };
            let last = lines.iter().rev().find(|last| is_dev(last.stream));
            if let Some(last) = last.filter(|_| is_dev(line.stream) && random.percent(40)) {
                // Reuse the timestamp only if no line with that timestamp has the same text, because Loki would drop
                // such a duplicate.
                let at_once = lines.iter().filter(|other| other.time_ns == last.time_ns);
                if at_once.map(|other| &other.text).all(|text| *text != line.text) {
                    line.time_ns = last.time_ns;
                }
            }
            lines.push(line);
        }
        Data(lines)
    }

    /// Returns the requests that send the lines, each with its URL path.
    pub(super) fn requests(&self) -> [(&'static str, Batch<'static>); 2] {
        let streams = APPS.iter().flat_map(|app| {
            (1..).zip(ENVIRONMENTS).map(move |(pod, env)| {
                let team = if pod == 1 { r#", team="Zürich \"A\"""# } else { "" };
                format!(r#"{{app="{app}", env="{env}", namespace="default", pod="{app}-{pod}"{team}}}"#)
            })
        });
        let is_otlp = |line: &&Line| line.stream / ENVIRONMENTS.len() == OTLP;
        let pushed = self.0.iter().filter(|line| !is_otlp(line)).cloned();
        let exported = self.0.iter().filter(is_otlp).flat_map(resource_logs);
        [
            (
                "/loki/api/v1/push",
                push_request(&Vec::from_iter(streams), pushed),
            ),
            ("/otlp/v1/logs", Batch::plain(exported.collect())),
        ]
    }
}

fn metadata(text: &str, random: &mut Random) -> Vec<(&'static str, String)> {
    let mut fields = Vec::new();
    // These lines get an explicit level, because Loki 3.4 misreads the level in their text. docs/reference/logs.md
    // lists this as a difference.
    if text.starts_with(['\x1b', '[', '=']) {
        fields.push(("severity", "warn".to_owned()));
    }
    if random.percent(30) {
        fields.push((
            "trace_id",
            format!("{:032x}", random.below(12) * 0x0123_4567_89ab_cdef),
        ));
    }
    if random.percent(30) {
        fields.push(("attempt", random.below(5).to_string()));
    }
    // A parser extracts a label `zone` from these lines, which collides with the metadata field `zone`. Loki decides
    // how to handle the collision from the first line that it reads, so either all of these lines or none must have the
    // field.
    if text.contains("zone") {
        fields.push(("zone", "sent".to_owned()));
    }
    fields
}

fn text_of(app: &str, random: &mut Random) -> String {
    let level = *random.pick(&LEVELS);
    let method = *random.pick(&METHODS);
    let path = *random.pick(&PATHS);
    let status = *random.pick(&STATUSES);
    let msg = *random.pick(&MESSAGES);
    let time_ms = random.below(3_000);
    let bytes = random.below(9_000);
    let duration = format!("{time_ms}ms");
    let size = format!("{bytes}{}", random.pick(&["B", "kB", "KiB"]));
    let user = *random.pick(&["alice", "bob", "root"]);
    let address = format!("192.0.2.{}", random.below(6));
    // The ratio is different in every line, so that `topk` over it has no ties.
    let ratio = random.unit();
    let logfmt = format!(
        "level={level} msg={} method={method} path={} status={status} duration={duration} size={size} ratio={ratio}",
        json!(msg),
        json!(path),
    );
    match app {
        "api" if random.percent(12) => (*random.pick(&ODD_JSON)).to_owned(),
        "api" => json!({
            "level": level, "msg": msg, "method": method, "path": path, "status": status, "duration": duration, "size": size,
            "ratio": ratio, "user": {"name": user, "address": {"ip": address}}, "tags": [method, {"n": bytes % 3}], "ok": status < 400,
        })
        .to_string(),
        "worker" if random.percent(12) => (*random.pick(&ODD_LOGFMT)).to_owned(),
        "nginx" if random.percent(50) => json!({
            "remote_addr": address, "request_uri": path, "status": status.to_string(), "body_bytes_sent": bytes.to_string(),
            "request_time": (time_ms as f64 / 1e3).to_string(), "duration_ms": time_ms, "host": user, "message": msg,
        })
        .to_string(),
        "nginx" => format!(
            r#"{address} - - [01/Jan/2026:00:00:00 +0000] "{method} {path} HTTP/1.1" {status} {bytes} "-" "curl/8.5.0" {duration}"#
        ),
        "packed" if random.percent(15) => json!({"container": user, "status": status}).to_string(),
        // The line has a field for the level. Without it, the results would differ: Loki would find no level, and
        // Quorate would use the level inside `_entry`.
        "packed" => json!({
            "_entry": logfmt, "container": user, "service_name": "inner", "n": 1, "severity": level,
        })
        .to_string(),
        "console" => match random.below(6) {
            0 => format!("\x1b[1;31m{level}\x1b[0m {msg} \x1b[38;5;42m{duration}\x1b[m"),
            3.. => {
                let events = [
                    format!("Failed password for invalid user {user} from {address} port {time_ms} ssh2"),
                    format!("Failed password for {user} from {address} port {time_ms} ssh2"),
                    format!("Accepted password for {user} from {address} port {time_ms} ssh2"),
                    format!("Connection closed by authenticating user {user} {address} port {time_ms}"),
                    format!("pam_unix(sshd:session): session opened for user {user}(uid=0) by (uid=0)"),
                ];
                format!("sshd[{bytes}]: {}", random.pick(&events))
            }
            2 => format!("[{}] {msg}\njava.io.IOException: {path}\n\tat A.b(A.java:{status})", level.to_uppercase()),
            1 => format!("{msg} <{user}> took {duration} "),
        },
        _ => logfmt,
    }
}

/// Encodes an OTLP `ResourceLogs` with one record. The record's optional fields are chosen at random, with the line's
/// timestamp as the seed.
fn resource_logs(line: &Line) -> Vec<u8> {
    let resource = [
        attribute(1, "service.name", &text(APPS[OTLP])),
        attribute(1, "k8s.pod.name", &text(&format!("shop-{}", line.stream))),
        attribute(1, "host.cpu.count", &integer(2)),
    ];
    let random = &mut Random::new(line.time_ns % (LENGTH_S * SECOND_NS));
    let mut record = [
        &[0x09][..],
        &line.time_ns.to_le_bytes(),
        &message(5, &[&text(&line.text)]),
    ]
    .concat();
    if random.percent(70) {
        let (number, name) = *random.pick(&[(9, "INFO"), (13, "Warning"), (17, "ERROR"), (21, "")]);
        record.extend([&[0x10, number][..], &message(3, &[name.as_bytes()])].concat());
    }
    if random.percent(50) {
        record.extend(attribute(
            6,
            "http.status_code",
            &integer(*random.pick(&STATUSES)),
        ));
        record.extend(attribute(
            6,
            "peer",
            &message(6, &[&attribute(1, "host.name", &text("db"))]),
        ));
        record.extend(message(9, &[&u128::from(random.bits()).to_be_bytes()]));
        record.extend(message(10, &[&random.bits().to_be_bytes()]));
    }
    let scope = message(1, &[&text("shop.logger")]);
    message(
        1,
        &[
            &message(1, &[&resource.concat()]),
            &message(2, &[&scope, &message(2, &[&record])]),
        ],
    )
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn only_lines_of_dev_share_a_time_and_none_repeats_another() {
        let Data(lines) = Data::generate(1, 7_200);
        let times = |lines: &[Line]| BTreeSet::from_iter(lines.iter().map(|line| line.time_ns)).len();
        let others = Vec::from_iter(lines.iter().filter(|line| line.stream % 3 != 2).cloned());
        assert_eq!(times(&others), others.len());
        assert!(times(&lines) < lines.len() - 50);
        let distinct = BTreeSet::from_iter(lines.iter().map(|line| (line.time_ns, &line.text)));
        assert_eq!(distinct.len() as u64, LENGTH_S);
    }
}
