//! The TLS of syslog's port (RFC 5425).

use std::io;
use std::sync::Arc;

use quorate_api::Role;
use rustls::ServerConfig;
use tokio::net::TcpStream;

use super::{Socket, Subject, Tls, login};

impl Tls {
    /// Performs the handshake with the TLS settings of the web configuration file or, if there are none, with the
    /// cluster's certificates. If `writes_to` names a tenant, the cluster's certificates are always used, and the
    /// client has to show a certificate that may write to that tenant.
    pub async fn accept_syslog(&self, stream: TcpStream, writes_to: Option<&str>) -> io::Result<Socket> {
        if writes_to.is_none()
            && let Some(config) = self.web.as_ref().and_then(|web| web.tls())
        {
            let stream = self.handshake(for_syslog(&config), stream).await?;
            return Ok(Socket::without_login(stream));
        }
        let Some(own) = &self.certificates else {
            return Err(io::Error::other("this node has no certificate"));
        };
        let current = own.current.load_full();
        let stream = self.handshake(for_syslog(&current.http), stream).await?;
        let socket = login::by_certificate(stream, own, &current);
        if let Some(tenant) = writes_to {
            let remote = socket.remote();
            let is_user =
                matches!(&remote.subject, Some(Subject::User { cluster, .. }) if *cluster == own.cluster);
            if !is_user
                || !remote
                    .scopes
                    .iter()
                    .any(|scope| scope.allows(Role::Write, Some(tenant)))
            {
                let why = format!("it has shown no client certificate with the role write@{tenant}");
                return Err(io::Error::new(io::ErrorKind::PermissionDenied, why));
            }
        }
        Ok(socket)
    }
}

fn for_syslog(of_http: &ServerConfig) -> Arc<ServerConfig> {
    let mut config = of_http.clone();
    config.alpn_protocols.clear();
    // Send no session tickets, because many senders never read. If a ticket were left unread, closing would reset the
    // connection and discard their last messages.
    config.send_tls13_tickets = 0;
    Arc::new(config)
}
