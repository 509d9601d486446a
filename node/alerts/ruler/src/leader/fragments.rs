//! Changes the fragments of a tenant's notification configuration.

use std::collections::BTreeMap;

use quorate_alerting::Rows;
use quorate_alerting::notify::FragmentProblems;
use quorate_ruler_api::RulerResponse;

use super::worker::Worker;
use crate::tenant::{config_bytes, read_config};

/// The limits for one tenant. They are needed because every read of the tenant's alerts parses its fragments.
const MAX_FRAGMENTS: usize = 1_000;
const MAX_FRAGMENTS_BYTES: usize = 2 << 20;

/// Returns the approximate memory that a fragment adds to a configuration.
fn fragment_bytes(name: &str, text: &str) -> usize {
    let alone = Rows::stored([(name.to_owned(), text.to_owned())]);
    config_bytes(&read_config(None, &alone), None, &alone)
}

impl Worker {
    /// Applies each valid change and refuses each invalid one, so that one bad fragment can't block the others.
    pub(super) fn change_fragments(
        &mut self,
        mut changes: BTreeMap<String, Option<String>>,
    ) -> RulerResponse {
        changes.retain(|name, text| self.tenant.fragments.get(name) != text.as_ref());
        let mut new = Vec::new();
        let mut has_changed = false;
        for (name, text) in changes {
            match text {
                Some(text) => new.push((name, text)),
                None => has_changed |= self.tenant.fragments.remove(&name).is_some(),
            }
        }
        let alone = read_config(self.tenant.source.get(&()), &Rows::stored(new.clone()));
        let mut problems = alone.fragment_problems.clone();
        let stored = || self.tenant.fragments.iter();
        let mut count = stored().count();
        let mut bytes: usize = stored().map(|(_, text)| text.len()).sum();
        for (name, text) in new {
            let old = self.tenant.fragments.get(&name);
            let after = (
                count + usize::from(old.is_none()),
                bytes + text.len() - old.map_or(0, String::len),
            );
            if problems.get(&name).is_some_and(|own| !own.errors.is_empty()) {
                continue;
            }
            if after.0 > MAX_FRAGMENTS || after.1 > MAX_FRAGMENTS_BYTES {
                let why = if after.0 > MAX_FRAGMENTS {
                    format!("the tenant has {MAX_FRAGMENTS} of them already, which is the limit")
                } else {
                    let bytes = after.1;
                    let mib = MAX_FRAGMENTS_BYTES >> 20;
                    format!("those of the tenant would have {bytes} bytes in all, and the limit is {mib} MiB")
                };
                problems.insert(name, FragmentProblems::refusal(why));
                continue;
            }
            let old_bytes = old.map_or(0, |old| fragment_bytes(&name, old));
            let more_bytes = fragment_bytes(&name, &text).saturating_sub(old_bytes);
            if let Err(refusal) = self.accounts.rules.grow(more_bytes) {
                problems.insert(name, FragmentProblems::refusal(refusal.message));
            } else {
                self.tenant.fragments.put(name, text);
                (count, bytes) = after;
                has_changed = true;
            }
        }
        if has_changed {
            self.reconfigure(read_config(self.tenant.source.get(&()), &self.tenant.fragments));
        }
        RulerResponse::FragmentProblems(problems)
    }
}
