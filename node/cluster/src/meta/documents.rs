//! Small documents by kind, tenant and name. The state machine never parses their bodies, so replicas of all releases
//! apply a change in the same way.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// Bytes that a document is charged in addition to its tenant, name and body. This bounds the number of tiny documents.
const OVERHEAD_BYTES: usize = 128;

/// What a document is for. Variants are stored by position, so a new variant must be appended. It also needs a new
/// format level.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum DocumentKind {
    /// A tenant's cleaning configuration, and the progress of its aggregation.
    WriteRules,
    /// The replica of a Prometheus HA pair whose samples are stored.
    ElectedReplica,
    /// The committed offset of a Kafka partition.
    KafkaOffset,
    /// The metrics of one group of the Pushgateway API.
    PushGroup,
    /// The state of backups and of a restore. It belongs to no tenant.
    Backups,
    /// The number of the groups that store a signal. It belongs to no tenant.
    Records,
    /// The time by which data is removed. It belongs to no tenant.
    Clock,
    /// The sessions of one person who has signed in. It belongs to no tenant.
    Sessions,
}

impl DocumentKind {
    /// Returns the kind's name in messages, and its limits in bytes: for one document, for a tenant, and for all
    /// tenants. The limits are needed because the meta state is stored as one row, and its snapshot is sent as one
    /// message. All replicas must use the same limits when they apply a change, so only a new format level may change
    /// them.
    fn bounds(self) -> (&'static str, [usize; 3]) {
        match self {
            DocumentKind::WriteRules => ("rules for writes", [256 << 10, 512 << 10, 4 << 20]),
            DocumentKind::ElectedReplica => ("elected replicas", [8 << 10, 256 << 10, 2 << 20]),
            DocumentKind::KafkaOffset => ("offsets of partitions", [4 << 10, 512 << 10, 2 << 20]),
            DocumentKind::PushGroup => ("pushed groups", [512 << 10, 4 << 20, 16 << 20]),
            DocumentKind::Backups => ("the state of backups", [1 << 20, 2 << 20, 2 << 20]),
            DocumentKind::Records => ("the placement of spans", [4 << 10, 16 << 10, 16 << 10]),
            DocumentKind::Clock => ("the removal time", [4 << 10, 4 << 10, 4 << 10]),
            DocumentKind::Sessions => ("sessions", [16 << 10, 4 << 20, 4 << 20]),
        }
    }
}

/// The content of a document. It belongs to a tenant, so `Debug` doesn't show it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DocumentBody(pub Arc<[u8]>);

impl fmt::Debug for DocumentBody {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "<{} bytes>", self.0.len())
    }
}

/// A stored document.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Document {
    /// The revision, which grows with each change. It is never 0 and never reused, not even after a removal.
    pub revision: u64,
    /// The content of the document.
    pub body: DocumentBody,
}

/// Puts or removes a document. If the document already has this body, the change succeeds whatever revision it
/// expects, so a change can be retried.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DocumentChange {
    /// The kind of the document.
    pub kind: DocumentKind,
    /// The tenant that the document belongs to.
    pub tenant: String,
    /// The name, which is unique within kind and tenant.
    pub name: String,
    /// The new content. `None` removes the document.
    pub body: Option<DocumentBody>,
    /// The revision that the document must have, or 0 if it must not exist. `None` makes the change unconditional.
    pub expected: Option<u64>,
}

impl DocumentChange {
    /// Fails if the document alone exceeds a limit. Such a change need not go through the log to be refused.
    pub fn check_size(&self) -> Result<(), String> {
        match Documents::default().change(DocumentChange {
            expected: None,
            ..self.clone()
        }) {
            DocumentOutcome::Full(why) => Err(why),
            _ => Ok(()),
        }
    }
}

/// The outcome of a [`DocumentChange`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum DocumentOutcome {
    /// The document has this revision now. After a removal, this is the value of [`Documents::revision`].
    Stored(u64),
    /// Nothing changed, because the document doesn't have the expected revision. The variant holds the document's
    /// current state.
    Conflict(Option<Document>),
    /// Nothing changed, because a size limit would be exceeded. The message names the limit.
    Full(String),
}

/// The documents of one kind and tenant, by name.
pub type DocumentsByName = BTreeMap<Arc<str>, Document>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
struct TenantDocuments {
    bytes: usize,
    by_name: Arc<DocumentsByName>,
}

/// All documents. A change copies no body. It copies only the map of names of one kind and tenant.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Documents {
    revision: u64,
    kinds: BTreeMap<DocumentKind, Arc<BTreeMap<Arc<str>, TenantDocuments>>>,
}

impl Documents {
    /// The revision of the last change.
    pub fn revision(&self) -> u64 {
        self.revision
    }

    /// One document.
    pub fn get(&self, kind: DocumentKind, tenant: &str, name: &str) -> Option<&Document> {
        self.of_tenant(kind, tenant)?.get(name)
    }

    /// Returns a tenant's documents, if it has any. As long as this returns the same `Arc`, none of those documents has
    /// changed.
    pub fn of_tenant(&self, kind: DocumentKind, tenant: &str) -> Option<&Arc<DocumentsByName>> {
        Some(&self.kinds.get(&kind)?.get(tenant)?.by_name)
    }

    /// Returns each tenant that has documents of a kind, together with those documents.
    pub fn of_kind(&self, kind: DocumentKind) -> impl Iterator<Item = (&Arc<str>, &Arc<DocumentsByName>)> {
        let tenants = self
            .kinds
            .get(&kind)
            .into_iter()
            .flat_map(|tenants| tenants.iter());
        tenants.map(|(tenant, held)| (tenant, &held.by_name))
    }

    /// Whether the documents of a kind are the same here and in `other`. It compares pointers, so equal documents count
    /// as different if they were loaded separately, for example from a snapshot.
    pub(crate) fn shares_kind_with(&self, other: &Documents, kind: DocumentKind) -> bool {
        self.kinds.get(&kind).map(Arc::as_ptr) == other.kinds.get(&kind).map(Arc::as_ptr)
    }

    /// Applies a change.
    pub fn change(&mut self, change: DocumentChange) -> DocumentOutcome {
        let kind = change.kind;
        let tenant = change.tenant.as_str();
        let name = change.name.as_str();
        let old = self.get(kind, tenant, name);
        if old.map(|old| &old.body) == change.body.as_ref() {
            return DocumentOutcome::Stored(old.map_or(self.revision, |old| old.revision));
        }
        if change
            .expected
            .is_some_and(|expected| expected != old.map_or(0, |old| old.revision))
        {
            return DocumentOutcome::Conflict(old.cloned());
        }
        let size = |body: &DocumentBody| OVERHEAD_BYTES + tenant.len() + name.len() + body.0.len();
        let freed = old.map_or(0, |old| size(&old.body));
        let taken = change.body.as_ref().map_or(0, size);
        if let Err(why) = self.check_room(kind, tenant, freed, taken) {
            return DocumentOutcome::Full(why);
        }
        self.revision += 1;
        let revision = self.revision;
        let tenants = Arc::make_mut(self.kinds.entry(kind).or_default());
        let held = tenants.entry(tenant.into()).or_default();
        held.bytes = held.bytes + taken - freed;
        let by_name = Arc::make_mut(&mut held.by_name);
        match change.body {
            Some(body) => by_name.insert(name.into(), Document { revision, body }),
            None => by_name.remove(name),
        };
        if by_name.is_empty() {
            tenants.remove(tenant);
        }
        DocumentOutcome::Stored(revision)
    }

    fn check_room(&self, kind: DocumentKind, tenant: &str, freed: usize, taken: usize) -> Result<(), String> {
        let tenants = self.kinds.get(&kind);
        let own = tenants
            .and_then(|tenants| tenants.get(tenant))
            .map_or(0, |held| held.bytes);
        let all: usize = tenants.map_or(0, |tenants| tenants.values().map(|held| held.bytes).sum());
        let (what, bounds) = kind.bounds();
        let after = [
            ("one of the", taken),
            (
                if tenant.is_empty() { "all" } else { "the tenant's" },
                own + taken - freed,
            ),
            ("all tenants'", all + taken - freed),
        ];
        match after
            .into_iter()
            .zip(bounds)
            .find(|((_, bytes), bound)| bytes > bound)
        {
            Some(((whose, bytes), bound)) => Err(format!(
                "{whose} {what} would have {bytes} bytes, more than {bound}"
            )),
            None => Ok(()),
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::DocumentKind::{KafkaOffset, WriteRules};
    use super::DocumentOutcome::{Conflict, Full, Stored};
    use super::*;
    use crate::level;
    use crate::meta::{Command, MetaState, Reply, StoredChange, encode_command, test_cluster};

    /// Returns an unconditional change of a document. An empty `body` stands for a removal.
    pub(in crate::meta) fn put(kind: DocumentKind, tenant: &str, name: &str, body: &[u8]) -> DocumentChange {
        DocumentChange {
            kind,
            tenant: tenant.into(),
            name: name.into(),
            body: (!body.is_empty()).then(|| DocumentBody(body.into())),
            expected: None,
        }
    }

    fn swap(expected: u64, body: &[u8]) -> DocumentChange {
        DocumentChange {
            expected: Some(expected),
            ..put(KafkaOffset, "a", "n", body)
        }
    }

    #[test]
    fn only_the_expected_revision_is_replaced() {
        let mut all = Documents::default();
        assert_eq!(all.change(swap(1, b"x")), Conflict(None));
        assert_eq!(all.change(swap(0, b"x")), Stored(1));
        assert_eq!(all.change(swap(0, b"x")), Stored(1), "sent again");
        assert!(matches!(all.change(swap(0, b"y")), Conflict(Some(found)) if *found.body.0 == *b"x"));
        assert_eq!(all.change(swap(1, b"")), Stored(2));
        assert_eq!(all.of_kind(KafkaOffset).count(), 0);
        assert_eq!(all.change(swap(0, b"x")), Stored(3));
        assert!(matches!(all.change(swap(1, b"")), Conflict(Some(_))));
    }

    #[test]
    fn a_full_tenant_or_kind_leaves_room_for_others() {
        let mut all = Documents::default();
        let mut refusal = |kind, tenant: &str, name, kib: usize| match all.change(put(
            kind,
            tenant,
            name,
            &vec![0; kib << 10],
        )) {
            Full(why) => why,
            _ => String::new(),
        };
        assert!(refusal(WriteRules, "0", "x", 256).starts_with("one of"));
        for tenant in (0..8).map(|tenant| tenant.to_string()) {
            assert_eq!(refusal(WriteRules, &tenant, "x", 254), "");
            assert_eq!(refusal(WriteRules, &tenant, "y", 255), "");
            assert_eq!(refusal(WriteRules, &tenant, "x", 255), "");
            assert!(refusal(WriteRules, &tenant, "z", 2).starts_with("the tenant's"));
        }
        assert!(refusal(WriteRules, "8", "x", 255).starts_with("all tenants'"));
        assert_eq!(refusal(KafkaOffset, "0", "x", 3), "");
        assert_eq!(refusal(WriteRules, "0", "x", 0), "");
        assert_eq!(refusal(WriteRules, "8", "x", 255), "");
    }

    #[test]
    fn the_command_needs_its_level_and_keeps_its_bytes_and_secrets() {
        let command = Command::SetDocument(swap(0, b"secret"));
        assert!(
            encode_command(&command)
                .unwrap()
                .ends_with(b"\x0f\x02\x01a\x01n\x01\x06secret\x01\x00")
        );
        assert!(format!("{command:?}").contains("Some(<6 bytes>)"));
        let command = Command::Recorded(StoredChange::default(), Box::new(command));
        let mut state = MetaState {
            cluster: Some(test_cluster()),
        };
        state.apply(Command::RaiseLevel(level::DOCUMENTS - 1));
        assert!(matches!(state.apply(command.clone()), Reply::Refused(_)));
        state.apply(Command::RaiseLevel(level::DOCUMENTS));
        assert_eq!(state.apply(command), Reply::Document(Stored(1)));
        assert_eq!(state.cluster.unwrap().access.changes().len(), 1);
    }
}
