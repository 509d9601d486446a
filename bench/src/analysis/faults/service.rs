//! The services of a small shop, each a process of its own. Every metric is measured. Sleeps stand for the time that
//! a disk or another company would take.
//!
//! ```text
//! frontend ─┬─ catalog ─┬─ cache
//!           │           └─ database
//!           ├─ search
//!           └─ orders ──┬─ inventory ── database
//!                       ├─ payments
//!                       ├─ database, through a pool
//!                       └─ mailer, which has a queue
//! importer ─── database
//! ```

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::File;
use std::io::{Error, Read as _, Result, Write as _};
use std::net::{SocketAddr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::thread::{sleep, spawn};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use rustix::process::{Resource, Rlimit, setrlimit};

use super::causes::{self, Cause, Effect, Logged};
use super::http::{self, Client};
use super::logger::Logger;
use super::metrics::Metrics;
use super::sync::{Shared, Slots};
use crate::random::Random;

/// The names of the services. Each is listed after the services that it calls.
pub(super) const SERVICES: [&str; 10] = [
    "database",
    "cache",
    "search",
    "payments",
    "mailer",
    "inventory",
    "importer",
    "catalog",
    "orders",
    "frontend",
];
/// The number of popular products, which most visitors look at. They are in the cache from the start.
const POPULAR: u64 = 200;
const MAX_OPEN_FILES: u64 = 96;
const IMPORTERS_IN_A_SURGE: usize = 24;
const JOB_PERIOD: Duration = Duration::from_secs(30);

/// A behaviour that can be switched on in a running service.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, clap::ValueEnum)]
pub(super) enum Switch {
    SlowBank,
    BadRelease,
    LeakConnections,
    HoldLock,
    FlushCache,
    LeakFiles,
    Surge,
    StallQueue,
    /// Harmless: the service logs each request in detail.
    Verbose,
    /// Harmless: the service allocates a few megabytes, and frees them when this is switched off.
    Buffers,
    /// Harmless: the service writes a file in the background.
    Backup,
    /// Harmless: the service logs its startup messages again, as after a deployment.
    Deploy,
}

#[derive(Debug, clap::Args)]
pub(in crate::analysis) struct Args {
    name: String,
    /// The folder for the service's files.
    folder: PathBuf,
    seed: u64,
    /// The services that this service may call, as `NAME=ADDRESS`.
    peers: Vec<String>,
}

#[derive(Debug)]
struct Service {
    name: String,
    folder: PathBuf,
    metrics: Metrics,
    peers: BTreeMap<String, Client>,
    switches: Shared<HashSet<Switch>>,
    random: Shared<Random>,
    log: File,
    logger: Logger,
    cause: Shared<Option<Cause>>,
    /// The service's limited resource: workers for the database, pooled connections for `orders`, and queue entries for
    /// the mailer.
    slots: Slots,
    /// The entries of the cache, or the stock of the inventory.
    table: Shared<HashMap<String, String>>,
    leaked: Shared<Vec<File>>,
}

/// Runs a service and prints its address. Then reads standard input until it is closed: each line names a switch to
/// toggle or a cause to activate.
pub(in crate::analysis) fn run(args: &Args) -> anyhow::Result<()> {
    setrlimit(
        Resource::Nofile,
        Rlimit {
            current: Some(MAX_OPEN_FILES),
            maximum: Some(MAX_OPEN_FILES),
        },
    )?;
    std::fs::create_dir_all(args.folder.join("data"))?;
    std::fs::write(args.folder.join("data/pages"), "a page\n".repeat(500))?;
    let mut peers = BTreeMap::new();
    for peer in &args.peers {
        let (name, address) = peer.split_once('=').context("a peer is NAME=ADDRESS")?;
        peers.insert(
            name.to_owned(),
            Client::new(address.parse::<SocketAddr>()?, &args.name),
        );
    }
    let service = Arc::new(Service {
        name: args.name.clone(),
        folder: args.folder.clone(),
        metrics: Metrics::new()?,
        peers,
        switches: Shared::default(),
        random: Shared::new(Random::new(args.seed)),
        log: File::create(args.folder.join("log"))?,
        logger: Logger::new(&args.name, &args.folder, !args.seed)?,
        cause: Shared::default(),
        slots: Slots::new(match args.name.as_str() {
            "database" => 4,
            "orders" => 8,
            _ => 20,
        }),
        table: Shared::new(
            (0..POPULAR)
                .map(|key| (key.to_string(), "a product".to_owned()))
                .collect(),
        ),
        leaked: Shared::default(),
    });
    let listener = TcpListener::bind("127.0.0.1:0")?;
    println!("{}", listener.local_addr()?);
    let server = service.clone();
    let worker = service.clone();
    spawn(move || http::serve(&listener, move |path, caller| server.respond(path, caller)));
    spawn(move || worker.work_in_background());
    for line in std::io::stdin().lines() {
        let line = line?;
        if let Some(cause) = causes::all().find(|cause| cause.name == line) {
            service.begin(cause);
            continue;
        }
        let switch = <Switch as clap::ValueEnum>::from_str(&line, false).map_err(anyhow::Error::msg)?;
        let mut switches = service.switches.lock();
        if !switches.remove(&switch) {
            switches.insert(switch);
        }
        service.log_switch(switch, switches.contains(&switch));
        if switch == Switch::Surge {
            for importer in std::iter::repeat_n(service.clone(), IMPORTERS_IN_A_SURGE) {
                spawn(move || {
                    while importer.is_on(Switch::Surge) {
                        importer.import();
                    }
                });
            }
        }
    }
    Ok(())
}

impl Service {
    fn is_on(&self, switch: Switch) -> bool {
        self.switches.lock().contains(&switch)
    }

    fn below(&self, bound: u64) -> u64 {
        self.random.lock().below(bound)
    }

    fn log_switch(&self, switch: Switch, is_on: bool) {
        let message = match (switch, is_on) {
            (Switch::Deploy, _) => return self.logger.start(None),
            (Switch::Verbose, true) => "the level of the log is now verbose",
            (Switch::Verbose, false) => "the level of the log is normal again",
            (Switch::Buffers, true) => "reserved # buffers for uploads",
            (Switch::Buffers, false) => "released the buffers for uploads",
            (Switch::Backup, true) => "backup # of SERVICE started",
            (Switch::Backup, false) => "backup # of SERVICE finished after # s",
            _ => return,
        };
        self.logger.log("info", message);
    }

    fn begin(&self, cause: Cause) {
        match cause.logged {
            Logged::Once => self.logger.log(cause.level, cause.message),
            Logged::AtStart => self.logger.start(Some((cause.level, cause.message))),
            Logged::Always | Logged::MoreOften => {}
        }
        *self.cause.lock() = Some(cause);
    }

    /// If a cause is active, makes about 70 % of the requests fail or slow down. The response doesn't reveal the cause
    /// to the caller.
    fn suffer(&self) -> Result<()> {
        let usual =
            causes::all().filter(|cause| cause.culprit == self.name && cause.logged == Logged::MoreOften);
        for cause in usual.filter(|_| self.below(50) == 0) {
            self.logger.log(cause.level, cause.message);
        }
        let begun = *self.cause.lock();
        let Some(cause) = begun.filter(|_| self.below(10) < 7) else {
            return Ok(());
        };
        if matches!(cause.logged, Logged::Always | Logged::MoreOften) {
            self.logger.log(cause.level, cause.message);
        }
        if cause.effect == Effect::Fail {
            return Err(Error::other("internal server error"));
        }
        self.take_about(600);
        Ok(())
    }

    /// Sleeps for a random time between half and one and a half times `ms`.
    fn take_about(&self, ms: u64) {
        sleep(Duration::from_micros(ms * 500 + self.below(ms * 1_000)));
    }

    fn timed<T>(&self, histogram: &'static str, labels: &str, work: impl FnOnce() -> T) -> T {
        let began = Instant::now();
        let result = work();
        self.metrics.observe(histogram, labels, began.elapsed());
        result
    }

    /// Counts an outcome. The series for success and for failure are both created with the first outcome, so that a
    /// rate sees the first failure.
    fn count<T>(&self, counter: &'static str, labels: &str, result: &Result<T>) {
        for (code, happened) in [(200, result.is_ok()), (500, result.is_err())] {
            self.metrics
                .add(counter, &format!("{labels},code=\"{code}\""), f64::from(happened));
        }
    }

    fn call(&self, peer: &str, path: &str) -> Result<String> {
        let client = self.peers.get(peer).ok_or_else(|| Error::other("no such peer"))?;
        let labels = format!("peer={peer:?}");
        let began = Instant::now();
        let result = self.timed("http_client_request_duration_seconds", &labels, || {
            client.get(path)
        });
        self.count("http_client_requests_total", &labels, &result);
        self.logger.call(peer, &result, began.elapsed());
        result
    }

    fn respond(&self, path: &str, caller: &str) -> (u16, String) {
        let (route, key) = path.split_once('?').unwrap_or((path, ""));
        let result = if route == "/metrics" {
            self.scrape()
        } else {
            let labels = format!("route={route:?}");
            let began = Instant::now();
            self.metrics.add("http_requests_in_flight", "", 1.0);
            let result = self.timed("http_request_duration_seconds", &labels, || {
                self.suffer()?;
                self.handle(route, key)
            });
            self.logger.request(path, &result, began.elapsed());
            if self.is_on(Switch::Verbose) {
                self.logger
                    .log("debug", "read # bytes of headers, and wrote # bytes");
            }
            self.metrics.add("http_requests_in_flight", "", -1.0);
            self.count(
                "http_requests_total",
                &format!("{labels},caller={caller:?}"),
                &result,
            );
            let line = format!("{caller} {path} {}\n", result.is_ok())
                .repeat(if self.is_on(Switch::Verbose) { 10 } else { 1 });
            self.metrics.add(
                "log_written_bytes_total",
                "",
                (&self.log).write(line.as_bytes()).unwrap_or(0) as f64,
            );
            result
        };
        result.map_or_else(|error| (500, error.to_string()), |body| (200, body))
    }

    fn scrape(&self) -> Result<String> {
        match self.name.as_str() {
            "database" => self.metrics.set("db_workers_busy", self.slots.used() as f64),
            "orders" => self
                .metrics
                .set("db_pool_connections_in_use", self.slots.used() as f64),
            "mailer" => self.metrics.set("mail_queue_length", self.slots.used() as f64),
            "cache" => self.metrics.set("cache_entries", self.table.lock().len() as f64),
            _ => {}
        }
        self.metrics.render()
    }

    fn handle(&self, route: &str, key: &str) -> Result<String> {
        match (self.name.as_str(), route) {
            ("frontend", "/browse") => self.call("catalog", "/products"),
            ("frontend", "/search") => self.call("search", "/query"),
            ("frontend", "/checkout") => self.call("orders", "/order"),
            ("catalog", "/products") => self.list_products(),
            ("orders", "/order") => self.order(),
            ("search", "/query") => {
                self.take_about(15);
                // The bad release looks for half of its index in the wrong place.
                let is_wrong = self.is_on(Switch::BadRelease) && self.below(2) == 0;
                self.read_page(&mut File::open(self.folder.join(if is_wrong {
                    "pages"
                } else {
                    "data/pages"
                }))?)
            }
            ("cache", "/get") => {
                let value = self.table.lock().get(key).cloned();
                self.metrics
                    .add("cache_hits_total", "", f64::from(value.is_some()));
                self.metrics
                    .add("cache_misses_total", "", f64::from(value.is_none()));
                Ok(value.unwrap_or_default())
            }
            ("cache", "/set") => Ok(self
                .table
                .lock()
                .insert(key.to_owned(), "a product".to_owned())
                .unwrap_or_default()),
            ("database", "/read" | "/write") => {
                self.timed("db_worker_wait_seconds", "", || {
                    self.slots.take(Duration::from_secs(2))
                })?;
                self.take_about(if route == "/read" { 100 } else { 8 });
                self.slots.give_back();
                match route {
                    "/read" => self.read_page(&mut File::open(self.folder.join("data/pages"))?),
                    _ => self.append("data/rows", "a row\n"),
                }
            }
            ("inventory", "/reserve") => {
                let mut stock = self.timed("lock_wait_seconds", "", || self.table.lock());
                stock.insert(key.to_owned(), "reserved".to_owned());
                drop(stock);
                self.call("database", "/write")
            }
            ("payments", "/charge") => {
                self.take_about(if self.is_on(Switch::SlowBank) { 450 } else { 25 });
                self.append("data/journal", "a payment\n")
            }
            ("mailer", "/send") => self
                .slots
                .take(Duration::from_millis(700))
                .map(|()| String::new()),
            _ => Err(Error::other("no such route")),
        }
    }

    fn read_page(&self, file: &mut File) -> Result<String> {
        self.metrics
            .add("file_read_bytes_total", "", file.read(&mut [0; 1_024])? as f64);
        Ok("a page".to_owned())
    }

    fn append(&self, name: &str, text: &str) -> Result<String> {
        let mut file = File::options()
            .create(true)
            .append(true)
            .open(self.folder.join(name))?;
        file.write_all(text.as_bytes())?;
        self.metrics
            .add("file_written_bytes_total", "", text.len() as f64);
        Ok(String::new())
    }

    fn list_products(&self) -> Result<String> {
        let mut template = File::open(self.folder.join("data/pages"))?;
        let page = self.read_page(&mut template)?;
        if self.is_on(Switch::LeakFiles) {
            self.leaked.lock().push(template);
        }
        for _ in 0..3 {
            let key = self.below(if self.below(100) == 0 { u64::MAX } else { POPULAR });
            if self.call("cache", &format!("/get?{key}"))?.is_empty() {
                self.call("database", "/read")?;
                self.call("cache", &format!("/set?{key}"))?;
            }
        }
        Ok(page)
    }

    fn order(&self) -> Result<String> {
        self.call("inventory", &format!("/reserve?{}", self.below(POPULAR)))?;
        self.call("payments", "/charge")?;
        self.timed("db_pool_wait_seconds", "", || {
            self.slots.take(Duration::from_millis(700))
        })?;
        let written = self.call("database", "/write");
        if !self.is_on(Switch::LeakConnections) {
            self.slots.give_back();
        }
        written?;
        self.call("mailer", "/send")
    }

    fn import(&self) {
        let is_done = self.call("database", "/read").is_ok();
        self.metrics.add("imported_rows_total", "", f64::from(is_done));
    }

    fn work_in_background(&self) {
        let mut buffers = Vec::new();
        let mut next_job = Instant::now() + JOB_PERIOD * self.below(100) as u32 / 100;
        loop {
            if Instant::now() >= next_job {
                self.logger.periodic_job();
                next_job += JOB_PERIOD;
            }
            self.take_about(if self.name == "mailer" { 100 } else { 300 });
            match self.name.as_str() {
                "importer" if self.below(3) == 0 => self.import(),
                "cache" if self.is_on(Switch::FlushCache) => self.table.lock().clear(),
                "inventory" if self.is_on(Switch::HoldLock) => {
                    let _stock = self.table.lock();
                    self.take_about(900);
                }
                "mailer" if !self.is_on(Switch::StallQueue) => {
                    for _ in 0..self.slots.used() {
                        self.slots.give_back();
                        self.metrics.add("mails_sent_total", "", 1.0);
                    }
                }
                _ => {}
            }
            buffers.resize(if self.is_on(Switch::Buffers) { 2 << 20 } else { 0 }, 1_u8);
            buffers.shrink_to_fit();
            let is_backed_up =
                self.is_on(Switch::Backup) && self.append("backup", &"a row\n".repeat(500)).is_ok();
            self.metrics
                .add("backup_chunks_total", "", f64::from(is_backed_up));
        }
    }
}
