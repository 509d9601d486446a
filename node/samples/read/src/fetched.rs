//! The results of a rule's parts that a batch has fetched before the rule is evaluated.

use std::sync::Arc;

use parking_lot::Mutex;
use quorate_api::ParsedQuery;
use quorate_proto::internal::EvaluatePartResponse;
use quorate_query::part::PartSpec;

/// The fetched results of one rule.
#[derive(Default)]
pub(crate) struct Fetched(Mutex<Vec<FetchedPart>>);

impl Fetched {
    pub(crate) fn push(&mut self, part: FetchedPart) {
        self.0.get_mut().push(part);
    }

    /// Takes the result of exactly this part over `shard`, if it has been fetched.
    pub(crate) fn take(&self, shard: u32, query: &Arc<ParsedQuery>, spec: &PartSpec) -> Option<FetchedPart> {
        let mut parts = self.0.lock();
        let index = parts.iter().position(|fetched| {
            fetched.shard == shard && fetched.spec == *spec && Arc::ptr_eq(&fetched.query, query)
        })?;
        Some(parts.swap_remove(index))
    }
}

/// The result of a part over one shard. It stays packed until the rule asks for it.
pub(crate) struct FetchedPart {
    pub(crate) shard: u32,
    /// The node that has evaluated the part.
    pub(crate) node: u64,
    pub(crate) query: Arc<ParsedQuery>,
    pub(crate) spec: PartSpec,
    pub(crate) response: EvaluatePartResponse,
}
