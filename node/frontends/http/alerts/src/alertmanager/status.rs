//! What Alertmanager says about itself: its status and its receivers.

use std::collections::{BTreeMap, BTreeSet};

use axum::extract::{Request, State};
use axum::response::Response;
use quorate_alerting::notify::{Fragment, mask_for_amtool, mask_fragment, show_time};
use quorate_api::ApiError;
use quorate_http_server::app::App;
use quorate_http_server::build_info::{BuildInfo, REVISION};
use quorate_http_server::params::Params;
use quorate_http_server::response::{EmptyArray, Envelope, JsonResult, to_json};
use quorate_runtime::off_worker;
use quorate_series::Matcher;
use quorate_yaml::{Diagnostics, Fields, Node};
use schemars::JsonSchema;
use serde::Serialize;

use super::{SLOW_TO_PARSE_BYTES, respond};
use crate::call::RulerCall;
use crate::filters::matchers;

/// The newest version of Alertmanager whose API is fully implemented. 0.32 added annotations of silences, which nodes
/// don't store.
const VERSION: &str = "0.31.1";

/// The configuration that is shown if there is none. Alertmanager always has a route, and its clients rely on that.
const NO_CONFIG: &str = "route: {receiver: none}\nreceivers: [{name: none}]\n";

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Status {
    cluster: ClusterStatus,
    config: ShownConfig,
    /// The time at which the node started.
    uptime: String,
    version_info: BuildInfo,
}

#[derive(Serialize)]
struct ClusterStatus {
    name: &'static str,
    status: &'static str,
    peers: EmptyArray,
}

/// The configuration that is in force, without its secrets.
#[derive(Serialize)]
struct ShownConfig {
    /// The whole configuration, including its fragments.
    original: String,
    /// Each fragment on its own. Alertmanager has no such field.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    fragments: Vec<Fragment>,
}

impl ShownConfig {
    fn of(text: &str, fragments: &[Fragment]) -> ShownConfig {
        let original = mask_for_amtool(text, fragments);
        ShownConfig {
            // `amtool config routes` parses this text, and its older versions insist that a webhook's URL is a valid
            // URL.
            original: original.replace("url: \"<secret>\"\n", "url: \"https://<secret>\"\n"),
            fragments: fragments.iter().map(mask_fragment).collect(),
        }
    }
}

pub(crate) async fn status(State(app): State<App>, request: Request) -> Response {
    let status = async {
        let call = RulerCall::read(&app, request).await?;
        let text = call
            .config(&app)
            .await?
            .map_or_else(|| NO_CONFIG.to_owned(), |source| source.text);
        let fragments = call.on_call(&app).await?.fragments;
        let is_slow = text.len() > SLOW_TO_PARSE_BYTES || !fragments.is_empty();
        let config = off_worker(is_slow, || ShownConfig::of(&text, &fragments));
        to_json(&Status {
            cluster: ClusterStatus {
                name: "quorate",
                status: "ready",
                peers: [],
            },
            config,
            uptime: show_time(app.started_ms),
            version_info: BuildInfo::new(VERSION),
        })
    };
    respond(status.await)
}

/// The build info of Mimir's Alertmanager, whose fields differ from those of [`BuildInfo`].
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct MimirBuildInfo {
    application: &'static str,
    version: &'static str,
    revision: &'static str,
    branch: &'static str,
    go_version: &'static str,
    features: MimirFeatures,
}

#[derive(Serialize)]
struct MimirFeatures {
    alertmanager_config_api: &'static str,
}

pub(crate) async fn build_info() -> JsonResult<MimirBuildInfo> {
    Envelope::of(&MimirBuildInfo {
        // Grafana offers to write a tenant's first configuration only if `application` has this value.
        application: "Grafana Mimir",
        version: VERSION,
        revision: REVISION,
        branch: "",
        go_version: "",
        features: MimirFeatures {
            alertmanager_config_api: "true",
        },
    })
}

#[derive(Serialize, JsonSchema)]
pub(crate) struct Receiver {
    name: String,
    /// The receiver's labels from the configuration, plus the label `name`.
    labels: BTreeMap<String, String>,
}

pub(crate) async fn receivers(State(app): State<App>, request: Request) -> Response {
    let receivers = async {
        let call = RulerCall::read(&app, request).await?;
        let wanted = matchers(&call.params()?, "receiver_matchers")?;
        to_json(&matching(&app, &call, &wanted).await?)
    };
    respond(receivers.await)
}

/// Returns the names of the receivers that match the parameter `receiver_matchers`, or `None` if the request lacks that
/// parameter.
pub(super) async fn wanted_receivers(
    app: &App,
    call: &RulerCall,
    params: &Params,
) -> Result<Option<BTreeSet<String>>, ApiError> {
    let wanted = matchers(params, "receiver_matchers")?;
    if wanted.is_empty() {
        return Ok(None);
    }
    let receivers = matching(app, call, &wanted).await?;
    Ok(Some(
        receivers.into_iter().map(|receiver| receiver.name).collect(),
    ))
}

async fn matching(app: &App, call: &RulerCall, wanted: &[Matcher]) -> Result<Vec<Receiver>, ApiError> {
    let state = call.on_call(app).await?;
    let texts = state
        .config
        .iter()
        .chain(state.fragments.iter().map(|fragment| &fragment.text));
    let is_slow = texts.clone().map(String::len).sum::<usize>() > SLOW_TO_PARSE_BYTES;
    let mut receivers = off_worker(is_slow, || {
        Vec::from_iter(texts.flat_map(|text| read_receivers(text)))
    });
    receivers.retain(|receiver| {
        let value = |name: &str| receiver.labels.get(name).map_or("", String::as_str);
        wanted
            .iter()
            .all(|matcher| matcher.matches(value(matcher.name())))
    });
    Ok(receivers)
}

/// Returns the receivers of a stored configuration, in the order in which it lists them. The configuration was
/// validated when it was applied.
fn read_receivers(text: &str) -> Vec<Receiver> {
    let Ok(root) = Node::parse(text) else {
        return Vec::new();
    };
    let diagnostics = Diagnostics::default();
    let nodes = Fields::of(&root, &diagnostics).list("receivers");
    let read = |node: &Node| {
        let mut fields = Fields::of(node, &diagnostics);
        let name = fields.text("name");
        let mut labels = fields.map("labels");
        labels.insert("name".to_owned(), name.clone());
        Receiver { name, labels }
    };
    nodes.iter().map(read).collect()
}
