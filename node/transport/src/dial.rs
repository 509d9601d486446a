//! Connections to other nodes, secured like those of the ports.

use std::sync::Arc;

use hyper_util::rt::TokioIo;
use quorate_access::{JoinDialer, Tls};
use quorate_cluster::Connect;
use tonic::transport::{Channel, Endpoint, Error, Uri};
use tower::service_fn;

/// Makes connections of [`quorate_cluster::Peers`].
pub fn connect(tls: Arc<Tls>) -> Connect {
    Box::new(move |endpoint, node, address| {
        let (tls, address) = (tls.clone(), Arc::<str>::from(address));
        endpoint.connect_with_connector_lazy(service_fn(move |_: Uri| {
            let (tls, address) = (tls.clone(), address.clone());
            async move { tls.dial(node, &address).await.map(TokioIo::new) }
        }))
    })
}

/// Connects a node that joins to the member at `address`.
pub async fn connect_to_join(dialer: JoinDialer, address: &str) -> Result<Channel, Error> {
    let endpoint = Endpoint::from_shared(format!("http://{address}"))?;
    let address = Arc::<str>::from(address);
    let connector = service_fn(move |_: Uri| {
        let (dialer, address) = (dialer.clone(), address.clone());
        async move { dialer.dial(&address).await.map(TokioIo::new) }
    });
    endpoint.connect_with_connector(connector).await
}
