//! The sessions of people who have signed in. Each person has one document in the meta group, so that a single change
//! ends all their sessions (ACC-8). The document's name is the person's subject at the identity provider.

use quorate_access::{KnownSessions, TokenHash};
use quorate_api::{ApiError, Change, Session, Sessions};
use quorate_cluster::meta::{
    Document, DocumentBody, DocumentChange, DocumentKind, DocumentOutcome, Documents,
};
use quorate_cluster::{DocumentStore, level};
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use serde::{Deserialize, Serialize};

const VERSION: u8 = 1;
/// The maximum number of sessions of one person. A further sign-in ends the oldest session.
const MAX_SESSIONS: usize = 10;
/// Each sign-in removes the documents of up to this many people whose sessions have all expired.
const SWEPT_PER_SIGN_IN: usize = 2;
/// The maximum number of attempts at a change. An attempt fails if the same person signs in elsewhere at the same time.
const MAX_ATTEMPTS: usize = 10;

#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
struct StoredPerson {
    issuer: String,
    name: String,
    /// The scopes of the latest sign-in, which apply to all of the person's sessions.
    scopes: Vec<String>,
    /// The person's sessions, the oldest first.
    sessions: Vec<StoredSession>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct StoredSession {
    id: String,
    hash: TokenHash,
    created_ms: i64,
    expires_ms: i64,
}

impl StoredPerson {
    /// Decodes a document. A document that a later version wrote yields no sessions, because this version couldn't
    /// accept them.
    fn decode(body: &DocumentBody) -> StoredPerson {
        let decoded = body
            .0
            .strip_prefix(&[VERSION])
            .and_then(|bytes| postcard::from_bytes(bytes).ok());
        decoded.unwrap_or_default()
    }

    fn encode(&self) -> Option<DocumentBody> {
        let bytes = postcard::to_vec(&(VERSION, self)).unwrap_or_default();
        (!self.sessions.is_empty()).then(|| DocumentBody(bytes.into()))
    }
}

fn people(documents: &Documents) -> impl Iterator<Item = (&str, &Document)> {
    let all = documents.of_tenant(DocumentKind::Sessions, "").into_iter();
    all.flat_map(|all| all.iter())
        .map(|(subject, document)| (&**subject, document))
}

/// All stored sessions, also those that have expired.
pub(crate) fn known(documents: &Documents) -> KnownSessions {
    let mut known = KnownSessions::new();
    for (subject, document) in people(documents) {
        let person = StoredPerson::decode(&document.body);
        for stored in person.sessions {
            let session = Session {
                id: stored.id.clone(),
                name: person.name.clone(),
                issuer: person.issuer.clone(),
                subject: subject.to_owned(),
                // Scopes that only a newer version knows grant nothing on this node.
                scopes: person
                    .scopes
                    .iter()
                    .filter_map(|scope| scope.parse().ok())
                    .collect(),
                created_ms: stored.created_ms,
                expires_ms: stored.expires_ms,
            };
            known.insert(stored.id, (session, stored.hash));
        }
    }
    known
}

fn change_of(subject: &str, body: Option<DocumentBody>, expected: u64) -> DocumentChange {
    DocumentChange {
        kind: DocumentKind::Sessions,
        tenant: String::new(),
        name: subject.to_owned(),
        body,
        expected: (!mutant!("session_conflict_ignored")).then_some(expected),
    }
}

/// Applies `edit` to the sessions of a person with compare-and-set, and retries after a conflict. Returns by how much
/// the number of sessions has dropped.
async fn change(
    store: &DocumentStore,
    subject: &str,
    record: Change,
    edit: impl Fn(&mut StoredPerson),
) -> Result<usize, ApiError> {
    store.require_level(level::SESSIONS, "signing in")?;
    let mut stored = store.get(DocumentKind::Sessions, "", subject)?;
    for _ in 0..MAX_ATTEMPTS {
        let mut person = stored
            .as_ref()
            .map(|stored| StoredPerson::decode(&stored.body))
            .unwrap_or_default();
        let before = person.sessions.len();
        edit(&mut person);
        let change = change_of(
            subject,
            person.encode(),
            stored.map_or(0, |stored| stored.revision),
        );
        match store.compare_and_set(change, Some(record.clone())).await? {
            DocumentOutcome::Stored(revision) => {
                store.catch_up(revision).await;
                return Ok(before.saturating_sub(person.sessions.len()));
            }
            DocumentOutcome::Conflict(newer) => stored = newer,
            DocumentOutcome::Full(why) => {
                let what =
                    format!("{why}; end the sessions of some people, or shorten oidc.session_lifetime");
                return Err(ApiError::new(ErrorCode::Overloaded, what));
            }
        }
    }
    Err(ApiError::new(
        ErrorCode::Overloaded,
        "the sessions of this person are changing all the time; try again",
    ))
}

pub(crate) async fn open(
    store: &DocumentStore,
    session: Session,
    hash: TokenHash,
    record: Change,
) -> Result<(), ApiError> {
    // Expiry is judged by the removal clock, so that a node whose clock is ahead doesn't end the sessions of others.
    let past_ms = store.removal_clock(session.created_ms).removal_ms();
    let documents = store.local();
    let has_expired = |(_, document): &(&str, &Document)| {
        let sessions = StoredPerson::decode(&document.body).sessions;
        sessions.iter().all(|stored| stored.expires_ms <= past_ms)
    };
    let expired: Vec<_> = people(&documents)
        .filter(has_expired)
        .take(SWEPT_PER_SIGN_IN)
        .collect();
    for (subject, document) in expired {
        store
            .compare_and_set(change_of(subject, None, document.revision), None)
            .await?;
    }
    let edit = |person: &mut StoredPerson| {
        // Start afresh if the identity provider has changed, because another provider may use the same subject for
        // somebody else.
        if person.issuer != session.issuer {
            *person = StoredPerson::default();
        }
        person.issuer.clone_from(&session.issuer);
        person.name.clone_from(&session.name);
        person.scopes = session.scopes.iter().map(ToString::to_string).collect();
        let sessions = &mut person.sessions;
        sessions.retain(|stored| stored.expires_ms > past_ms && stored.id != session.id);
        sessions.drain(..sessions.len().saturating_sub(MAX_SESSIONS - 1));
        sessions.push(StoredSession {
            id: session.id.clone(),
            hash,
            created_ms: session.created_ms,
            expires_ms: session.expires_ms,
        });
    };
    change(store, &session.subject, record, edit).await.map(drop)
}

pub(crate) async fn end(store: &DocumentStore, which: Sessions, record: Change) -> Result<usize, ApiError> {
    match which {
        Sessions::One(session) => {
            let edit = |person: &mut StoredPerson| person.sessions.retain(|stored| stored.id != session.id);
            change(store, &session.subject, record, edit).await
        }
        Sessions::OfSubject(subject) if store.get(DocumentKind::Sessions, "", &subject)?.is_none() => Ok(0),
        Sessions::OfSubject(subject) => {
            change(store, &subject, record, |person| person.sessions.clear()).await
        }
        Sessions::OfPerson(person) => {
            // Read the latest documents, because the person may just have signed in at another node.
            let subject = subject_of(&*store.latest().await?, &person)?;
            change(store, &subject, record, |person| person.sessions.clear()).await
        }
    }
}

fn subject_of(documents: &Documents, person: &str) -> Result<String, ApiError> {
    if documents.get(DocumentKind::Sessions, "", person).is_some() {
        return Ok(person.to_owned());
    }
    let named = people(documents).filter(|(_, document)| StoredPerson::decode(&document.body).name == person);
    match named.map(|(subject, _)| subject).collect::<Vec<_>>()[..] {
        [subject] => Ok(subject.to_owned()),
        [] => Err(ApiError::new(
            ErrorCode::NotFound,
            format!("{person:.300} is not signed in; `quorate access session list` shows who is"),
        )),
        _ => Err(ApiError::new(
            ErrorCode::BadData,
            format!(
                "several people are called {person}; give the subject that `quorate access session list` shows"
            ),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_document_keeps_its_bytes_and_damage_gives_no_session() {
        let person = StoredPerson {
            issuer: "i".into(),
            name: "ann".into(),
            scopes: vec!["read@a".into()],
            sessions: vec![StoredSession {
                id: "id".into(),
                hash: [7; 32],
                created_ms: 1,
                expires_ms: 2,
            }],
        };
        let body = person.encode().unwrap();
        assert_eq!(
            *body.0,
            *[
                &b"\x01\x01i\x03ann\x01\x06read@a\x01\x02id"[..],
                &[7; 32],
                b"\x02\x04"
            ]
            .concat()
        );
        assert_eq!(StoredPerson::decode(&body), person);
        for length in 0..body.0.len() {
            assert!(
                StoredPerson::decode(&DocumentBody(body.0[..length].into()))
                    .sessions
                    .is_empty()
            );
        }
    }
}
