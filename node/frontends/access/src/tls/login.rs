//! The login of a connection, by the certificate that the other side has shown.

use std::sync::Arc;

use quorate_connections::socket::{Encrypted, Shown};
use quorate_runtime::{Clock as _, SystemClock};
use rustls::pki_types::UnixTime;

use super::folder::Loaded;
use super::{Certificates, Remote, Socket, Subject, expiry, subject};
use crate::expiries::CredentialKind;

/// Returns the socket for an encrypted connection, with the login that the other side's certificate gives.
/// `verified_by` is the TLS configuration that was used for the handshake.
pub(super) fn by_certificate(stream: Encrypted, own: &Arc<Certificates>, verified_by: &Loaded) -> Socket {
    let (connection, session) = stream.get_ref();
    let mut remote = Remote {
        address: connection.get_ref().address(),
        ..Remote::default()
    };
    let chain = session.peer_certificates().and_then(|chain| chain.split_first());
    let shown = chain.map(|(certificate, between)| {
        remote.subject = Subject::of(certificate);
        remote.scopes = subject::scopes(certificate, &own.cluster);
        if let (Some(Subject::User { name, .. }), Some(seconds)) =
            (&remote.subject, expiry::validity(certificate))
        {
            own.expiries.note_certificate(
                CredentialKind::ClientCertificate,
                name,
                seconds,
                SystemClock.now_ms(),
            );
        }
        // The connections of nodes stay open after their certificates expire, because an expiry must not partition a
        // cluster.
        let is_node = matches!(remote.subject, Some(Subject::Node { .. }));
        let last_s = expiry::of(certificate).filter(|_| !is_node);
        let certificate = certificate.clone();
        let between = between.to_vec();
        let own = own.clone();
        let verify = move || {
            let current = own.current.load();
            let verified = current
                .trusted
                .verify_client_cert(&certificate, &between, UnixTime::now());
            verified.is_ok().then(|| current.replaced.clone())
        };
        Shown::new(last_s, verified_by.replaced.clone(), Box::new(verify))
    });
    Socket::encrypted(stream, remote, shown)
}
