//! A client's connections, and the choice of the next endpoint.

use crate::balance::{BackoffOptions, Balancer, Pick, Policy};
use crate::encoded::EncodedCodec;
use crate::error::ClientError;
use bytes::Bytes;
use quorate_outgoing::Dialer;
use std::error::Error as _;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Uri};

/// HTTP/2 pings find a peer that stopped without closing its connection.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(5);
/// An endpoint whose connection takes this long to fail gets no calls until it answers a health check.
const SLOW_FAILURE: Duration = Duration::from_secs(1);
const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";
const HEALTH_CHECK_PAUSE: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(crate) struct Endpoint {
    /// `host:port`.
    pub(crate) name: Arc<str>,
    pub(crate) channel: Channel,
    /// Set while the endpoint is frozen or partitioned, which would cost each call seconds to find out.
    is_unresponsive: Arc<AtomicBool>,
}

#[derive(Debug)]
pub(crate) struct Endpoints {
    /// Makes the connections, if they are encrypted.
    pub(crate) dialer: Option<Dialer>,
    list: Vec<Endpoint>,
    /// Its targets are positions in `list`.
    balancer: Mutex<Balancer<usize>>,
    /// Zero of the balancer's clock.
    started: Instant,
}

impl Endpoints {
    pub(crate) fn new(
        endpoints: Vec<(String, f64)>,
        policy: Policy,
        backoff: BackoffOptions,
        connect_timeout: Duration,
        dialer: Option<Dialer>,
    ) -> Result<Self, ClientError> {
        let mut list: Vec<Endpoint> = Vec::new();
        let mut weights = Vec::new();
        for (given, weight) in endpoints {
            let endpoint = open_lazily(&given, connect_timeout, dialer.as_ref())?;
            if list.iter().all(|known| known.name != endpoint.name) {
                list.push(endpoint);
                weights.push(weight);
            }
        }
        if list.is_empty() {
            return Err(ClientError::NoEndpoints);
        }
        let mut balancer = Balancer::new(policy, backoff);
        balancer.set_targets(weights.into_iter().enumerate());
        Ok(Self {
            dialer,
            list,
            balancer: Mutex::new(balancer),
            started: Instant::now(),
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.list.len()
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.list.iter().map(|endpoint| &endpoint.name)
    }

    pub(crate) fn get(&self, pick: &Pick<usize>) -> &Endpoint {
        &self.list[pick.target]
    }

    /// The next endpoint, preferably one that is not in `tried`.
    pub(crate) fn pick(&self, tried: &[usize]) -> Pick<usize> {
        let now_ms = self.now_ms();
        let mut balancer = self.lock();
        let is_untried = |target: &usize| !tried.contains(target);
        let answers = |target: &usize| !self.list[*target].is_unresponsive.load(Relaxed);
        balancer
            .pick_among(now_ms, |target| is_untried(target) && answers(target))
            .or_else(|| balancer.pick_among(now_ms, is_untried))
            .or_else(|| balancer.pick(now_ms))
            .expect("a client has at least one endpoint")
    }

    /// Records a failed attempt. An endpoint that failed slowly is avoided until it responds again.
    pub(crate) fn note_failure(&self, pick: &Pick<usize>, error: &ClientError, took: Duration) {
        let endpoint = self.get(pick);
        let is_unresponsive = matches!(error, ClientError::Transport { .. }) && took >= SLOW_FAILURE;
        if is_unresponsive && self.list.len() > 1 && !endpoint.is_unresponsive.swap(true, Relaxed) {
            tokio::spawn(await_recovery(
                endpoint.channel.clone(),
                Arc::downgrade(&endpoint.is_unresponsive),
            ));
        }
    }

    /// Tells the balancer how the attempt went.
    pub(crate) fn report(&self, pick: &Pick<usize>, failure: Option<&ClientError>) {
        match failure {
            Some(error) if error.blames_endpoint() => {
                let jitter = rand::random::<f64>();
                self.lock().failed(pick, self.now_ms(), jitter);
            }
            _ => self.lock().succeeded(pick),
        }
    }

    fn now_ms(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    fn lock(&self) -> MutexGuard<'_, Balancer<usize>> {
        // The balancer's state is valid after any panic: at worst a credit is missing.
        self.balancer.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Sends health checks to an unresponsive endpoint until it gives any response, or the client is dropped.
async fn await_recovery(channel: Channel, is_unresponsive: Weak<AtomicBool>) {
    let mut grpc = tonic::client::Grpc::new(channel);
    while is_unresponsive.strong_count() > 0 {
        let check = async {
            grpc.ready().await.ok()?;
            let (request, path) = (
                tonic::Request::new(Bytes::new()),
                PathAndQuery::from_static(HEALTH_CHECK),
            );
            let answer = grpc.unary(request, path, EncodedCodec::<()>::default()).await;
            // Only the failure of a connection has a source.
            answer
                .err()
                .is_none_or(|status| status.source().is_none())
                .then_some(())
        };
        if let Ok(Some(())) = tokio::time::timeout(KEEP_ALIVE_TIMEOUT, check).await {
            return is_unresponsive
                .upgrade()
                .map_or((), |is_unresponsive| is_unresponsive.store(false, Relaxed));
        }
        tokio::time::sleep(HEALTH_CHECK_PAUSE).await;
    }
}

fn open_lazily(
    given: &str,
    connect_timeout: Duration,
    dialer: Option<&Dialer>,
) -> Result<Endpoint, ClientError> {
    let invalid = |reason: &str| ClientError::InvalidEndpoint {
        endpoint: given.to_owned(),
        reason: reason.to_owned(),
    };
    let authority = match given.strip_prefix("https://") {
        Some(_) if dialer.is_none() => return Err(invalid("https requires CA certificates")),
        Some(authority) => authority,
        None => given.strip_prefix("http://").unwrap_or(given),
    };
    let authority = authority.trim_end_matches('/');
    // With a dialer too: for `https`, tonic would encrypt a second time.
    let uri: Uri = format!("http://{authority}")
        .parse()
        .map_err(|_| invalid("expected host:port"))?;
    if uri.port_u16().is_none() || uri.host().is_none_or(str::is_empty) || uri.path() != "/" {
        return Err(invalid("expected host:port"));
    }
    let builder = Channel::builder(uri)
        .connect_timeout(connect_timeout)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(KEEP_ALIVE_INTERVAL)
        .keep_alive_timeout(KEEP_ALIVE_TIMEOUT);
    let channel = match dialer {
        Some(dialer) => {
            let origin = format!("https://{authority}")
                .parse()
                .map_err(|_| invalid("expected host:port"))?;
            builder.origin(origin).connect_with_connector_lazy(dialer.clone())
        }
        None => builder.connect_lazy(),
    };
    Ok(Endpoint {
        name: Arc::from(authority),
        channel,
        is_unresponsive: Arc::default(),
    })
}
