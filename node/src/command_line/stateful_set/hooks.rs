//! The steps of the chart's hooks that keep the cluster's identity: its CA, the agent's token, and the record that it exists.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context as _;
use clap::Args;
use quorate_access::{Authority, NewSecret, Subject};
use quorate_api::Scope;
use quorate_cli::cert::{kept_secret_annotations, new_cluster_id, secret_of};
use quorate_cli::{print, write_admin_certificate};
use quorate_scrape_discovery::kubernetes::{ApiError, ApiServer};
use serde_json::{Value, json};

use super::plan::reported_clusters;
use super::state::CLUSTER_ID;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// An object of the release.
#[derive(Debug, Args)]
pub(in crate::command_line) struct ObjectArgs {
    /// The object's namespace.
    #[arg(long = "kubernetes-namespace", alias = "namespace")]
    pub(super) namespace: String,
    /// The object's name.
    #[arg(long)]
    pub(super) name: String,
}

#[derive(Debug, Args)]
pub(in crate::command_line) struct TokenArgs {
    #[command(flatten)]
    secret: ObjectArgs,
    /// A role of the token, such as write@default. Can be repeated.
    #[arg(long = "role", required = true, value_name = "ROLE@TENANT")]
    roles: Vec<Scope>,
}

#[derive(Debug, Args)]
pub(in crate::command_line) struct PublishArgs {
    #[command(flatten)]
    config_map: ObjectArgs,
    /// A directory with the certificate of the cluster's CA (tls.crt).
    #[arg(long, value_name = "DIR")]
    authority_dir: PathBuf,
}

#[derive(Debug, Args)]
pub(in crate::command_line) struct LoginArgs {
    /// A directory with the certificate and key of the cluster's CA (tls.crt, tls.key).
    #[arg(long, value_name = "DIR")]
    authority: PathBuf,
    /// The directory to write the certificate to.
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// Comma-separated gRPC addresses of nodes, which are asked for the cluster's id.
    #[arg(
        long,
        env = "QUORATE_ENDPOINT",
        value_delimiter = ',',
        value_name = "HOST:PORT"
    )]
    endpoint: Vec<String>,
    /// Wait until a node responds.
    #[arg(long = "wait-for-node", alias = "wait", requires = "endpoint")]
    wait: bool,
}

#[derive(Debug, Args)]
pub(in crate::command_line) struct RecordArgs {
    #[command(flatten)]
    config_map: ObjectArgs,
    /// The directory with the certificate that `login` has issued.
    #[arg(long = "certificates-dir", alias = "login", value_name = "DIR")]
    login: PathBuf,
}

impl ObjectArgs {
    /// Creates the object. If it already exists, applies `patch` instead, if there is one. The API server decides
    /// whether the object exists, so an existing secret can't be replaced by rendering the chart again or by a race.
    /// Returns whether the object is new.
    async fn create(&self, plural: &str, object: &Value, patch: Option<&Value>) -> anyhow::Result<bool> {
        let (api, path) = (
            ApiServer::of_pod()?,
            format!("/api/v1/namespaces/{}/{plural}", self.namespace),
        );
        let created = api.create(&path, object).await;
        if !created.as_ref().is_err_and(ApiError::is_conflict) {
            return Ok(created.map(|()| true)?);
        }
        if let Some(patch) = patch {
            api.patch(&format!("{path}/{}", self.name), patch).await?;
        }
        Ok(false)
    }
}

fn print_secret(name: &str, is_new: bool) -> anyhow::Result<()> {
    let outcome = if is_new {
        "is created"
    } else {
        "exists, and is kept"
    };
    print::line(format_args!("The Secret {name} {outcome}."))
}

pub(super) async fn create_token(args: &TokenArgs) -> anyhow::Result<()> {
    let name = &args.secret.name;
    let roles = Vec::from_iter(args.roles.iter().map(Scope::to_string)).join(",");
    let secret = json!({"metadata": {"name": name}, "stringData": {"token": NewSecret::random().text, "roles": roles}});
    let created = args.secret.create("secrets", &secret, None).await;
    print_secret(
        name,
        created.with_context(|| format!("can't create the Secret {name}"))?,
    )
}

/// Writes the CA's certificate into a ConfigMap. Clients need the certificate, but must not read the Secret, which also
/// has the CA's key.
pub(super) async fn publish_ca(args: &PublishArgs) -> anyhow::Result<()> {
    let name = &args.config_map.name;
    let file = quorate_config::read_file(&args.authority_dir.join("tls.crt"))?;
    let object = json!({"metadata": {"name": name}, "data": {"ca.crt": file}});
    let written = args.config_map.create("configmaps", &object, Some(&object)).await;
    written.with_context(|| format!("can't write the ConfigMap {name}"))?;
    print::line(format_args!(
        "The ConfigMap {name} has the certificate of the CA."
    ))
}

pub(super) async fn create_ca(args: &ObjectArgs) -> anyhow::Result<()> {
    let name = &args.name;
    let secret = secret_of(&Authority::new(&new_cluster_id())?, name);
    // Without these annotations, Argo CD would prune a Secret that the chart of 0.6.0 has rendered.
    let patch = json!({"metadata": {"annotations": kept_secret_annotations()}});
    let created = args.create("secrets", &secret, Some(&patch));
    let is_new = created.await.with_context(|| {
        format!(
            "can't create the Secret {name}; let this service account create and patch it, or make your own with \
             `quorate cert init --secret NAME` and set authority.existingSecret"
        )
    })?;
    print_secret(name, is_new)
}

pub(super) async fn login(args: &LoginArgs) -> anyhow::Result<()> {
    let mut reported = reported_clusters(&args.endpoint).await;
    if reported.is_empty() && args.wait {
        print::note("Waiting for a node to respond. If pods don't start, their logs say why.");
        while reported.is_empty() {
            tokio::time::sleep(POLL_INTERVAL).await;
            reported = reported_clusters(&args.endpoint).await;
        }
    }
    // Open the CA only after the wait, because the Secret may have been replaced meanwhile.
    let (mut authority, ids) = Authority::open_foreign(&args.authority)?;
    authority.sign_for(ids.choose(&reported));
    write_admin_certificate(&mut authority, &args.out)
}

/// Writes the cluster's id into the ConfigMap. The chart never renders that entry, so upgrades leave it alone.
pub(super) async fn record(args: &RecordArgs) -> anyhow::Result<()> {
    let ObjectArgs { namespace, name } = &args.config_map;
    let cluster = Subject::read(&args.login)?.cluster().to_owned();
    let patch = json!({"data": {CLUSTER_ID: cluster}});
    let path = format!("/api/v1/namespaces/{namespace}/configmaps/{name}");
    ApiServer::of_pod()?
        .patch(&path, &patch)
        .await
        .with_context(|| format!("can't patch the ConfigMap {name}"))?;
    print::line(format_args!(
        "The ConfigMap {name} records the cluster {cluster}."
    ))
}
