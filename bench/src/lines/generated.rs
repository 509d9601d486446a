//! A deterministic load of lines from 200 pods of 20 services.

use jiff::civil::DateTime;
use jiff::tz::Offset;

use super::{Line, Source};
use crate::random::Random;

/// The names of the services. The first services write the most lines.
const SERVICES: &str = "checkout gateway scheduler billing cart storefront indexer inventory search media mailer \
    shipping auth admin exporter ledger reviews docs janitor reports";
const PODS_PER_SERVICE: usize = 10;
/// A service that writes JSON. It has about a tenth of the lines.
pub(crate) const JSON_SERVICE: &str = "checkout";
/// One line in [`RARE`] has this word.
pub(crate) const RARE_WORD: &str = "deadlock";
/// One line in [`RARE`] has this text in the middle of a word.
pub(crate) const RARE_PART: &str = "currentModif";
pub(crate) const RARE: u64 = 50_000;
const RESOURCES: [&str; 8] = [
    "products", "carts", "orders", "users", "search", "payments", "reviews", "stock",
];
const AGENTS: [&str; 6] = [
    "Mozilla/5.0 (Windows NT 10.0; Win64; x64) Chrome/126.0.0.0 Safari/537.36",
    "okhttp/4.12.0",
    "Mozilla/5.0 (iPhone; CPU iPhone OS 17_5 like Mac OS X) Mobile/15E148",
    "Go-http-client/2.0",
    "Mozilla/5.0 (X11; Linux x86_64; rv:127.0) Gecko/20100101 Firefox/127.0",
    "curl/8.5.0",
];
const FRAMES: [&str; 8] = [
    "java.base/java.lang.Thread.run(Thread.java:1583)",
    "java.base/java.util.concurrent.ThreadPoolExecutor.runWorker(ThreadPoolExecutor.java:1144)",
    "org.apache.catalina.core.StandardWrapperValve.invoke(StandardWrapperValve.java:167)",
    "org.springframework.web.servlet.DispatcherServlet.doDispatch(DispatcherServlet.java:1089)",
    "com.shop.web.OrderController.submit(OrderController.java:74)",
    "com.shop.core.OrderService.place(OrderService.java:212)",
    "com.shop.store.OrderRepository.save(OrderRepository.java:58)",
    "com.zaxxer.hikari.pool.HikariPool.getConnection(HikariPool.java:181)",
];

/// The numbers of distinct e-mail addresses and of distinct paths in [`Formats::Json`].
const ADDRESSES: u64 = 20_000;
const PATHS: u64 = 5_000;
const BASE64: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";

/// What the services write.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Formats {
    /// JSON, nginx's format, logfmt and Java's format, by service. Only numbers and ids vary within a message.
    Mixed,
    /// JSON with 15 fields, three of which are strings that vary: a request id, an e-mail address and a path.
    Json,
}

/// Generated lines at roughly even intervals. Each line depends only on the seed and its number, so lines needn't be
/// kept in memory.
#[derive(Debug)]
pub(crate) struct Generated {
    formats: Formats,
    seed: u64,
    count: u64,
    start_ns: u64,
    interval_ns: u64,
    streams: Vec<String>,
}

impl Generated {
    /// `count` lines in the `length_ns` after `start_ns`.
    pub(crate) fn new(seed: u64, count: u64, start_ns: u64, length_ns: u64) -> Generated {
        let mut random = Random::new(seed);
        let mut streams = Vec::new();
        for service in SERVICES.split(' ') {
            let replica_set = random.bits() >> 28;
            for _ in 0..PODS_PER_SERVICE {
                let pod = format!("{service}-{replica_set:09x}-{:05x}", random.bits() >> 44);
                streams.push(format!(
                    r#"{{namespace="shop", pod="{pod}", service_name="{service}"}}"#
                ));
            }
        }
        Generated {
            formats: Formats::Mixed,
            seed: random.bits(),
            count,
            start_ns,
            interval_ns: (length_ns / count.max(1)).max(1),
            streams,
        }
    }

    pub(crate) fn with_formats(self, formats: Formats) -> Generated {
        Generated { formats, ..self }
    }

    /// Returns the first trace id that occurs in line `number` or later. Each trace id occurs in only one line.
    pub(crate) fn id_from(&self, number: u64) -> String {
        let id = |number| Some(self.line(number).text.split_once(r#""trace_id":""#)?.1[..32].to_owned());
        (number..).find_map(id).unwrap_or_default()
    }
}

impl Source for Generated {
    fn streams(&self) -> &[String] {
        &self.streams
    }

    fn count(&self) -> u64 {
        self.count
    }

    fn line(&self, number: u64) -> Line {
        let random = &mut Random::new(Random::new(self.seed ^ number).bits());
        let time_ns = self.start_ns + number * self.interval_ns + random.below(self.interval_ns);
        let time = jiff::Timestamp::from_nanosecond(time_ns.into()).unwrap_or_default();
        let time = Offset::UTC.to_datetime(time);
        let services = self.streams.len() / PODS_PER_SERVICE;
        let usual = (random.unit().powf(1.25) * services as f64) as usize;
        let (service, text) = match (number % RARE, usual % 4) {
            (1_000, _) => (usual / 4 * 4 + 2, rare_word(time, random)),
            (2_000, _) => (
                usual / 4 * 4 + 3,
                failure(time, "java.util.ConcurrentModificationException", random),
            ),
            _ if self.formats == Formats::Json => (usual, json_with_strings(time, random)),
            (_, 0) => (usual, json(time, random)),
            (_, 1) => (usual, nginx(time, random)),
            (_, 2) => (usual, logfmt(time, random)),
            _ => (usual, java(time, random)),
        };
        Line {
            stream: service * PODS_PER_SERVICE + random.below(PODS_PER_SERVICE as u64) as usize,
            time_ns,
            text,
            metadata: Vec::new(),
        }
    }
}

/// A number below `bound`. Small ones are the most frequent.
fn skewed(random: &mut Random, bound: u64) -> u64 {
    (random.unit().powi(3) * bound as f64) as u64
}

fn popular<T: Copy>(random: &mut Random, from: &[T]) -> T {
    from[skewed(random, from.len() as u64) as usize]
}

fn status(random: &mut Random) -> u16 {
    if random.percent(85) {
        200
    } else {
        popular(random, &[304, 201, 404, 302, 401, 500, 503])
    }
}

fn nginx(time: DateTime, random: &mut Random) -> String {
    // A client always has the same address and user agent.
    let client = Random::new(skewed(random, 5_000)).bits();
    let [a, b, c, d, agent, ..] = client.to_le_bytes();
    format!(
        r#"{}.{b}.{c}.{d} - - [{} +0000] "{} /api/v1/{}/{} HTTP/1.1" {} {} "{}" "{}" {:.3}"#,
        a % 200 + 11,
        time.strftime("%d/%b/%Y:%H:%M:%S"),
        popular(random, &["GET", "GET", "GET", "POST", "PUT"]),
        popular(random, &RESOURCES),
        skewed(random, 100_000),
        status(random),
        150 + skewed(random, 20_000),
        popular(
            random,
            &["https://shop.example.com/", "-", "https://shop.example.com/cart"]
        ),
        AGENTS[usize::from(agent) % AGENTS.len()],
        (1 + skewed(random, 900)) as f64 / 1e3,
    )
}

fn level_and_message(status: u16) -> (&'static str, &'static str) {
    match status {
        500.. => ("error", "upstream request failed"),
        400.. => ("warn", "request rejected"),
        _ => ("info", "request completed"),
    }
}

fn json(time: DateTime, random: &mut Random) -> String {
    let status = status(random);
    let (level, message) = level_and_message(status);
    format!(
        r#"{{"time":"{time:.3}Z","level":"{level}","msg":"{message}","trace_id":"{:016x}{:016x}","route":"/api/v1/{}","status":{status},"duration_ms":{:.1},"user":"u{}"}}"#,
        random.bits(),
        random.bits(),
        popular(random, &RESOURCES),
        (5 + skewed(random, 9_000)) as f64 / 10.0,
        skewed(random, 50_000),
    )
}

fn json_with_strings(time: DateTime, random: &mut Random) -> String {
    let status = status(random);
    let (level, message) = level_and_message(status);
    let trace_id = format!("{:016x}{:016x}", random.bits(), random.bits());
    let request_id = request_id(random);
    let method = popular(random, &["GET", "GET", "GET", "POST", "PUT"]);
    let path = path(random.below(PATHS));
    let duration_ms = (5 + skewed(random, 9_000)) as f64 / 10.0;
    let bytes = 150 + skewed(random, 20_000);
    let user = random.below(ADDRESSES);
    let email = email_address(user);
    let [a, b, c, ..] = Random::new(user).bits().to_le_bytes();
    let cache = popular(random, &["miss", "hit"]);
    let fields = [
        format!(r#""time":"{time:.3}Z","level":"{level}","logger":"http.server","msg":"{message}""#),
        format!(r#""trace_id":"{trace_id}","request_id":"{request_id}""#),
        format!(r#""method":"{method}","path":"{path}","status":{status}"#),
        format!(r#""duration_ms":{duration_ms:.1},"bytes":{bytes},"cache":"{cache}""#),
        format!(r#""user":"{email}","client_ip":"10.{a}.{b}.{c}","version":"2.14.1""#),
    ];
    format!("{{{}}}", fields.join(","))
}

/// Returns 16 random bytes in base64.
fn request_id(random: &mut Random) -> String {
    let id: String = (0..22).map(|_| char::from(*random.pick(BASE64))).collect();
    // Keep "error" out of ids, because one query counts the lines with that text. Quorate would find it within an id,
    // but VictoriaLogs matches only whole words.
    id.replace("error", "Error")
}

/// Returns the e-mail address of the user with this number.
fn email_address(user: u64) -> String {
    let random = &mut Random::new(user);
    let domain = popular(random, &["example.com", "example.org", "mail.example.net"]);
    format!("{}.{}@{domain}", word(random), word(random))
}

/// Returns the path with this number.
fn path(number: u64) -> String {
    let random = &mut Random::new(!number);
    let resource = popular(random, &RESOURCES);
    format!("/api/v1/{resource}/{}-{}", word(random), word(random))
}

/// Makes up a word of two to four syllables.
fn word(random: &mut Random) -> String {
    let mut word = String::new();
    for _ in 0..2 + random.below(3) {
        word.push(char::from(*random.pick(b"bdfghklmnprstvz")));
        word.push(char::from(*random.pick(b"aeiou")));
    }
    word
}

fn logfmt(time: DateTime, random: &mut Random) -> String {
    let queue = popular(random, &RESOURCES);
    let job = skewed(random, 1_000_000);
    let rest = match random.below(100) {
        0..55 => format!(
            r#"info caller=worker.go:142 msg="job finished" queue={queue} job={job} attempt=1 items={} duration={:.2}ms"#,
            skewed(random, 500),
            skewed(random, 200_000) as f64 / 100.0,
        ),
        55..85 => format!(
            r#"debug caller=cache.go:88 msg="cache lookup" key={queue}:{job} hit={} size={}"#,
            random.percent(80),
            skewed(random, 65_536),
        ),
        85..96 => format!(
            r#"warn caller=retry.go:51 msg="job will be retried" queue={queue} job={job} attempt={} backoff={}s"#,
            2 + skewed(random, 4),
            1 << skewed(random, 6),
        ),
        _ => format!(
            r#"error caller=worker.go:171 msg="job failed" queue={queue} job={job} err="dial tcp 10.2.{}.{}:5432: i/o timeout""#,
            random.below(4),
            random.below(250),
        ),
    };
    format!("ts={time:.6}Z level={rest} component=queue-runner")
}

fn rare_word(time: DateTime, random: &mut Random) -> String {
    let job = random.below(1_000_000);
    format!(r#"ts={time:.6}Z level=error caller=tx.go:203 msg="{RARE_WORD} detected" job={job}"#)
}

fn uuid(random: &mut Random) -> String {
    let high = random.bits();
    let low = random.bits();
    format!(
        "{:08x}-{:04x}-4{:03x}-{:04x}-{:012x}",
        high >> 32,
        (high >> 16) & 0xffff,
        high & 0xfff,
        (low >> 50) | 0x8000,
        low & 0xffff_ffff_ffff
    )
}

fn java_line(time: DateTime, level: &str, message: &str, random: &mut Random) -> String {
    let date = time.date();
    let thread = 1 + random.below(20);
    format!(
        "{date} {:.3} {level:5} [http-nio-8080-exec-{thread}] {message}",
        time.time()
    )
}

fn java(time: DateTime, random: &mut Random) -> String {
    let message = match random.below(100) {
        0..45 => format!(
            "c.s.core.OrderService - Placed order {} for customer {} with {} items",
            uuid(random),
            skewed(random, 50_000),
            1 + skewed(random, 12),
        ),
        45..70 => format!(
            "c.s.pay.PaymentClient - Payment {} of {:.2} EUR was authorized in {} ms",
            uuid(random),
            skewed(random, 50_000) as f64 / 100.0,
            20 + skewed(random, 800),
        ),
        70..98 => format!(
            "c.s.store.StockRepository - Reserved {} of product {} in warehouse {}",
            1 + skewed(random, 5),
            skewed(random, 100_000),
            random.below(12),
        ),
        _ => {
            let exceptions = [
                "java.net.SocketTimeoutException: Read timed out",
                "java.sql.SQLTransientConnectionException: Connection is not available",
                "java.lang.IllegalStateException: The order is already closed",
            ];
            return failure(time, popular(random, &exceptions), random);
        }
    };
    java_line(time, "INFO", &message, random)
}

fn failure(time: DateTime, exception: &str, random: &mut Random) -> String {
    let order = uuid(random);
    let mut message = format!("c.s.web.OrderController - Unexpected error in order {order}\n{exception}");
    for frame in FRAMES[..5 + random.below(4) as usize].iter().rev() {
        message.extend(["\n\tat ", frame]);
    }
    java_line(time, "ERROR", &message, random)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use serde_json::{Map, Value};

    use super::*;
    use crate::lines::{SECOND_NS, plain_and_zstd_bytes};

    #[test]
    fn the_load_has_its_size_its_order_and_what_is_searched_for() {
        let load = |seed| Generated::new(seed, 5_000, 86_400 * SECOND_NS, 6 * SECOND_NS);
        let one = load(1);
        let id = load(1).id_from(77);
        let lines = Vec::from_iter((0..one.count()).map(|number| one.line(number)));
        assert_eq!(lines[9], load(1).line(9));
        assert_ne!(lines[9], load(2).line(9));
        assert!(lines.is_sorted_by(|a, b| a.time_ns < b.time_ns));
        for rare in [RARE_WORD, RARE_PART, &id] {
            assert_eq!(
                lines.iter().filter(|line| line.text.contains(rare)).count(),
                1,
                "{rare}"
            );
        }
        assert!(lines[1_000].text.starts_with("ts=1970-01-02T00:00:01.20"));
        let (plain, _) = plain_and_zstd_bytes(&one, 0..5_000).unwrap();
        assert!((165.0..177.0).contains(&plain), "{plain}");
        assert_eq!(one.streams().len(), 200);
        assert!(one.request(4, &|_| true).is_some() && one.request(5, &|_| true).is_none());
    }

    #[test]
    fn lines_of_json_have_strings_that_vary() {
        let load = Generated::new(1, 1_000, 0, SECOND_NS).with_formats(Formats::Json);
        let parse = |number| serde_json::from_str(&load.line(number).text).unwrap();
        let lines: Vec<Map<String, Value>> = (0..load.count()).map(parse).collect();
        assert!(lines.iter().all(|line| line.len() == 15));
        let different = |field: &str| {
            let values = lines.iter().map(|line| line[field].as_str().unwrap());
            values.collect::<BTreeSet<_>>().len()
        };
        assert_eq!(different("request_id"), 1_000);
        for field in ["user", "path"] {
            assert!((850..1_000).contains(&different(field)), "{field}");
        }
        assert_eq!(load.id_from(7), lines[7]["trace_id"]);
    }
}
