//! Reads a pod's zone from the labels of its Node, because Kubernetes doesn't pass the zone to the pod.

use std::path::Path;

use quorate_cli::print;
use quorate_proto::with_causes;
use quorate_scrape_discovery::kubernetes::{ApiServer, MAX_OBJECT_BYTES};

const LABEL: &str = "topology.kubernetes.io/zone";
/// The file on the volume that has the last known zone.
const FILE: &str = "zone";
/// The timeout for reading the zone, which delays the start of the node.
const TIMEOUT: std::time::Duration = std::time::Duration::from_secs(5);

/// Returns the zone of the Node `name`. If that can't be read, returns the last known zone, because monitoring has to
/// start even while the API server is down.
pub(super) async fn find(name: &str, volume: &Path) -> String {
    let file = volume.join(FILE);
    let known = std::fs::read_to_string(&file).unwrap_or_default();
    match fetch_zone(name).await {
        Ok(zone) => {
            if zone != known
                && let Err(error) = std::fs::write(&file, &zone)
            {
                print::note(format_args!("warning: can't write {}: {error}", file.display()));
            }
            zone
        }
        Err(error) => {
            print::note(format_args!(
                "warning: the zone stays {known:?}, because the Node {name} can't be read: {}",
                with_causes(error.as_ref())
            ));
            known
        }
    }
}

async fn fetch_zone(name: &str) -> anyhow::Result<String> {
    let (api, path) = (ApiServer::of_pod()?, format!("/api/v1/nodes/{name}"));
    let node = tokio::time::timeout(TIMEOUT, api.get(&path, MAX_OBJECT_BYTES)).await??;
    let zone = node
        .get("metadata")
        .and_then(|metadata| metadata.get("labels")?.get(LABEL)?.as_str());
    Ok(zone.unwrap_or_default().to_owned())
}
