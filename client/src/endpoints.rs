//! A client's connections, and the choice of the next endpoint.

use crate::balance::{BackoffOptions, Balancer, Pick, Strategy};
use crate::encoded::EncodedCodec;
use crate::error::ClientError;
use bytes::Bytes;
use quorate_outgoing::Dialer;
use std::error::Error as _;
use std::sync::atomic::Ordering::{Acquire, Relaxed, Release};
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};
use tonic::codegen::http::uri::PathAndQuery;
use tonic::transport::{Channel, Uri};

/// The interval of HTTP/2 pings, which detect a peer that stopped without closing its connection.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);
const KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(5);
/// If an attempt takes at least this long to fail with a transport error, its endpoint is avoided until it responds to
/// a health check.
const SLOW_FAILURE: Duration = Duration::from_secs(1);
pub(crate) const HEALTH_CHECK: &str = "/grpc.health.v1.Health/Check";
const HEALTH_CHECK_PAUSE: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub(crate) struct Endpoint {
    /// `host:port`.
    pub(crate) name: Arc<str>,
    pub(crate) channel: Channel,
    /// Set while the endpoint is frozen or partitioned. Without this flag, each call would wait seconds to find that
    /// out.
    is_unresponsive: Arc<AtomicBool>,
    /// Set while the cluster lists the endpoint as an active node.
    is_member: AtomicBool,
}

impl PartialEq for Endpoint {
    fn eq(&self, other: &Self) -> bool {
        self.name == other.name
    }
}

/// The endpoint of one attempt.
pub(crate) type Picked = Pick<Arc<Endpoint>>;

#[derive(Debug)]
pub(crate) struct Endpoints {
    /// Makes the connections, if they are encrypted.
    pub(crate) dialer: Option<Dialer>,
    connect_timeout: Duration,
    /// The endpoints that the client was built with, and their weights.
    given: Vec<(Arc<Endpoint>, f64)>,
    /// Chooses among the endpoints. Its targets are the cluster's members, followed by the endpoints in `given` that
    /// aren't members.
    balancer: Mutex<Balancer<Arc<Endpoint>>>,
    /// How often the list of members has changed.
    changes: AtomicU64,
    /// The instant from which the balancer's clock counts.
    started: Instant,
}

impl Endpoints {
    pub(crate) fn new(
        endpoints: Vec<(String, f64)>,
        strategy: Strategy,
        backoff: BackoffOptions,
        connect_timeout: Duration,
        dialer: Option<Dialer>,
    ) -> Result<Self, ClientError> {
        let mut given: Vec<(Arc<Endpoint>, f64)> = Vec::new();
        for (address, weight) in endpoints {
            let endpoint = open_lazily(&address, connect_timeout, dialer.as_ref())?;
            if given.iter().all(|(known, _)| known.name != endpoint.name) {
                given.push((Arc::new(endpoint), weight));
            }
        }
        if given.is_empty() {
            return Err(ClientError::NoEndpoints);
        }
        let mut balancer = Balancer::with_strategy(strategy, backoff, rand::random());
        balancer.set_targets(given.iter().cloned());
        Ok(Self {
            dialer,
            connect_timeout,
            given,
            balancer: Mutex::new(balancer),
            changes: AtomicU64::new(0),
            started: Instant::now(),
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.lock().targets().count()
    }

    /// Returns the names of the endpoints that the client was built with.
    pub(crate) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.given.iter().map(|(endpoint, _)| &endpoint.name)
    }

    pub(crate) fn members(&self) -> Vec<String> {
        member_names(&self.lock())
    }

    /// Replaces the members with these addresses and their weights. After an error, nothing has changed.
    pub(crate) fn set_members(
        &self,
        members: impl Iterator<Item = (String, f64)>,
    ) -> Result<(), ClientError> {
        let mut balancer = self.lock();
        let mut targets = Vec::new();
        for (address, weight) in members {
            let endpoint = match balancer.targets().find(|known| *known.name == *address) {
                Some(known) => known.clone(),
                None => Arc::new(open_lazily(&address, self.connect_timeout, self.dialer.as_ref())?),
            };
            targets.push((endpoint, weight));
        }
        let before = member_names(&balancer);
        for endpoint in balancer
            .targets()
            .chain(targets.iter().map(|(endpoint, _)| endpoint))
        {
            let is_member = targets.iter().any(|(member, _)| member == endpoint);
            endpoint.is_member.store(is_member, Relaxed);
        }
        let others = self
            .given
            .iter()
            .filter(|(given, _)| !given.is_member.load(Relaxed));
        targets.extend(others.cloned());
        balancer.set_targets(targets);
        if member_names(&balancer) != before {
            // `Release` ensures that a thread that sees the new revision also sees the `is_member` flags of that
            // revision.
            self.changes.fetch_add(1, Release);
        }
        Ok(())
    }

    /// A number that changes with the list of members.
    pub(crate) fn revision(&self) -> u64 {
        self.changes.load(Acquire)
    }

    /// Whether the list of members has changed since `revision`, and the endpoint isn't a member now.
    pub(crate) fn has_left(&self, endpoint: &Endpoint, revision: u64) -> bool {
        self.revision() != revision && !endpoint.is_member.load(Relaxed)
    }

    /// Picks the next endpoint, preferably a member that is not in `tried`.
    pub(crate) fn pick(&self, tried: &[Arc<str>]) -> Picked {
        let now_ms = self.now_ms();
        let mut balancer = self.lock();
        let is_untried = |target: &Arc<Endpoint>| !tried.contains(&target.name);
        let is_usable = |target: &Arc<Endpoint>| is_untried(target) && !target.is_unresponsive.load(Relaxed);
        balancer
            .pick_among(now_ms, |target| {
                is_usable(target) && target.is_member.load(Relaxed)
            })
            .or_else(|| balancer.pick_among(now_ms, is_usable))
            .or_else(|| balancer.pick_among(now_ms, is_untried))
            .or_else(|| balancer.pick(now_ms))
            .expect("a client has at least one endpoint")
    }

    /// Records how long an attempt took. A failed attempt isn't used as a latency sample, because a quick failure says
    /// nothing about the endpoint's speed.
    pub(crate) fn observe(&self, pick: &Picked, failure: Option<&ClientError>, took: Duration) {
        match failure {
            None => self.lock().observe(pick, took, self.now_ms()),
            Some(error) => self.note_failure(pick, error, took),
        }
    }

    /// Records a failed attempt. If the attempt took at least `SLOW_FAILURE` to fail with a transport error, its
    /// endpoint is avoided until it responds again, unless it is the only endpoint.
    fn note_failure(&self, pick: &Picked, error: &ClientError, took: Duration) {
        let endpoint = &pick.target;
        let is_unresponsive = matches!(error, ClientError::Transport { .. }) && took >= SLOW_FAILURE;
        if is_unresponsive && self.len() > 1 && !endpoint.is_unresponsive.swap(true, Relaxed) {
            tokio::spawn(await_recovery(
                endpoint.channel.clone(),
                Arc::downgrade(&endpoint.is_unresponsive),
            ));
        }
    }

    /// Reports the attempt's outcome to the balancer.
    pub(crate) fn report(&self, pick: &Picked, failure: Option<&ClientError>) {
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

    fn lock(&self) -> MutexGuard<'_, Balancer<Arc<Endpoint>>> {
        // Poisoning is ignored, because the balancer's state is valid after any panic. At worst, the calls are spread
        // slightly unevenly.
        self.balancer.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn member_names(balancer: &Balancer<Arc<Endpoint>>) -> Vec<String> {
    let members = balancer.targets().filter(|target| target.is_member.load(Relaxed));
    members.map(|member| member.name.to_string()).collect()
}

/// Sends health checks to an unresponsive endpoint until it gives any response, or the client is dropped.
async fn await_recovery(channel: Channel, is_unresponsive: Weak<AtomicBool>) {
    let mut grpc = tonic::client::Grpc::new(channel);
    while is_unresponsive.strong_count() > 0 {
        let check = async {
            grpc.ready().await.ok()?;
            let request = tonic::Request::new(Bytes::new());
            let path = PathAndQuery::from_static(HEALTH_CHECK);
            let response = grpc.unary(request, path, EncodedCodec::<()>::default()).await;
            // A status has a source error only if the connection failed. A status without a source is a response from
            // the endpoint.
            response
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
    // The scheme is `http` even with a dialer, because with `https` tonic would encrypt a second time.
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
        is_member: AtomicBool::new(false),
    })
}
