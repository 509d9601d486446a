//! `quorate.v1.Traces`.

use quorate_fakes::traces::{Asked, FakeTraces, ID, spans};
use quorate_ingest::spans::{SpanLimits, decode_protobuf};
use quorate_proto::v1::search_traces_request::Query;
use quorate_proto::v1::traces_client::TracesClient;
use quorate_span::TraceId;

use super::*;

async fn served() -> (TracesClient<Channel>, Arc<FakeTraces>) {
    let served = Served::starting().await;
    let traces = Arc::new(FakeTraces {
        is_incomplete: true,
        ..FakeTraces::default()
    });
    let mut apis = served.fake.apis();
    apis.traces = traces.clone();
    assert!(served.frontend.apis.set(apis).is_ok());
    (TracesClient::new(served.channel), traces)
}

#[tokio::test]
async fn a_trace_is_returned_as_otlp() {
    let (mut client, _) = served().await;
    let mut get = async |id: &str| {
        let trace_id = id.to_owned();
        client
            .get_trace(v1::GetTraceRequest { trace_id, read: None })
            .await
    };
    let trace = get(&ID.to_string()).await.unwrap().into_inner();
    let decoded = decode_protobuf(&trace.otlp, &SpanLimits::DEFAULT, 1 << 20).unwrap();
    assert_eq!((decoded.spans, trace.omitted_spans), (spans(), 7));
    assert_eq!(get("b").await.unwrap_err().code(), Code::NotFound);
    assert_eq!(get("x").await.unwrap_err().code(), Code::InvalidArgument);
}

#[tokio::test]
async fn a_search_has_a_read_level_and_a_bounded_response() {
    let (mut client, traces) = served().await;
    let search = |limit, spans_per_set| v1::SearchTracesRequest {
        query: Some(Query::Traceql("large".into())),
        start_ns: Some(1),
        end_ns: Some(9),
        limit,
        spans_per_set,
        read: Some(v1::ReadOptions {
            level: v1::ReadLevel::Local.into(),
            ..Default::default()
        }),
    };
    let found = client.search_traces(search(1, 100)).await.unwrap().into_inner();
    assert_eq!(
        (found.traces[0].root_service(), found.searched_back_to_ns),
        ("shop", Some(1_000_000_000))
    );
    assert_eq!(
        format!(
            "{:?} {:?}",
            traces.last_search(),
            traces.search_level.lock().take()
        ),
        "Search { query: TraceQl(\"large\"), window: Window { start_ns: 1, end_ns: 9 }, limit: 1, spans_per_set: 100, wants_only_ids: false } Some(Local)"
    );
    for (request, code) in [
        (search(32, 0), ErrorCode::QueryLimit),
        (search(1, 101), ErrorCode::BadData),
    ] {
        assert_eq!(code_of(&client.search_traces(request).await.unwrap_err()), code);
    }
}

#[tokio::test]
async fn a_metrics_query_returns_series_with_labels_as_text() {
    let (mut client, _) = served().await;
    let query = |end_ns| v1::QueryTraceMetricsRequest {
        traceql: "{} | rate()".into(),
        start_ns: 5,
        end_ns,
        ..Default::default()
    };
    let series = client
        .query_trace_metrics(query(6))
        .await
        .unwrap()
        .into_inner()
        .series
        .remove(0);
    let values = Vec::from_iter(series.labels.iter().map(|label| &*label.value));
    assert_eq!(values, ["get", "nil", "true", "9223372036854775807", "0.5"]);
    assert_eq!(series.value_bits, [0.0, f64::INFINITY].map(f64::to_bits));
    assert_eq!(series.timestamps[1] - series.timestamps[0], 1);
    let refusal = client.query_trace_metrics(query(5)).await.unwrap_err();
    assert_eq!(code_of(&refusal), ErrorCode::BadData);
}

#[tokio::test]
async fn a_deletion_names_either_ids_or_a_query() {
    let (mut client, traces) = served().await;
    for (ids, query, end_ns, is_valid) in [
        (vec!["a"], "", None, true),
        (vec![], "{}", Some(2_000_000), true),
        (vec![], "", None, false),
        (vec!["a"], "{}", None, false),
        (vec!["a"], "", Some(1), false),
    ] {
        let request = v1::DeleteSpansRequest {
            trace_ids: ids.iter().map(ToString::to_string).collect(),
            traceql: query.to_owned(),
            start_ns: None,
            end_ns,
        };
        assert_eq!(
            client.delete_spans(request).await.is_ok(),
            is_valid,
            "{ids:?} {query}"
        );
    }
    let by_id = format!("delete traces of tenant default: {}", TraceId(0xa));
    assert_eq!(
        *traces.asked.lock(),
        [by_id, "delete spans of tenant default up to 2 ms: {}".into()].map(Asked::Delete)
    );
}
