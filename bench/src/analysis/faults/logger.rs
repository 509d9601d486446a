//! What the services log: requests, ordinary errors, a periodic job and starts, each in the format of its framework.

use std::fs::File;
use std::io::{Result, Write as _};
use std::path::Path;
use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;

use super::sync::Shared;
use crate::random::Random;

/// The file to which all services append their lines, in JSON Lines format. It is next to the services' folders.
pub(super) const LINES_FILE: &str = "lines";
/// The duration above which a request or a call is logged as slow.
const SLOW: Duration = Duration::from_millis(300);
const USERS: [&str; 9] = [
    "ann", "bob", "carla", "deniz", "emil", "fatma", "gus", "hana", "ivo",
];

/// The messages that healthy requests log besides their access line. Each has a frequency per 1,000 requests, a level
/// and a text. The rarest messages often look like new patterns by chance.
const ORDINARY: [(u64, &str, &str); 9] = [
    (100, "info", "session of USER refreshed for # s"),
    (20, "warn", "client 10.2.#.#:# closed the connection early"),
    (
        10,
        "error",
        "failed to parse the header accept-language at byte #",
    ),
    (5, "warn", "token of USER expires in # s"),
    (3, "error", "could not export # spans: context deadline exceeded"),
    (1, "warn", "the clock has jumped by # ms"),
    (1, "info", "grew the pool of buffers to # KiB"),
    (1, "error", "write to 10.2.#.#:# failed: broken pipe"),
    (1, "info", "rotated the key of sessions to version #"),
];

const START: [(&str, &str); 7] = [
    ("info", "received SIGTERM, draining # connections"),
    ("info", "starting SERVICE version 2.#.#"),
    ("info", "loaded # settings from /etc/SERVICE/config.yml"),
    ("warn", "the option keepalive_ms is deprecated"),
    ("info", "connected to the registry at 10.0.#.#:8500"),
    ("info", "warmed up in # ms"),
    ("info", "listening on 0.0.0.0:#"),
];

#[derive(Debug)]
pub(super) struct Logger {
    service: String,
    file: File,
    random: Shared<Random>,
}

impl Logger {
    /// Opens the shared log file, which is next to `folder`, the service's own folder.
    pub(super) fn new(service: &str, folder: &Path, seed: u64) -> Result<Logger> {
        let path = folder.with_file_name(LINES_FILE);
        Ok(Logger {
            service: service.to_owned(),
            file: File::options().create(true).append(true).open(path)?,
            random: Shared::new(Random::new(seed)),
        })
    }

    fn below(&self, bound: u64) -> u64 {
        self.random.lock().below(bound)
    }

    /// Logs a message, in which each `#` becomes a number, and `USER` and `SERVICE` become names.
    pub(super) fn log(&self, level: &str, message: &str) {
        let mut filled = String::new();
        for part in message.split_inclusive('#') {
            filled += &part.replace('#', &self.below(250).to_string());
        }
        let user = *self.random.lock().pick(&USERS);
        let message = filled.replace("USER", user).replace("SERVICE", &self.service);
        self.write(level, &message, None);
    }

    /// Writes one line. `request` is a route, a status and a duration in milliseconds.
    fn write(&self, level: &str, message: &str, request: Option<(&str, u16, u128)>) {
        let now = Timestamp::now();
        let id = format!("{:016x}", self.random.lock().bits());
        let text = match (self.service.as_str(), request) {
            ("frontend" | "orders" | "payments", None) => {
                json!({"level": level, "ts": now.to_string(), "msg": message, "trace": id}).to_string()
            }
            ("frontend" | "orders" | "payments", Some((path, status, ms))) => {
                json!({"level": level, "ts": now.to_string(), "msg": message, "path": path, "status": status, "ms": ms as u64})
                    .to_string()
            }
            ("catalog" | "cache" | "mailer", None) => format!("ts={now} level={level} msg={message:?} trace={id}"),
            ("catalog" | "cache" | "mailer", Some((path, status, ms))) => {
                format!("ts={now} level={level} msg={message:?} path={path} status={status} took={ms}ms")
            }
            (_, None) => format!("{now} {} [worker-{}] {message}", level.to_uppercase(), self.below(8)),
            (_, Some((path, status, ms))) => {
                format!("{now} {} 10.2.0.{} \"GET {path} HTTP/1.1\" {status} {ms}ms", level.to_uppercase(), self.below(250))
            }
        };
        // The line has no field for the level, so the node has to detect the level in the text.
        let line = json!({"time": now.to_string(), "service_name": self.service, "text": text});
        // A single write keeps the lines of different services from interleaving. An error such as a full disk is
        // ignored: the line is then missing, and the diagnosis counts as a miss.
        let _written = (&self.file).write(format!("{line}\n").as_bytes());
    }

    pub(super) fn request(&self, path: &str, result: &Result<String>, took: Duration) {
        for (per_thousand, level, message) in ORDINARY {
            if self.below(1_000) < per_thousand {
                self.log(level, message);
            }
        }
        let (level, status) = if result.is_ok() {
            ("info", 200)
        } else {
            ("error", 500)
        };
        self.write(level, "request handled", Some((path, status, took.as_millis())));
        if took > SLOW {
            self.log(
                "warn",
                &format!("slow request: {path} took {} ms", took.as_millis()),
            );
        }
    }

    pub(super) fn call(&self, peer: &str, result: &Result<String>, took: Duration) {
        match result {
            Err(error) => self.log("error", &format!("call to {peer} failed: {error}")),
            Ok(_) if took > SLOW => self.log("warn", &format!("call to {peer} took {} ms", took.as_millis())),
            Ok(_) => {}
        }
    }

    /// Logs the startup lines of a deployment. `among` is the level and message of an extra line that is logged among
    /// them.
    pub(super) fn start(&self, among: Option<(&str, &str)>) {
        let (early, late) = START.split_at(4);
        for (level, message) in early.iter().chain(&among).chain(late) {
            self.log(level, message);
        }
    }

    pub(super) fn periodic_job(&self) {
        self.log("info", "cleanup started");
        for _ in 0..20 {
            self.log("info", "removed the expired entry #");
        }
        self.log("warn", "cleanup could not remove # entries that are in use");
    }
}
