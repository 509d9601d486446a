//! Narrows lines or spans down by as many aspects of a series as some of them have.

use quorate_api::ApiError;
use quorate_series::Labels;

use super::identity::{ASPECTS, Aspect, Names, is_same_host};
use super::signals::{Condition, Signal};

/// A host has a short and a long name, and an `instance` has several ports. More names than this are left out.
const MAX_NAMES_OF_HOST: usize = 8;

/// Conditions that at least one record meets together.
pub(super) struct Narrowing<'a, S> {
    signal: &'a S,
    pub(super) conditions: Vec<Condition>,
}

impl<'a, S: Signal> Narrowing<'a, S> {
    pub(super) async fn by_aspects(signal: &'a S, labels: &Labels) -> Result<Narrowing<'a, S>, ApiError> {
        let mut narrowing = Narrowing {
            signal,
            conditions: Vec::new(),
        };
        let mut is_of_other_service = false;
        for names in &ASPECTS {
            let values = names.values_in(labels);
            // Instances are often numbered, so the same id in another service means nothing.
            let needs_service = matches!(names.aspect, Aspect::ServiceNamespace | Aspect::Instance);
            if values.is_empty() || needs_service && is_of_other_service {
                continue;
            }
            let is_found = narrowing.add_aspect(names, &values).await?;
            is_of_other_service |= names.aspect == Aspect::Service && !is_found;
        }
        Ok(narrowing)
    }

    /// Adds the first condition for an aspect that leaves a record, and says whether there is one.
    async fn add_aspect(&mut self, names: &Names, values: &[&str]) -> Result<bool, ApiError> {
        for name in self.signal.names(names) {
            let is_added = match names.aspect {
                Aspect::Host => self.add_host(name, values).await?,
                _ => self.add_equal(name, values).await?,
            };
            if is_added {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Adds that a label or an attribute has the first of these values which leaves a record.
    pub(super) async fn add_equal(&mut self, name: &str, values: &[&str]) -> Result<bool, ApiError> {
        if let Some(known) = self.condition_on(name) {
            return Ok(known.values.iter().any(|value| values.contains(&value.as_str())));
        }
        for value in values {
            self.conditions.push(Condition::equal(name, value));
            if !self.signal.values(name, &self.conditions).await?.is_empty() {
                return Ok(true);
            }
            self.conditions.pop();
        }
        Ok(false)
    }

    async fn add_host(&mut self, name: &str, hosts: &[&str]) -> Result<bool, ApiError> {
        if self.condition_on(name).is_some() {
            return Ok(false);
        }
        let stored = self.signal.values(name, &self.conditions).await?;
        for host in hosts {
            let same = stored.iter().filter(|value| is_same_host(host, value));
            let values = Vec::from_iter(same.take(MAX_NAMES_OF_HOST).cloned());
            if !values.is_empty() {
                let name = name.to_owned();
                self.conditions.push(Condition { name, values });
                return Ok(true);
            }
        }
        Ok(false)
    }

    fn condition_on(&self, name: &str) -> Option<&Condition> {
        self.conditions.iter().find(|condition| condition.name == name)
    }
}
