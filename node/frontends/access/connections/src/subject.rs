//! The identity that a certificate names.

use std::path::Path;

use anyhow::Context as _;
use quorate_api::Scope;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject as _;
use webpki::EndEntityCert;

/// The domain that the names of nodes end in. No DNS server knows these names: they appear only in certificates.
pub const DOMAIN: &str = "quorate.internal";
const SCHEME: &str = "quorate://";

/// A node, a person or an authority, identified by an alternative name in its certificate. Addresses aren't used,
/// because they change.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Subject {
    /// A node of a cluster.
    Node {
        /// The cluster's id.
        cluster: String,
        /// The node's id.
        node: u64,
    },
    /// Somebody who uses a cluster.
    User {
        /// The cluster's id.
        cluster: String,
        /// The name.
        name: String,
    },
    /// The authority that signs the certificates of a cluster.
    Authority {
        /// The cluster's id.
        cluster: String,
    },
}

impl Subject {
    /// Reads the subject of a verified certificate. Returns `None` if it names no subject of a cluster.
    pub fn of(certificate: &CertificateDer<'_>) -> Option<Subject> {
        let certificate = EndEntityCert::try_from(certificate).ok()?;
        let node = certificate.valid_dns_names().find_map(node);
        node.or_else(|| certificate.valid_uri_names().find_map(by_uri))
    }

    /// Reads the certificate in a directory of certificates, without verifying it.
    pub fn read(folder: &Path) -> anyhow::Result<Subject> {
        let path = folder.join("tls.crt");
        let certificate = CertificateDer::from_pem_file(&path);
        let certificate = certificate.with_context(|| format!("can't read {}", path.display()))?;
        Subject::of(&certificate).with_context(|| format!("{} names no cluster", path.display()))
    }

    /// Returns the id of the subject's cluster.
    pub fn cluster(&self) -> &str {
        let (Subject::Node { cluster, .. } | Subject::User { cluster, .. } | Subject::Authority { cluster }) =
            self;
        cluster
    }

    /// Returns the subject alternative name that identifies this subject in a certificate.
    pub fn name(&self) -> String {
        match self {
            Subject::Node { cluster, node } => format!("n{node}.{cluster}.{DOMAIN}"),
            Subject::User { cluster, name } => format!("{SCHEME}{cluster}/user/{name}"),
            Subject::Authority { cluster } => format!("{SCHEME}{cluster}/authority"),
        }
    }
}

/// The alternative name that gives a certificate a role.
pub fn scope_name(cluster: &str, scope: &Scope) -> String {
    format!("{SCHEME}{cluster}/role/{scope}")
}

/// Returns the alternative name that marks a certificate as issued to a node when it joined. The cluster renews only
/// such certificates.
pub fn joined_name(cluster: &str) -> String {
    format!("{SCHEME}{cluster}/joined")
}

/// The roles that a verified certificate has in a cluster.
pub fn scopes(certificate: &CertificateDer<'_>, cluster: &str) -> Vec<Scope> {
    let Ok(certificate) = EndEntityCert::try_from(certificate) else {
        return Vec::new();
    };
    let prefix = format!("{SCHEME}{cluster}/role/");
    let names = certificate.valid_uri_names();
    names
        .filter_map(|name| name.strip_prefix(&prefix)?.parse().ok())
        .collect()
}

fn node(name: &str) -> Option<Subject> {
    let (node, cluster) = name.strip_suffix(DOMAIN)?.strip_suffix('.')?.split_once('.')?;
    Some(Subject::Node {
        cluster: cluster.to_owned(),
        node: node.strip_prefix('n')?.parse().ok()?,
    })
}

fn by_uri(uri: &str) -> Option<Subject> {
    let (cluster, role) = uri.strip_prefix(SCHEME)?.split_once('/')?;
    let cluster = cluster.to_owned();
    match role.split_once('/') {
        None if role == "authority" => Some(Subject::Authority { cluster }),
        Some(("user", name)) => Some(Subject::User {
            cluster,
            name: name.to_owned(),
        }),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_read_as_they_are_written() {
        let node_3 = Subject::Node {
            cluster: "abc".into(),
            node: 3,
        };
        assert_eq!(node(&node_3.name()), Some(node_3));
        let ann = Subject::User {
            cluster: "abc".into(),
            name: "ann".into(),
        };
        assert_eq!(by_uri(&ann.name()), Some(ann));
        let authority = Subject::Authority {
            cluster: "abc".into(),
        };
        assert_eq!(by_uri(&authority.name()), Some(authority));
        for other in [
            "n3.abc.example.com",
            "quorate.internal",
            "x3.abc.quorate.internal",
            "3.abc.quorate.internal",
        ] {
            assert_eq!(node(other), None, "{other}");
        }
        for other in ["https://abc/user/ann", "quorate://abc/ann"] {
            assert_eq!(by_uri(other), None, "{other}");
        }
    }
}
