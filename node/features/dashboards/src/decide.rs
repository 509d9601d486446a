//! Decides the response to a request and the rows that it changes, as a pure function of the stored rows.

use std::collections::BTreeSet;

use quorate_api::ApiError;
use quorate_cluster::table::Row;
use quorate_dashboards_api::Summary;
use quorate_fault::mutant;
use quorate_proto::ErrorCode;
use quorate_sorting::Order as _;

use crate::limits::{Limits, counted_bytes};
use crate::memory::replaced_bytes;
use crate::request::{Change, Draft, Request, Response};
use crate::rows::{self, PREFIX, Rows, Stored, find};
use crate::{annotations, versions};

/// The outcome of a request: the response, and the rows to commit.
#[derive(Debug)]
pub struct Decision {
    /// The changed rows. For a [change](Request::is_change), they have to be committed before the response is sent.
    pub rows: Vec<Row>,
    /// The response.
    pub response: Response,
}

impl From<Response> for Decision {
    fn from(response: Response) -> Decision {
        let rows = Vec::new();
        Decision { rows, response }
    }
}

/// Decides on a request. `stored` are the rows whose keys begin with one of [`Request::key_prefixes`].
pub fn decide(request: &Request, stored: &Rows, limits: Limits, now_ms: i64) -> Result<Decision, ApiError> {
    match request {
        Request::List(_) => {
            let summaries = stored.iter().map(|(_, value)| Ok(Stored::decode(value)?.summary));
            let mut summaries = summaries.collect::<Result<Vec<Summary>, ApiError>>()?;
            summaries.order_by_cached_key(|summary| summary.title.to_lowercase());
            Ok(Response::List(summaries).into())
        }
        Request::Get(tenant, uid) => {
            let value = find(stored, &rows::key(tenant, uid)).ok_or_else(|| not_found(uid))?;
            let Stored { summary, packed, .. } = Stored::decode(value)?;
            Ok(Response::Found(summary, packed).into())
        }
        Request::DryRun(tenant, Change::Delete(uid, _)) => match find(stored, &rows::key(tenant, uid)) {
            Some(_) => Ok(Response::Deleted.into()),
            None => Err(not_found(uid)),
        },
        Request::Commit(tenant, Change::Delete(uid, expected_revision)) => {
            let key = rows::key(tenant, uid);
            // A missing dashboard is no error, because an earlier attempt of the same request may have deleted it
            // already.
            if let Some(old) = find(stored, &key) {
                check_revision(uid, *expected_revision, Some(&Stored::decode(old)?.summary))?;
            }
            let mut rows = versions::remove(tenant, uid, stored);
            rows.push(Row::new(key, None));
            Ok(Decision {
                rows,
                response: Response::Deleted,
            })
        }
        Request::DryRun(tenant, Change::Save(draft)) | Request::Commit(tenant, Change::Save(draft)) => {
            save(tenant, draft, stored, limits, now_ms)
        }
        Request::DryRun(tenant, Change::Supersede(draft))
        | Request::Commit(tenant, Change::Supersede(draft)) => {
            let mut decision = save(tenant, draft, stored, limits, now_ms)?;
            if !decision.rows.is_empty() && !mutant!("dashboard_version_dropped") {
                let replaced = find(stored, &rows::key(tenant, &draft.summary.uid));
                let (_, new_bytes) = replaced_bytes(&decision.rows, &[]);
                let versions = versions::keep(tenant, replaced, new_bytes, stored, limits)?;
                decision.rows.extend(versions);
            }
            Ok(decision)
        }
        Request::Versions(tenant, uid) => {
            let all = all_versions(tenant, uid, stored)?.into_iter();
            Ok(Response::List(all.map(|version| version.summary).collect()).into())
        }
        Request::Version(tenant, uid, revision) => {
            let mut all = all_versions(tenant, uid, stored)?.into_iter();
            let found = all
                .find(|version| version.summary.revision == *revision)
                .ok_or_else(|| {
                    let what = format!(
                        "the dashboard {uid:?} has no version with the revision {revision}, or no longer"
                    );
                    ApiError::new(ErrorCode::NotFound, what)
                })?;
            Ok(Response::Found(found.summary, found.packed).into())
        }
        Request::Annotations(tenant, filter) => {
            Ok(Response::Annotations(annotations::find(tenant, filter, stored)?).into())
        }
        Request::Annotate(tenant, id, change) => {
            let (id, rows) = annotations::change((tenant, *id), change, stored, limits, now_ms)?;
            let response = Response::Annotated(id);
            Ok(Decision { rows, response })
        }
    }
}

fn all_versions(tenant: &str, uid: &str, stored: &Rows) -> Result<Vec<Stored>, ApiError> {
    let current = find(stored, &rows::key(tenant, uid)).ok_or_else(|| not_found(uid))?;
    versions::all(tenant, uid, current, stored)
}

fn not_found(uid: &str) -> ApiError {
    let uid: String = uid.chars().take(200).collect();
    ApiError::new(
        ErrorCode::NotFound,
        format!("there is no dashboard with the uid {uid:?}"),
    )
}

fn save(
    tenant: &str,
    draft: &Draft,
    stored: &Rows,
    limits: Limits,
    now_ms: i64,
) -> Result<Decision, ApiError> {
    let key = rows::key(tenant, &draft.summary.uid);
    match find(stored, &key).map(Stored::decode).transpose()? {
        Some(old) if old.save_id == draft.id => return Ok(Response::Saved(old.summary).into()),
        // Saving the text that is already stored succeeds, whatever the expected revision. A client whose response was
        // lost sends the text again, with a revision that is outdated by now.
        Some(old) if old.packed == draft.packed => return Ok(Response::Unchanged(old.summary).into()),
        old => check_revision(
            &draft.summary.uid,
            draft.expected_revision,
            old.as_ref().map(|old| &old.summary),
        )?,
    }
    let last_revision = find(stored, PREFIX).map_or(Ok(0), |value| rows::decode_revision(value))?;
    let new = Stored {
        summary: Summary {
            revision: last_revision.saturating_add(1),
            updated_at_ms: now_ms,
            ..draft.summary.clone()
        },
        save_id: draft.id,
        packed: draft.packed.clone(),
    };
    let value = new.encode();
    check_limits(tenant, (&key, &value), stored, limits)?;
    Ok(Decision {
        rows: vec![
            Row::new(key, Some(value)),
            rows::revision_row(new.summary.revision),
        ],
        response: Response::Saved(new.summary),
    })
}

fn check_revision(uid: &str, expected: Option<u64>, old: Option<&Summary>) -> Result<(), ApiError> {
    let what = match (expected, old) {
        (None, _) | (Some(0), None) => return Ok(()),
        (Some(expected), Some(old)) if expected == old.revision => return Ok(()),
        (Some(0), Some(old)) => format!(
            "the dashboard {:?} has the uid {uid:?} already; replace it, or choose another uid",
            old.title
        ),
        (Some(expected), Some(old)) => format!(
            "{} has changed the dashboard {uid:?}: it is at revision {}, not {expected}; load it again",
            old.updated_by, old.revision
        ),
        (Some(_), None) => format!("the dashboard {uid:?} was deleted; save it as a new one"),
    };
    Err(ApiError::new(ErrorCode::Conflict, what))
}

fn check_limits(
    tenant: &str,
    (key, value): (&[u8], &[u8]),
    stored: &Rows,
    limits: Limits,
) -> Result<(), ApiError> {
    let mut own = rows::below(stored, &rows::tenant_prefix(tenant));
    let tenants = || BTreeSet::from_iter(stored.iter().filter_map(|(key, _)| rows::tenant_of(key))).len();
    if own.is_empty() && tenants() >= limits.tenants {
        return Err(limits.too_many_tenants("dashboards"));
    }
    own.retain(|row| row.0 != key);
    let tenant_dashboards = own.len() + 1;
    let of_others: usize = own.iter().map(|(key, value)| counted_bytes(key, value)).sum();
    let tenant_bytes = of_others + counted_bytes(key, value);
    let what = if tenant_dashboards > limits.tenant_dashboards {
        format!(
            "a tenant may have {} dashboards, and this one has them; delete one first",
            limits.tenant_dashboards
        )
    } else if tenant_bytes > limits.tenant_bytes {
        format!(
            "the dashboards of a tenant may take {} bytes after compression, and those of this one would take \
             {tenant_bytes}; delete some first",
            limits.tenant_bytes
        )
    } else {
        return Ok(());
    };
    Err(ApiError::new(ErrorCode::TooLarge, what))
}
