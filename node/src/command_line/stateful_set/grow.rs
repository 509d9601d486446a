//! Enlarges the volumes of a StatefulSet. Kubernetes doesn't let its claim template change, so the StatefulSet is deleted
//! without its pods, and the release creates it again.

use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use clap::Args;
use quorate_cli::print;
use quorate_scrape_discovery::kubernetes::{Api, ApiError, ApiServer, Collection, MAX_OBJECT_BYTES};
use serde_json::{Value, json};

use super::hooks::ObjectArgs;

const SIZE: &str = "/spec/resources/requests/storage";
/// The annotation that the chart puts on the claim template if there is only one pod. Claim templates are immutable, so
/// Kubernetes then refuses a release with more pods.
const SINGLE_POD: &str = "quorate/single-pod";
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// How long the garbage collector may take to orphan the pods.
const DELETION_TIMEOUT: Duration = Duration::from_secs(120);

#[derive(Debug, Args)]
pub(in crate::command_line) struct GrowArgs {
    #[command(flatten)]
    stateful_set: ObjectArgs,
    /// The size of each volume after the change, such as 100Gi.
    #[arg(long, value_name = "QUANTITY")]
    size: String,
    /// The number of pods after the change.
    #[arg(long)]
    replicas: u64,
    /// Accept a smaller size, which a rollback may request. Existing claims stay as they are, and only new claims get
    /// the smaller size.
    #[arg(long)]
    allow_smaller: bool,
}

/// Parses a Kubernetes quantity, such as `100Gi`, into bytes.
fn bytes(quantity: &str) -> anyhow::Result<f64> {
    let number = quantity.trim_end_matches(char::is_alphabetic);
    let unit = &quantity[number.len()..];
    let (base, prefix) = unit
        .strip_suffix('i')
        .map_or((1000_f64, unit), |prefix| (1024.0, prefix));
    let exponent = match prefix {
        "m" => Some(-1),
        "" => Some(0),
        "k" | "K" => Some(1),
        _ => (2..)
            .zip(["M", "G", "T", "P", "E"])
            .find_map(|(exponent, known)| (known == prefix).then_some(exponent)),
    };
    let (number, exponent) = number
        .parse::<f64>()
        .ok()
        .zip(exponent)
        .with_context(|| format!("expected a size such as 100Gi, found {quantity:?}"))?;
    Ok((number * base.powi(exponent)).ceil())
}

fn size_of(claim: &Value) -> &str {
    claim.pointer(SIZE).and_then(Value::as_str).unwrap_or_default()
}

pub(super) async fn grow(args: &GrowArgs) -> anyhow::Result<()> {
    let ObjectArgs { namespace, name } = &args.stateful_set;
    let size = &args.size;
    let api = ApiServer::of_pod()?;
    let path = format!("/apis/apps/v1/namespaces/{namespace}/statefulsets/{name}");
    let set = match api.get(&path, MAX_OBJECT_BYTES).await {
        Err(ApiError::NotFound) => None,
        set => Some(set.with_context(|| format!("can't read the StatefulSet {name}"))?),
    };
    let Some(template) = set.as_ref().map(|set| &set["spec"]["volumeClaimTemplates"][0]) else {
        // Enlarge the claims even without a StatefulSet, because claims outlive their StatefulSet. The release is about
        // to create a StatefulSet whose template has the new size, so a later run would find no difference in size and
        // would never enlarge the claims.
        enlarge_claims(&api, args).await?;
        return print::line("There is no StatefulSet yet.");
    };
    ensure!(
        template["metadata"]["annotations"][SINGLE_POD].is_string() == (args.replicas == 1),
        "replicas can't change between 1 and more; restore a backup into a new release instead"
    );
    let before = size_of(template);
    if bytes(before)? == bytes(size)? {
        return print::line(format_args!("The volumes keep their size of {size}."));
    }
    ensure!(
        bytes(before)? < bytes(size)? || args.allow_smaller,
        "volumes can't shrink from {before} to {size}; keep storage.size at {before}"
    );
    enlarge_claims(&api, args).await?;
    let deleted = api.delete(&path, &json!({"propagationPolicy": "Orphan"})).await;
    deleted.with_context(|| format!("can't delete the StatefulSet {name} without its pods"))?;
    let deadline = Instant::now() + DELETION_TIMEOUT;
    while !matches!(api.get(&path, MAX_OBJECT_BYTES).await, Err(ApiError::NotFound)) {
        if Instant::now() >= deadline {
            bail!(
                "the StatefulSet {name} is still being deleted; its pods go on, so repeat the change once it is gone"
            );
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    print::line(format_args!(
        "The StatefulSet {name} is deleted without its pods, so that the release can create it with {size}."
    ))
}

async fn enlarge_claims(api: &Api, args: &GrowArgs) -> anyhow::Result<()> {
    let ObjectArgs { namespace, name } = &args.stateful_set;
    let size = &args.size;
    let claims = Collection {
        path: format!("/api/v1/namespaces/{namespace}/persistentvolumeclaims"),
        selector: Vec::new(),
        max_bytes: MAX_OBJECT_BYTES,
    };
    let (all, _) = api
        .list(&claims, |claim| claim)
        .await
        .context("can't list the claims")?;
    let mut smaller = Vec::new();
    for claim in &all {
        let claim_name = claim["metadata"]["name"].as_str().unwrap_or_default();
        let pod = claim_name.strip_prefix(&format!("data-{name}-"));
        if pod.is_some_and(|pod| pod.parse::<u64>().is_ok()) && bytes(size_of(claim))? < bytes(size)? {
            smaller.push(claim_name);
        }
    }
    let patch = json!({"spec": {"resources": {"requests": {"storage": size}}}});
    // The dry run detects a storage class that can't expand volumes before anything has changed.
    for query in ["?dryRun=All", ""] {
        for claim in &smaller {
            let patched = api
                .patch(&format!("{}/{claim}{query}", claims.path), &patch)
                .await;
            patched.with_context(|| {
                format!("can't enlarge the claim {claim}, so the StatefulSet stays as it is")
            })?;
        }
    }
    smaller
        .iter()
        .try_for_each(|claim| print::line(format_args!("The claim {claim} requests {size}.")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_equals_the_form_in_which_kubernetes_stores_it() {
        for (given, stored) in [
            ("1.5Gi", "1536Mi"),
            ("0.5T", "500G"),
            ("1024Gi", "1Ti"),
            ("1.1Mi", "1153433600m"),
        ] {
            assert_eq!(bytes(given).unwrap(), bytes(stored).unwrap(), "{given}");
        }
        assert!(bytes("1G").unwrap() < bytes("1Gi").unwrap());
        assert!(
            ["", "Gi", "1GB", "1.2.3G"]
                .iter()
                .all(|wrong| bytes(wrong).is_err())
        );
    }
}
