//! The real Alertmanager and Quorate send the same random groups of alerts to the same mocks. Their requests must be
//! equal, apart from [`DIFFERENCES`].

use std::collections::{BTreeMap, BTreeSet};
use std::net::TcpListener;
use std::process::{Command, Stdio};
use std::time::{Duration, Instant, SystemTime};

use aws_lc_rs::digest::{SHA256, digest};
use http::Method;
use quorate_alerting::notify::{NotifyConfig, Reason, TemplateFile, Verdict};
use quorate_test_support::number_from_env;
use serde_json::Value as Json;

use super::differences::{DIFFERENCES, Pair};
use super::groups::{self, EXTERNAL_URL, Group};
use super::mocks::{Mocks, Process, TIMEOUT, is_installed, say};

const PROGRAM: &str = "prometheus-alertmanager";
/// Templates that override the sender's name and the link to its page. Quorate's defaults for these differ from
/// Alertmanager's on purpose. Here both senders get the same templates, so that the surrounding texts can be compared.
const NAMES: &str = r#"{{ define "__alertmanager" }}Sender{{ end }}
{{ define "__alertmanagerURL" }}{{ .ExternalURL }}/page?receiver={{ .Receiver | urlquery }}{{ end }}"#;
/// The number of groups that are sent at once. It is limited because Alertmanager opens a connection for each
/// notification.
const GROUPS_AT_ONCE: usize = 50;

/// Requests in the order of their arrival, keyed by their `way`, which identifies the mock that received them, and by
/// the name of their alert group.
type Requests = BTreeMap<(String, String), Vec<Json>>;

fn now_ms() -> i64 {
    SystemTime::UNIX_EPOCH
        .elapsed()
        .unwrap()
        .as_millis()
        .try_into()
        .unwrap()
}

#[tokio::test]
async fn requests_equal_those_of_alertmanager() {
    if !is_installed(PROGRAM, PROGRAM, &["--version"]) {
        return;
    }
    let Some(mocks) = Mocks::start() else { return };
    let text = mocks.fill(include_str!("alertmanager.yml"));
    let names = TemplateFile {
        name: "names.tmpl".to_owned(),
        text: NAMES.to_owned(),
    };
    let config = NotifyConfig::read(&text, &[names]).unwrap();
    let (_process, address) = start_alertmanager(&mocks, &text).await;
    let both = Senders {
        mocks,
        config,
        address,
    };

    let count = number_from_env("QUORATE_ALERTMANAGER_GROUPS", 200)
        .try_into()
        .unwrap();
    let mut groups = groups::random(number_from_env("QUORATE_ALERTMANAGER_SEED", 1), count);
    let mut tally = Tally::default();
    both.compare(&mut groups, Reason::First, &mut tally).await;
    groups.retain(|group| group.ends);
    both.compare(&mut groups, Reason::AllResolved, &mut tally).await;
    tally.report(count, groups.len());
}

async fn start_alertmanager(mocks: &Mocks, config: &str) -> (Process, String) {
    let folder = mocks.folder.path();
    std::fs::write(folder.join("config.yml"), config).unwrap();
    std::fs::write(folder.join("names.tmpl"), NAMES).unwrap();
    let address = TcpListener::bind("127.0.0.1:0")
        .unwrap()
        .local_addr()
        .unwrap()
        .to_string();
    let child = Command::new("setpriv")
        .args(["--pdeathsig", "KILL", "--", PROGRAM])
        .args([
            "--config.file=config.yml",
            "--storage.path=.",
            "--cluster.listen-address=",
            "--log.level=error",
        ])
        .arg(format!("--web.listen-address={address}"))
        .arg(format!("--web.external-url={EXTERNAL_URL}"))
        .env("AWS_EC2_METADATA_DISABLED", "true")
        // Collect garbage less often. Alertmanager copies all templates for each text, and would otherwise spend most
        // of its time on garbage collection.
        .env("GOGC", "400")
        .env_remove("AWS_CA_BUNDLE")
        .current_dir(folder)
        .stdin(Stdio::null())
        .spawn();
    let mut process = Process(child.unwrap());
    let deadline = Instant::now() + TIMEOUT;
    while mocks
        .ask(Method::GET, format!("http://{address}/-/ready"), String::new())
        .await
        .is_none()
    {
        assert!(
            process.0.try_wait().unwrap().is_none() && Instant::now() < deadline,
            "Alertmanager didn't start"
        );
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    (process, address)
}

struct Senders {
    mocks: Mocks,
    config: NotifyConfig,
    /// Where Alertmanager listens.
    address: String,
}

impl Senders {
    async fn post(&self, group: &Group) {
        let url = format!("http://{}/api/v2/alerts", self.address);
        let answer = self
            .mocks
            .ask(Method::POST, url, group.posted().to_string())
            .await
            .unwrap();
        assert!(answer.status.is_success(), "{answer:?}");
    }

    /// Makes both senders notify that the groups fire or resolve, and compares their requests.
    async fn compare(&self, groups: &mut [Group], reason: Reason, tally: &mut Tally) {
        let integrations = |group: &Group| self.config.receivers[group.receiver].len();
        for batch in groups.chunks_mut(GROUPS_AT_ONCE) {
            for group in &mut *batch {
                match reason {
                    Reason::First => group.begin(now_ms()),
                    // The end time is in the future, so that Alertmanager has received all alerts of the group before
                    // they resolve.
                    _ => group.end(now_ms() + 1_000),
                }
                self.post(group).await;
            }
            tally.notifications += batch.iter().map(integrations).sum::<usize>();
            let deadline = Instant::now() + TIMEOUT;
            while self.delivered_by_alertmanager().await < tally.notifications {
                assert!(
                    Instant::now() < deadline,
                    "Alertmanager didn't send all notifications"
                );
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        }
        let groups = &*groups;
        let mut theirs = sort(self.mocks.taken().await, groups);
        for group in groups {
            let notification = group.notification(reason, now_ms());
            for index in 0..integrations(group) {
                let outcome = self
                    .mocks
                    .attempt(&self.config, index, &notification, TIMEOUT)
                    .await;
                assert_eq!(
                    outcome.verdict,
                    Verdict::Delivered,
                    "integration {index}, {}",
                    group.name
                );
            }
        }
        for (key, ours) in sort(self.mocks.taken().await, groups) {
            let mut theirs = theirs.remove(&key).unwrap_or_default();
            // Drop duplicate requests. On a busy machine, Alertmanager times out after 10 s and sends the same request
            // again.
            let mut seen = BTreeSet::new();
            theirs.retain(|request| seen.insert(request.to_string()));
            assert_eq!(ours.len(), theirs.len(), "the number of requests of {key:?}");
            for (ours, theirs) in ours.into_iter().zip(theirs) {
                tally.add(&key.0, Pair { ours, theirs });
            }
        }
        assert!(theirs.is_empty(), "only Alertmanager sent {:?}", theirs.keys());
    }

    /// Returns the number of requests that Alertmanager has sent and that haven't failed, according to its metrics.
    async fn delivered_by_alertmanager(&self) -> usize {
        let url = format!("http://{}/metrics", self.address);
        let page = self
            .mocks
            .ask(Method::GET, url, String::new())
            .await
            .unwrap()
            .body;
        let page = String::from_utf8_lossy(&page);
        let sum = |name: &str| -> usize {
            let lines = page.lines().filter(|line| line.starts_with(name));
            lines
                .map(|line| line.rsplit(' ').next().unwrap().parse::<usize>().unwrap())
                .sum()
        };
        sum("alertmanager_notification_requests_total")
            .saturating_sub(sum("alertmanager_notification_requests_failed_total"))
    }
}

/// Assigns the requests to their groups. Each request contains the name of its group, or the hash of the group's key.
fn sort(requests: Vec<Json>, groups: &[Group]) -> Requests {
    let hash = |group: &Group| -> String {
        let hash = digest(&SHA256, group.key().as_bytes());
        hash.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
    };
    let marks = groups
        .iter()
        .flat_map(|group| [(group.name.clone(), &group.name), (hash(group), &group.name)]);
    let marks: BTreeMap<String, &String> = marks.collect();
    let mut sorted = Requests::new();
    for mut request in requests {
        // These headers aren't compared, because their values differ in every mail.
        for name in ["Date", "Message-Id", "Content-Type"] {
            if let Some(value) = request.pointer_mut(&format!("/headers/{name}")) {
                *value = Json::Null;
            }
        }
        let text = request.to_string();
        let mut words = text.split(|c: char| !c.is_ascii_alphanumeric());
        let name = words.find_map(|word| marks.get(word));
        let name = name.unwrap_or_else(|| panic!("a request of no group: {text}"));
        let way = request["way"].as_str().unwrap().to_owned();
        sorted.entry((way, (*name).clone())).or_default().push(request);
    }
    sorted
}

#[derive(Default)]
struct Tally {
    notifications: usize,
    requests: usize,
    equal: usize,
    /// For each known difference, the number of requests in which it occurred.
    known: BTreeMap<&'static str, usize>,
    /// The count and the first example of every other difference, keyed by its location in the request.
    unknown: BTreeMap<String, (usize, String)>,
}

impl Tally {
    fn add(&mut self, way: &str, mut pair: Pair) {
        self.requests += 1;
        self.equal += usize::from(pair.ours == pair.theirs);
        for difference in DIFFERENCES {
            if difference.ways.iter().any(|start| way.starts_with(start)) && pair.ours != pair.theirs {
                let before = pair.clone();
                (difference.remove)(&mut pair);
                *self.known.entry(difference.what).or_default() += usize::from(pair != before);
            }
        }
        self.note(way, Some(&pair.ours), Some(&pair.theirs));
    }

    fn note(&mut self, pointer: &str, ours: Option<&Json>, theirs: Option<&Json>) {
        match (ours, theirs) {
            _ if ours == theirs => {}
            (Some(Json::Object(ours)), Some(Json::Object(theirs))) => {
                for key in ours
                    .keys()
                    .chain(theirs.keys().filter(|key| !ours.contains_key(*key)))
                {
                    self.note(&format!("{pointer}/{key}"), ours.get(key), theirs.get(key));
                }
            }
            (Some(Json::Array(ours)), Some(Json::Array(theirs))) if ours.len() == theirs.len() => {
                for (ours, theirs) in ours.iter().zip(theirs) {
                    self.note(&format!("{pointer}/*"), Some(ours), Some(theirs));
                }
            }
            _ => {
                let [ours, theirs] =
                    [ours, theirs].map(|value| value.map_or("nothing".to_owned(), Json::to_string));
                let same = ours
                    .chars()
                    .zip(theirs.chars())
                    .take_while(|(ours, theirs)| ours == theirs)
                    .count();
                let near = |text: &str| {
                    text.chars()
                        .skip(same.saturating_sub(30))
                        .take(110)
                        .collect::<String>()
                };
                let example = format!(
                    "    Quorate:      {}\n    Alertmanager: {}",
                    near(&ours),
                    near(&theirs)
                );
                self.unknown.entry(pointer.to_owned()).or_insert((0, example)).0 += 1;
            }
        }
    }

    fn report(&self, groups: usize, ended: usize) {
        let Tally { requests, equal, .. } = self;
        say(&format!(
            "Beside Alertmanager: {groups} groups, of which {ended} end; {requests} requests, {equal} equal as they are"
        ));
        for (what, count) in &self.known {
            say(&format!("{count:>6} differ as documented: {what}"));
        }
        let unknown = self
            .unknown
            .iter()
            .map(|(pointer, (count, example))| format!("{pointer}, {count} times:\n{example}\n"));
        assert!(
            self.unknown.is_empty(),
            "requests differ:\n{}",
            unknown.collect::<String>()
        );
    }
}
