//! The tokens and certificates that expire soon.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use quorate_api::Token;
use quorate_runtime::{Clock, SystemClock};
use quorate_series::DAY_MS;

/// How long before its expiry a credential is reported. It is never reported in the first half of its lifetime.
const AHEAD_MS: i64 = 30 * DAY_MS;
/// The maximum lifetime of a short-lived credential. Such a credential isn't reported, because a program renews it or
/// it is meant to expire. Any other credential is still reported for this long after it has expired.
const SHORT_MS: i64 = 7 * DAY_MS;
/// The maximum number of certificates of each kind that are remembered, and the maximum number of series of the metric.
const MAX_KEPT: usize = 1_000;

/// What expires.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum CredentialKind {
    /// A token of the cluster.
    Token,
    /// The last certificate with a given name that a client has presented to this node.
    ClientCertificate,
    /// A certificate file of this node. It has a metric of its own.
    NodeCertificate,
}

/// A credential that expires soon, or has just expired.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Expiring {
    /// When the credential expires, in milliseconds since 1970.
    pub expires_ms: i64,
    /// The kind of the credential.
    pub kind: CredentialKind,
    /// The name of the credential, or of its file.
    pub name: String,
}

/// The validity periods of the credentials that a node knows, keyed by kind and name. Times are milliseconds since
/// 1970.
#[derive(Debug, Default)]
pub struct Expiries(Mutex<BTreeMap<(CredentialKind, String), (i64, i64)>>);

fn is_reported((begins_ms, ends_ms): (i64, i64), now_ms: i64) -> bool {
    let life_ms = ends_ms.saturating_sub(begins_ms);
    let left_ms = ends_ms.saturating_sub(now_ms);
    life_ms > SHORT_MS && (-SHORT_MS..AHEAD_MS.min(life_ms / 2)).contains(&left_ms)
}

impl Expiries {
    /// Replaces the known tokens. If several tokens have the same name, only the token that expires last counts,
    /// because it has replaced the others.
    pub(crate) fn set_tokens<'a>(&self, tokens: impl Iterator<Item = &'a Token>) {
        let mut known = self.0.lock();
        known.retain(|(kind, _), _| *kind != CredentialKind::Token);
        for token in tokens {
            let period = known
                .entry((CredentialKind::Token, token.name.clone()))
                .or_default();
            if token.expires_ms > period.1 {
                *period = (token.created_ms, token.expires_ms);
            }
        }
    }

    /// Records the validity period of a certificate that is in use, if the certificate expires soon or has just
    /// expired. Otherwise any record with the same kind and name is removed.
    pub(crate) fn note_certificate(
        &self,
        kind: CredentialKind,
        name: &str,
        seconds: (i64, i64),
        now_ms: i64,
    ) {
        let period_ms = (seconds.0.saturating_mul(1_000), seconds.1.saturating_mul(1_000));
        let mut known = self.0.lock();
        let key = (kind, name.to_owned());
        known.remove(&key);
        if is_reported(period_ms, now_ms) {
            known.retain(|(kind, _), period_ms| {
                *kind == CredentialKind::Token || is_reported(*period_ms, now_ms)
            });
            if known.keys().filter(|(other, _)| *other == kind).count() < MAX_KEPT {
                known.insert(key, period_ms);
            }
        }
    }

    /// Returns the expiry time and the name of each token that is still valid, the earliest expiry first.
    fn valid_tokens(&self, now_ms: i64) -> Vec<(i64, String)> {
        let known = self.0.lock();
        let valid = known
            .iter()
            .filter(|((kind, _), (_, ends_ms))| *kind == CredentialKind::Token && *ends_ms > now_ms);
        let mut valid = Vec::from_iter(valid.map(|((_, name), (_, ends_ms))| (*ends_ms, name.clone())));
        valid.sort_unstable();
        valid
    }

    /// Returns the credentials that need to be replaced, the most urgent first.
    pub fn expiring(&self, now_ms: i64) -> Vec<Expiring> {
        let known = self.0.lock();
        let soon = known
            .iter()
            .filter(|(_, period_ms)| is_reported(**period_ms, now_ms));
        let mut soon: Vec<Expiring> = soon
            .map(|((kind, name), (_, expires_ms))| Expiring {
                expires_ms: *expires_ms,
                kind: *kind,
                name: name.clone(),
            })
            .collect();
        soon.sort_unstable();
        soon
    }
}

pub(crate) struct ExpiryMetric(pub(crate) Arc<Expiries>, pub(crate) Arc<dyn Clock>);

impl std::fmt::Debug for ExpiryMetric {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        self.0.fmt(out)
    }
}

impl Collector for ExpiryMetric {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> std::fmt::Result {
        let mut family = encoder.encode_descriptor(
            "quorate_expiring_credential_timestamp_seconds",
            "When a token or a client's certificate expires, from 30 days before until 7 days after, by kind and name",
            None,
            MetricType::Gauge,
        )?;
        for expiring in self.0.expiring(self.1.now_ms()).into_iter().take(MAX_KEPT) {
            let kind = match expiring.kind {
                CredentialKind::Token => "token",
                CredentialKind::ClientCertificate => "certificate",
                CredentialKind::NodeCertificate => continue,
            };
            let labels = [("kind", kind), ("name", &expiring.name)];
            ConstGauge::new(expiring.expires_ms / 1_000).encode(family.encode_family(&labels)?)?;
        }
        let mut family = encoder.encode_descriptor(
            "quorate_token_expiry_timestamp_seconds",
            "When a token expires, however long it lives, by name. The next 1,000 that expire are listed",
            None,
            MetricType::Gauge,
        )?;
        for (expires_ms, name) in self.0.valid_tokens(self.1.now_ms()).into_iter().take(MAX_KEPT) {
            ConstGauge::new(expires_ms / 1_000).encode(family.encode_family(&[("name", name)])?)?;
        }
        Ok(())
    }
}

/// Registers the metric with an example sample, so that it appears in the reference documentation of metrics.
pub fn register_example_metrics(registry: &mut Registry) {
    let expiries = Expiries::default();
    let now_ms = SystemClock.now_ms();
    expiries.note_certificate(
        CredentialKind::ClientCertificate,
        "example",
        (0, now_ms / 1_000),
        now_ms,
    );
    registry.register_collector(Box::new(ExpiryMetric(Arc::new(expiries), Arc::new(SystemClock))));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn token(name: &str, days: i64) -> Token {
        Token {
            id: String::new(),
            name: name.to_owned(),
            scopes: Vec::new(),
            created_ms: 0,
            expires_ms: days * DAY_MS,
        }
    }

    #[test]
    fn a_credential_is_reported_a_month_ahead_until_it_is_replaced() {
        let expiries = Expiries::default();
        let names =
            |day: i64| Vec::from_iter(expiries.expiring(day * DAY_MS).into_iter().map(|one| one.name));
        expiries.set_tokens([token("year", 365), token("month", 30), token("day", 1)].iter());
        assert!(names(0).is_empty() && names(15).is_empty() && names(335).is_empty());
        assert_eq!(
            [names(16), names(336), names(371)],
            [["month"], ["year"], ["year"]]
        );
        assert!(names(373).is_empty());
        expiries.set_tokens([token("year", 700), token("year", 365)].iter());
        assert!(names(336).is_empty());

        let shown = |last_day: i64| {
            expiries.note_certificate(
                CredentialKind::ClientCertificate,
                "agent",
                (0, last_day * 86_400),
                80 * DAY_MS,
            );
        };
        shown(90);
        assert_eq!(names(80), ["agent"]);
        shown(180);
        assert!(names(80).is_empty());
    }
}
