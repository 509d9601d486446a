//! Finds the conditions that select the lines or the spans of a series.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_records_api::warnings::list_warning;
use quorate_series::Labels;

use super::identity::{Aspect, HOST, Identity, identities_of, is_same_host, stated_host_name, without_port};
use super::signals::{Condition, Signal};

/// The maximum number of names of one host that are used. A host has a short and a long name, and an `instance` has
/// several ports.
const MAX_NAMES_OF_HOST: usize = 8;

/// A set of conditions that is extended step by step. A condition is added only if at least one record still meets all
/// of them.
pub(super) struct Narrowing<'a, S> {
    signal: &'a S,
    labels: &'a Labels,
    pub(super) conditions: Vec<Condition>,
    /// An error message, set if the list of hosts was incomplete and lacked the series' host. That host may have
    /// records anyway.
    unlisted_host: Option<String>,
}

impl<'a, S: Signal> Narrowing<'a, S> {
    pub(super) fn new(signal: &'a S, labels: &'a Labels) -> Narrowing<'a, S> {
        Narrowing {
            signal,
            labels,
            conditions: Vec::new(),
            unlisted_host: None,
        }
    }

    /// Adds the conditions of the first identity that has records, and returns the aspect that names it. If no identity
    /// has records but the list of hosts was incomplete, this fails, because records may have been missed.
    pub(super) async fn identify(&mut self) -> Result<Option<&'static Aspect>, ApiError> {
        for identity in identities_of(self.labels) {
            if self.add_identity(identity).await? {
                return Ok(Some(identity.name));
            }
            self.conditions.clear();
        }
        match self.unlisted_host.take() {
            Some(message) => Err(ApiError::new(ErrorCode::Timeout, message)),
            None => Ok(None),
        }
    }

    async fn add_identity(&mut self, identity: &Identity) -> Result<bool, ApiError> {
        if !self.add_aspect(identity.name).await? || !self.add_scopes(identity.scopes).await? {
            return Ok(false);
        }
        for part in identity.parts {
            self.add_aspect(part).await?;
        }
        Ok(true)
    }

    /// Narrows the records down to the series' scopes, such as its namespace. Returns `false` if the records belong to
    /// another scope.
    pub(super) async fn add_scopes(&mut self, scopes: &[&Aspect]) -> Result<bool, ApiError> {
        for scope in scopes {
            if !self.add_aspect(scope).await? && self.is_in_other(scope).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether the records belong to another scope: they have values for `scope`, but none is that of the series.
    async fn is_in_other(&self, scope: &Aspect) -> Result<bool, ApiError> {
        if scope.values_in(self.labels).is_empty() {
            return Ok(false);
        }
        // A label such as `instance` may or may not hold a host name. It counts as one only if some record has that
        // host.
        let is_doubtful = *scope == HOST && stated_host_name(self.labels).is_none();
        if is_doubtful && !Narrowing::new(self.signal, self.labels).add_aspect(scope).await? {
            return Ok(false);
        }
        for name in self.signal.names(scope) {
            let conditions = [&self.conditions[..], &[Condition::exists(name)]].concat();
            if self.signal.has(&conditions).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Tries the conditions for an aspect in order, and adds the first with which a record still matches. Returns
    /// whether it added a condition.
    async fn add_aspect(&mut self, aspect: &Aspect) -> Result<bool, ApiError> {
        let values = aspect.values_in(self.labels);
        if values.is_empty() {
            return Ok(false);
        }
        for name in self.signal.names(aspect) {
            let is_added = match *aspect {
                HOST => self.add_host(name, &values).await?,
                _ => self.add_equal(name, &values).await?,
            };
            if is_added {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Adds the condition that the label or attribute `name` equals the first of `values` that still matches a record.
    /// Returns whether it added one.
    pub(super) async fn add_equal(&mut self, name: &str, values: &[&str]) -> Result<bool, ApiError> {
        if self.conditions.iter().any(|condition| condition.name == name) {
            return Ok(false);
        }
        for value in values {
            self.conditions.push(Condition::one_of(name, &[value]));
            if self.signal.has(&self.conditions).await? {
                return Ok(true);
            }
            self.conditions.pop();
        }
        Ok(false)
    }

    async fn add_host(&mut self, name: &str, hosts: &[&str]) -> Result<bool, ApiError> {
        let stored = self.signal.values(name, &self.conditions).await?;
        for host in hosts {
            let same = stored.entries.iter().filter(|value| is_same_host(host, value));
            let values = Vec::from_iter(same.take(MAX_NAMES_OF_HOST).cloned());
            if !values.is_empty() {
                let name = name.to_owned();
                self.conditions.push(Condition { name, values });
                return Ok(true);
            }
        }
        if let Some(warning) = list_warning(&stored) {
            let mut exact = Vec::from_iter(hosts.iter().flat_map(|host| [*host, without_port(host)]));
            exact.dedup();
            if self.add_equal(name, &exact).await? {
                return Ok(true);
            }
            self.unlisted_host = Some(format!(
                "the host is not among the values of {name}, but {warning}; choose a shorter time range"
            ));
        }
        Ok(false)
    }
}
