//! Lets only nodes of the cluster call the internal services.
//!
//! Enforces ACC-2.

use std::sync::Arc;
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use http::{HeaderMap, Request, Response};
use quorate_access::{Remote, Tls};
use quorate_cluster::{Callers, Peers};
use quorate_proto::{CLUSTER_ID_HEADER, ErrorCode, NODE_ID_HEADER, PASS_HEADER, status};
use tonic::Status;
use tonic::body::Body;
use tower::{Layer, Service};

/// The path prefix of the internal services. Methods that are added to them are guarded too.
const INTERNAL: &str = "/quorate.internal.";
/// The method that verifies a *pass*, the random value with which a node proves its identity if it has no certificate.
/// The method responds only with yes or no, and has to be callable before the caller is authenticated.
const VOUCH: &str = "/quorate.internal.v1.Peer/Vouch";
/// The services for nodes that aren't members yet, and for members whose address isn't known. They check their callers
/// themselves.
const UNGUARDED: [&str; 2] = ["/quorate.internal.v1.Join/", "/quorate.internal.v1.Locator/"];

/// Whether only nodes of the cluster may call the method at `path`.
pub(super) fn is_guarded(path: &str) -> bool {
    path.starts_with(INTERNAL) && !UNGUARDED.iter().any(|service| path.starts_with(service))
}

/// Authenticates the nodes of the cluster, by certificate or by their pass.
#[derive(Clone)]
pub(super) struct Guard {
    pub tls: Arc<Tls>,
    pub callers: Arc<Callers>,
    pub peers: Arc<Peers>,
}

impl Guard {
    async fn check(&self, headers: Headers, remote: Option<Arc<Remote>>) -> Result<(), Status> {
        if let Some(node) = headers.node {
            self.peers.check_not_removed(node, headers.cluster.as_deref())?;
        }
        match self.tls.is_node(
            remote.as_ref().and_then(|remote| remote.subject.as_ref()),
            headers.node,
        ) {
            Some(true) => Ok(()),
            Some(false) => Err(status(
                ErrorCode::UnknownCaller,
                "only nodes of this cluster may call this, with the certificate of the node that they say they are",
            )),
            None => self.callers.check(headers.node, headers.pass).await,
        }
    }
}

/// The identity that a caller claims in its headers.
struct Headers {
    node: Option<u64>,
    pass: Option<u128>,
    cluster: Option<String>,
}

impl Headers {
    fn of(headers: &HeaderMap) -> Headers {
        let text = |name| headers.get(name)?.to_str().ok();
        Headers {
            node: text(NODE_ID_HEADER).and_then(|node| node.parse().ok()),
            cluster: text(CLUSTER_ID_HEADER).map(str::to_owned),
            pass: text(PASS_HEADER).and_then(|pass| u128::from_str_radix(pass, 16).ok()),
        }
    }
}

impl<S> Layer<S> for Guard {
    type Service = Guarded<S>;

    fn layer(&self, inner: S) -> Guarded<S> {
        Guarded {
            guard: self.clone(),
            inner,
        }
    }
}

/// The services behind a [`Guard`].
#[derive(Clone)]
pub(super) struct Guarded<S> {
    guard: Guard,
    inner: S,
}

impl<S> Service<Request<Body>> for Guarded<S>
where
    S: Service<Request<Body>, Response = Response<Body>> + Clone + Send + 'static,
    S::Future: Send + 'static,
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = BoxFuture<'static, Result<Response<Body>, S::Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let path = request.uri().path();
        // `Vouch` is unguarded only on a node without certificates. With certificates, passes never have to be checked.
        let is_free = path == VOUCH && self.guard.tls.is_node(None, None).is_none();
        if !is_guarded(path) || is_free {
            return Box::pin(self.inner.call(request));
        }
        let headers = Headers::of(request.headers());
        let remote = request.extensions().get::<Arc<Remote>>().cloned();
        // The service that was polled ready handles this call, and the next call gets a clone.
        let next = self.inner.clone();
        let mut inner = std::mem::replace(&mut self.inner, next);
        let guard = self.guard.clone();
        Box::pin(async move {
            let from = remote.as_ref().and_then(|remote| remote.address);
            let why = if headers.node.is_some_and(|node| guard.peers.is_removed(node)) {
                "its node was removed from the cluster"
            } else {
                "it hasn't proved to be that node"
            };
            match guard.check(headers, remote).await {
                Ok(()) => inner.call(request).await,
                Err(refused) => {
                    let what = format!("gRPC {}", request.uri().path());
                    guard.tls.refusals().note(from, "", &what, why);
                    Ok(refused.into_http())
                }
            }
        })
    }
}
