//! Files in PEM.

use anyhow::{Context as _, ensure};
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;

/// Parses the certificates in a file. Fails if there is none.
pub(crate) fn certificates(pem: &[u8], name: &str) -> anyhow::Result<Vec<CertificateDer<'static>>> {
    let found = CertificateDer::pem_slice_iter(pem).collect::<Result<Vec<_>, _>>();
    let found = found.with_context(|| format!("{name} can't be read as PEM"))?;
    ensure!(!found.is_empty(), "{name} holds no certificate");
    Ok(found)
}
