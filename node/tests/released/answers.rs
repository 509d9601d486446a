//! Requests to a cluster and the cluster's responses, stored as JSON.

use std::collections::BTreeMap;
use std::path::Path;

use prost::Message as _;
use quorate_proto::TENANT_HEADER;
use quorate_proto::v1::cluster_client::ClusterClient;
use quorate_proto::v1::query_client::QueryClient;
use quorate_proto::v1::{GetLimitsRequest, MatrixSeries, ReadRequest};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tonic::Request;

use crate::support::{Cluster, agent, alike};

/// What a cluster answered.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Answers {
    http: Vec<Asked>,
    /// Every sample of each tenant, bit for bit.
    stored: BTreeMap<String, Stored>,
    /// The limits in force for each tenant. Those for all tenants are under the empty name.
    limits: BTreeMap<String, BTreeMap<String, u64>>,
}

/// Maps the labels of each series to its samples: the floats as (time, bits of the value), and the encoded native
/// histograms.
type Stored = BTreeMap<String, (Vec<(i64, String)>, Vec<String>)>;

/// Selectors that together match every series. Series of start timestamps match only a selector with their special
/// label.
const EVERYTHING: [&str; 2] = ["{__name__!=\"\"}", "{__start_timestamp__=\"ms\"}"];

/// A request to the HTTP API (a *question*), with its answer.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Asked {
    pub(crate) tenant: String,
    pub(crate) path: String,
    pub(crate) parameters: Vec<(String, String)>,
    /// The answer, which is null until the question has been asked.
    #[serde(default)]
    pub(crate) data: Value,
}

impl Answers {
    pub(crate) fn read(path: &Path) -> Answers {
        serde_json::from_slice(&std::fs::read(path).unwrap()).unwrap()
    }

    /// Writes the file, with a line for each question and each series, so that people can read it.
    pub(crate) fn write(&self, path: &Path) {
        let lines = |all: Vec<String>| all.join(",\n");
        let named = |(name, value): (&String, Value)| format!("{}: {value}", json!(name));
        let http = lines(self.http.iter().map(|asked| json!(asked).to_string()).collect());
        let stored = self.stored.iter().map(|(tenant, stored)| {
            let series = stored
                .iter()
                .map(|(labels, samples)| named((labels, json!(samples))));
            format!("{}: {{\n{}\n}}", json!(tenant), lines(series.collect()))
        });
        let stored = lines(stored.collect());
        let limits = self
            .limits
            .iter()
            .map(|(tenant, limits)| named((tenant, json!(limits))));
        let limits = lines(limits.collect());
        let text = format!(
            "{{\"http\": [\n{http}\n],\n\"stored\": {{\n{stored}\n}},\n\"limits\": {{\n{limits}\n}}}}\n"
        );
        std::fs::write(path, text).unwrap();
    }

    pub(crate) fn questions(&self) -> Vec<Asked> {
        let mut questions = self.http.clone();
        questions.iter_mut().for_each(|asked| asked.data = Value::Null);
        questions
    }

    /// Returns a node's current answers to `questions`. Samples and limits are read for the tenants that the questions
    /// name.
    pub(crate) async fn of(cluster: &Cluster, node: usize, questions: &[Asked]) -> Answers {
        let mut answers = Answers {
            http: questions.to_vec(),
            stored: BTreeMap::new(),
            limits: BTreeMap::new(),
        };
        answers
            .limits
            .insert(String::new(), limits(cluster, node, None).await);
        for asked in &mut answers.http {
            asked.data = data(cluster.http(node), asked);
            if !answers.stored.contains_key(&asked.tenant) {
                let tenant = asked.tenant.clone();
                let limits = limits(cluster, node, Some(&tenant)).await;
                answers.limits.insert(tenant.clone(), limits);
                let stored = stored(cluster, node, &tenant).await;
                answers.stored.insert(tenant, stored);
            }
        }
        answers
    }

    /// Fails if `found` has different answers. `found` may have additional limits.
    pub(crate) fn compare(&self, found: &Answers, location: &str) {
        for (tenant, stored) in &self.stored {
            let names = |stored: &Stored| stored.keys().cloned().collect::<Vec<_>>();
            let other = &found.stored[tenant];
            assert_eq!(names(stored), names(other), "series of {tenant:?}, {location}");
            for (labels, samples) in stored {
                assert_eq!(samples, &other[labels], "{labels} of {tenant:?}, {location}");
            }
        }
        for (tenant, limits) in &self.limits {
            for (name, value) in limits {
                let now = found.limits[tenant].get(name);
                assert_eq!(now, Some(value), "limit {name} of {tenant:?}, {location}");
            }
        }
        assert_eq!(self.http.len(), found.http.len(), "{location}");
        for (one, other) in self.http.iter().zip(&found.http) {
            assert!(
                alike(&one.data, &other.data),
                "{} {:?} of {:?}, {location}: expected {}, found {}",
                one.path,
                one.parameters,
                one.tenant,
                one.data,
                other.data
            );
        }
    }
}

fn data(address: &str, asked: &Asked) -> Value {
    let pairs = asked
        .parameters
        .iter()
        .map(|(name, value)| (name.as_str(), value.as_str()));
    let mut response = agent()
        .get(format!("http://{address}{}", asked.path))
        .query_pairs(pairs)
        .header(TENANT_HEADER, &asked.tenant)
        .call()
        .unwrap();
    let text = response.body_mut().read_to_string().unwrap();
    assert_eq!(response.status(), 200, "{asked:?}: {text}");
    let mut answer: Value = serde_json::from_str(&text).unwrap();
    in_order(answer["data"].take())
}

/// Sorts the series by their JSON text, because the answer to an instant query has no defined order.
fn in_order(mut data: Value) -> Value {
    let series = match &mut data {
        Value::Object(answer) => answer.get_mut("result").and_then(Value::as_array_mut),
        other => other.as_array_mut(),
    };
    if let Some(series) = series {
        series.sort_by_cached_key(Value::to_string);
    }
    data
}

fn of_tenant<T>(message: T, tenant: &str) -> Request<T> {
    let mut request = Request::new(message);
    request
        .metadata_mut()
        .insert(TENANT_HEADER, tenant.parse().unwrap());
    request
}

async fn limits(cluster: &Cluster, node: usize, tenant: Option<&str>) -> BTreeMap<String, u64> {
    let url = format!("http://{}", cluster.grpc(node));
    let mut client = ClusterClient::connect(url).await.unwrap();
    let tenant = tenant.map(str::to_owned);
    let answer = client
        .get_limits(GetLimitsRequest { tenant })
        .await
        .unwrap()
        .into_inner();
    answer
        .limits
        .into_iter()
        .map(|limit| (limit.name, limit.value))
        .collect()
}

async fn stored(cluster: &Cluster, node: usize, tenant: &str) -> Stored {
    let url = format!("http://{}", cluster.grpc(node));
    let mut client = QueryClient::connect(url).await.unwrap();
    let mut stored = Stored::new();
    for selector in EVERYTHING {
        let request = ReadRequest {
            r#match: selector.into(),
            start_ms: 0,
            end_ms: i64::MAX / 2,
            ..ReadRequest::default()
        };
        let answer = client.read(of_tenant(request, tenant)).await;
        let mut messages = answer.unwrap().into_inner();
        while let Some(message) = messages.message().await.unwrap() {
            message.series.iter().for_each(|series| keep(series, &mut stored));
        }
    }
    stored
}

/// Adds a series to `stored`. The samples are appended to those already there, because a long series arrives in several
/// pieces.
fn keep(series: &MatrixSeries, stored: &mut Stored) {
    let labels = series.labels.iter();
    let labels = labels.map(|label| format!("{}={:?}", label.name, label.value));
    let labels = labels.collect::<Vec<_>>().join(", ");
    let (numbers, histograms) = stored.entry(labels).or_default();
    let bits = series.value_bits.iter().map(|bits| format!("{bits:016x}"));
    numbers.extend(series.timestamps.iter().copied().zip(bits));
    let encoded = series
        .histograms
        .iter()
        .map(|histogram| hex(&histogram.encode_to_vec()));
    histograms.extend(encoded);
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}
