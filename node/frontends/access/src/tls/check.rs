//! Checks before a start whether peers and clients will accept a node's certificate.

use std::time::Duration;

use anyhow::{Context as _, anyhow};
use rustls::CertificateError;
use rustls::client::danger::ServerCertVerifier as _;
use rustls::pki_types::{ServerName, UnixTime};

use super::folder::{AUTHORITIES, CERTIFICATE, Loaded, REVOKED};

const DAY_S: i64 = 86_400;
/// How many days before its expiry a certificate causes a warning. A running node starts to warn at the same time.
const WARNED_DAYS: i64 = 30;

/// Fails if other nodes would refuse the certificate. Warns if it expires soon, or lacks one of `hosts`.
pub(super) fn verify(loaded: &Loaded, hosts: &[&str], now_s: i64) -> anyhow::Result<Vec<String>> {
    let (own, between) = loaded.chain.split_first().context("there is no certificate")?;
    let now = UnixTime::since_unix_epoch(Duration::from_secs(now_s.unsigned_abs()));
    let serves_as = |name: &str| {
        let name = ServerName::try_from(name).map_err(|_| CertificateError::NotValidForName)?;
        let servers = &loaded.trusted_servers;
        servers
            .verify_server_cert(own, between, &name, &[], now)
            .map(drop)
    };
    serves_as(&loaded.subject.name())
        .and_then(|()| loaded.trusted.verify_client_cert(own, between, now).map(drop))
        .map_err(|error| anyhow!("{CERTIFICATE} {}", flaw(&error)))?;

    let lacking = hosts.iter().filter(|host| serves_as(host).is_err());
    let mut warnings: Vec<String> = lacking
        .map(|host| {
            format!(
                "{CERTIFICATE} isn't for {host}, so clients that call the node so refuse it; the command `cert node` \
                 makes one with more names"
            )
        })
        .collect();
    for (file, end_s) in [
        (CERTIFICATE, loaded.expires),
        (AUTHORITIES, loaded.authorities_expire),
    ] {
        match end_s.saturating_sub(now_s).div_euclid(DAY_S) + 1 {
            ..=0 => warnings.push(format!("a certificate in {file} has expired")),
            1 => warnings.push(format!("a certificate in {file} expires within a day")),
            days @ 2..=WARNED_DAYS => {
                warnings.push(format!("a certificate in {file} expires within {days} days"))
            }
            _ => {}
        }
    }
    Ok(warnings)
}

fn flaw(error: &rustls::Error) -> String {
    let what = match error {
        rustls::Error::InvalidCertificate(flaw) => match flaw {
            CertificateError::ExpiredContext { .. } => "has expired".to_owned(),
            CertificateError::NotValidYetContext { .. } => {
                return "isn't valid yet; check this machine's clock. If it was issued under a wrong clock, the command `cert node` makes a new one".to_owned();
            }
            CertificateError::Revoked => format!("is revoked by {REVOKED}"),
            CertificateError::UnknownIssuer | CertificateError::BadSignature => {
                format!("isn't signed by an authority in {AUTHORITIES}")
            }
            other => format!("isn't valid for a server and a client: {other}"),
        },
        other => format!("can't be verified: {other}"),
    };
    format!("{what}, so other nodes refuse it; the command `cert node` makes a new one")
}
