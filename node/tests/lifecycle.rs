//! Tests a node's life from outside: it listens before it is ready, and stops in order on SIGTERM. There is only one
//! test, because signals and the panic hook are global to the process.

use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use quorate_api::ApiError;
use quorate_backend::Apis;
use quorate_config::{Config, Loaded};
use quorate_proto::ErrorCode;
use quorate_server::server::{Core, Kind, Start, run};
use tokio::sync::mpsc::UnboundedSender;
use tokio_util::sync::CancellationToken;

/// An implementation of `Core` that stores nothing, and reports each phase of the shutdown.
struct Hollow {
    phases: UnboundedSender<&'static str>,
}

impl Core for Hollow {
    fn apis(&self) -> Apis {
        let fake = Arc::new(quorate_fakes::Fake::default());
        *fake.failure.lock() = Some(ApiError::new(ErrorCode::NoLeader, "there is nothing here"));
        fake.apis()
    }
    fn stop_taking(&self) -> BoxFuture<'_, ()> {
        self.phases.send("stop_taking").unwrap();
        Box::pin(async {})
    }
    fn hand_over(&self) -> BoxFuture<'_, ()> {
        self.phases.send("hand_over").unwrap();
        Box::pin(async {})
    }
    fn flush(&self) -> BoxFuture<'_, Result<(), String>> {
        self.phases.send("flush").unwrap();
        Box::pin(async { Ok(()) })
    }
    fn close(&self) -> BoxFuture<'_, Result<(), String>> {
        self.phases.send("close").unwrap();
        Box::pin(async { Ok(()) })
    }
    fn still_pending(&self) -> Vec<String> {
        Vec::new()
    }
}

fn loaded(http_listen: std::net::SocketAddr) -> Loaded {
    let grpc_listen = "127.0.0.1:0".parse().unwrap();
    let config = Config {
        node_id: 1,
        replication_factor: 1,
        http_listen,
        grpc_listen,
        ..Config::default()
    };
    Loaded {
        config,
        origins: Default::default(),
        warnings: Vec::new(),
    }
}

async fn status(url: String) -> (u16, String) {
    let call = move || {
        let agent: ureq::Agent = ureq::Agent::config_builder()
            .http_status_as_error(false)
            .timeout_global(Some(Duration::from_secs(20)))
            .build()
            .into();
        let mut response = agent.get(url).call().unwrap();
        (
            response.status().as_u16(),
            response.body_mut().read_to_string().unwrap(),
        )
    };
    tokio::task::spawn_blocking(call).await.unwrap()
}

#[tokio::test]
async fn listens_at_once_and_stops_in_order() {
    let (phases, mut seen) = tokio::sync::mpsc::unbounded_channel();
    let (address, listening) = tokio::sync::oneshot::channel();
    let go_on = CancellationToken::new();
    let server = tokio::spawn({
        let go_on = go_on.clone();
        run(
            loaded("127.0.0.1:0".parse().unwrap()),
            async move |start: Start| {
                address.send(start.http_address).unwrap();
                start
                    .tasks
                    .spawn("ticker", Kind::Essential, async |stop: CancellationToken| {
                        stop.cancelled().await;
                        Ok(())
                    });
                go_on.cancelled().await;
                Ok(Arc::new(Hollow { phases }) as Arc<dyn Core>)
            },
        )
    });
    let address = listening.await.unwrap();
    let url = |path: &str| format!("http://{address}{path}");

    assert_eq!(status(url("/-/healthy")).await.0, 200);
    let (code, text) = status(url("/-/ready")).await;
    assert_eq!((code, text.as_str()), (503, "quorate is not ready:\nstarting\n"));
    assert_eq!(status(url("/api/v1/query?query=1")).await.0, 503);

    go_on.cancel();
    while status(url("/-/ready")).await.0 != 200 {
        tokio::task::yield_now().await;
    }
    assert!(
        status(url("/api/v1/query?query=1"))
            .await
            .1
            .contains("there is nothing here")
    );

    rustix::process::kill_process(rustix::process::getpid(), rustix::process::Signal::TERM).unwrap();
    let ended = tokio::time::timeout(Duration::from_secs(30), server)
        .await
        .unwrap();
    ended.unwrap().unwrap();
    let mut order = Vec::new();
    while let Some(phase) = seen.recv().await {
        order.push(phase);
    }
    assert_eq!(order, ["stop_taking", "hand_over", "flush", "close"]);

    // A query may outlive the shutdown, and then finds no runtime. The process must still end in an orderly way.
    let late = std::thread::spawn(|| panic!("there is no reactor running"));
    assert!(late.join().is_err());
}
