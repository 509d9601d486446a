//! Hashes the settings and files that the cluster doesn't replicate but that must be equal on all nodes. `quorate
//! cluster status` warns if the hashes differ.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use quorate_cluster::{LocalSetup, Peers};
use quorate_config::Config;
use quorate_runtime::next_tick;
use xxhash_rust::xxh3::xxh3_64;

const TICK: Duration = Duration::from_secs(10);
/// The maximum depth of directories that are compared. The limit also stops the walk in a cycle of symbolic links.
const MAX_DEPTH: u32 = 4;
/// If there are more directory entries than this, the files aren't compared.
const MAX_ENTRIES: usize = 10_000;
const ACCESS_SETUP: &str = "whether insecure, oidc.issuer and credentials_dir let everybody in";

/// Keeps the hashes of this node's setup in the peer table up to date. Never returns.
pub(super) async fn follow_setup(config: Arc<Config>, peers: Arc<Peers>) {
    loop {
        let config = config.clone();
        if let Ok(setup) = tokio::task::spawn_blocking(move || setup(&config)).await {
            peers.note_setup(peers.own(), setup);
        }
        next_tick(TICK).await;
    }
}

fn setup(config: &Config) -> LocalSetup {
    // The brokers aren't compared, because nodes may reach the same Kafka cluster through different ones.
    let kafka = &config.kafka;
    let topics = kafka.topics.0.iter();
    let mut consumed: BTreeSet<String> = topics
        .map(|topic| {
            format!(
                "{} {:?}{} {}",
                topic.name, topic.format, topic.options, topic.tenant
            )
        })
        .collect();
    consumed.insert(kafka.generation.to_string());
    let mut setup = LocalSetup::from([("kafka.topics or kafka.generation".to_owned(), hash(&consumed))]);

    let store = format!("{:?} {:?}", config.store.url, config.backup);
    setup.insert(quorate_backup::STORE_SETUP.to_owned(), xxh3_64(store.as_bytes()));
    // The settings of access are compared too. If one node needs no credentials, anybody can create a token there, and
    // all other nodes accept that token.
    let access = [config.admits_everybody(), config.always_needs_credentials()].map(u8::from);
    setup.insert(ACCESS_SETUP.to_owned(), xxh3_64(&access));
    // Only file names are compared, not contents: target lists change all the time, and each node may have its own
    // client certificate.
    let mut names = BTreeSet::new();
    let mut entries = 0;
    for folder in config.scrape.folders() {
        add_names(&folder, MAX_DEPTH, &mut names, &mut entries);
    }
    if entries <= MAX_ENTRIES {
        let names = names.iter().map(|name| name.display().to_string()).collect();
        setup.insert("the files in scrape.folders".to_owned(), hash(&names));
    }
    setup
}

/// Adds the paths of the files under `folder` to `names`. A directory or an entry that can't be read counts as missing,
/// as it does for a scrape job.
fn add_names(folder: &Path, depth: u32, names: &mut BTreeSet<PathBuf>, entries: &mut usize) {
    for entry in std::fs::read_dir(folder).into_iter().flatten().flatten() {
        *entries += 1;
        if *entries > MAX_ENTRIES {
            return;
        }
        // Skip hidden entries, because Kubernetes keeps a second copy of a volume's files in hidden directories that
        // are named by a timestamp.
        if entry.file_name().as_encoded_bytes().starts_with(b".") {
            continue;
        }
        let path = entry.path();
        if !path.is_dir() {
            names.insert(path);
        } else if depth > 0 {
            add_names(&path, depth - 1, names, entries);
        }
    }
}

fn hash(lines: &BTreeSet<String>) -> u64 {
    let lines: Vec<&str> = lines.iter().map(String::as_str).collect();
    xxh3_64(lines.join("\n").as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_open_node_differs_from_one_that_requires_credentials() {
        let open = Config {
            insecure: true,
            ..Config::default()
        };
        let closed = Config {
            credentials_dir: Some("/credentials".into()),
            ..open.clone()
        };
        assert_ne!(setup(&open)[ACCESS_SETUP], setup(&closed)[ACCESS_SETUP]);
    }

    #[test]
    fn a_missing_file_changes_the_setup_and_its_content_does_not() {
        let folder = tempfile::tempdir().unwrap();
        let mut config = Config::default();
        config.scrape.folders = folder.path().display().to_string();
        let empty = setup(&config);
        std::fs::create_dir(folder.path().join("targets")).unwrap();
        std::fs::write(folder.path().join(".hidden"), "").unwrap();
        assert_eq!(setup(&config), empty);
        let file = folder.path().join("targets/a.yml");
        std::fs::write(&file, "one").unwrap();
        let with_file = setup(&config);
        assert_ne!(with_file, empty);
        std::fs::write(&file, "two").unwrap();
        assert_eq!(setup(&config), with_file);
    }
}
