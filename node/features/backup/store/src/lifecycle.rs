//! The states of a backup, and the operations that change them: thinning, holds and deletions.
//!
//! A *history* is a sequence of backups in which each backup continues the previous one. A restore, a recovery or
//! another cluster begins a new history, and the earlier histories are then *former histories*.

use std::time::Duration;

use quorate_config::BackupConfig;

use crate::catalog::{CATALOG, Contents};
use crate::error::StoreError;
use crate::manifest::{BackupId, Choice, Manifest};
use crate::retention::{GRACE_MS, Hold, Verdict, split_by_date, thin};
use crate::store::BackupStore;
use crate::unwritten::Unwritten;

const MAX_LABEL_CHARS: usize = 200;

/// The state of a backup whose manifest exists.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// The backup stays until it is thinned.
    Kept,
    /// An administrator holds the backup.
    Held,
    /// The backup is held because it is the last one of a former history.
    EndOfHistory,
    /// The backup is thinned. It can still be read by its name, and putting a hold on it undoes the thinning.
    Thinned {
        /// The time that must still elapse before the backup is removed, as of the last run of `thin_out`.
        left_ms: u64,
    },
    /// The backup is removed as soon as the store allows it.
    Deleted,
}

impl State {
    /// Whether neither thinning nor a deletion may remove the backup.
    pub fn is_held(self) -> bool {
        matches!(self, State::Held | State::EndOfHistory)
    }

    /// Whether the backup is neither thinned nor deleted.
    pub fn is_kept(self) -> bool {
        self == State::Kept || self.is_held()
    }
}

/// A backup in a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    /// The name of the backup.
    pub id: BackupId,
    /// The backup's manifest, or why that can't be read.
    pub manifest: Result<Manifest, StoreError>,
    /// Whether the backup is kept, held, thinned or deleted.
    pub state: State,
    /// The backup's label, or an empty string if it has none.
    pub label: String,
}

/// What a thinning has done.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Thinned {
    /// The backups that were removed for good.
    pub removed: Vec<BackupId>,
    /// The last backup of each former history, unless an administrator has held, released or deleted it.
    pub ends_of_histories: Vec<BackupId>,
}

impl Contents {
    fn state(&self, id: BackupId) -> State {
        let marks = self.marks(id);
        match (marks.hold, self.thinned_for_ms(id)) {
            _ if marks.is_deleted => State::Deleted,
            (Hold::Held, _) => State::Held,
            (Hold::Unset, _) if marks.ends_history => State::EndOfHistory,
            (_, Some(for_ms)) => State::Thinned {
                left_ms: GRACE_MS.saturating_sub(for_ms),
            },
            (_, None) => State::Kept,
        }
    }

    fn in_state(&self, state: State) -> Vec<BackupId> {
        let ids = self.manifests.keys().copied();
        ids.filter(|id| self.state(*id) == state).collect()
    }

    fn listed(&self, id: BackupId) -> Option<Listed> {
        Some(Listed {
            id,
            manifest: self.manifests.get(&id)?.clone(),
            state: self.state(id),
            label: self.marks(id).label,
        })
    }

    fn verdicts(&self, config: &BackupConfig, now_ms: i64) -> Vec<(BackupId, Verdict)> {
        let (ids, candidates) = self.candidates();
        ids.into_iter().zip(thin(&candidates, config, now_ms)).collect()
    }
}

impl BackupStore {
    /// All backups whose manifests exist, the oldest first.
    pub async fn list(&self) -> Result<Vec<Listed>, StoreError> {
        let contents = self.contents().await?;
        let ids = contents.manifests.keys();
        Ok(ids.filter_map(|id| contents.listed(*id)).collect())
    }

    /// Returns the last backup of each former history, unless an administrator has held, released or deleted it.
    pub async fn ends_of_histories(&self) -> Result<Vec<BackupId>, StoreError> {
        Ok(self.contents().await?.in_state(State::EndOfHistory))
    }

    /// Returns the manifest of the chosen backup. If it is damaged, this doesn't fall back to an older backup.
    /// `Choice::Before` skips thinned and deleted backups, because they may be removed soon.
    pub async fn find(&self, choice: Choice) -> Result<Manifest, StoreError> {
        let mut ids = self.backups().await?;
        if let Choice::Before(until_ms) = choice {
            let contents = self.contents().await?;
            // Skip misdated backups. A backup that was made while the clock was behind may really be later than
            // `until_ms`.
            let (considered, candidates) = contents.candidates();
            let now_ms = candidates
                .last()
                .map_or(until_ms, |last| last.time_ms.max(until_ms));
            let (_, misdated) = split_by_date(&candidates, now_ms);
            let is_misdated = |id: &BackupId| misdated.iter().any(|(at, _)| considered[*at] == *id);
            ids.retain(|id| contents.state(*id).is_kept() && !is_misdated(id));
        }
        for id in ids.into_iter().rev() {
            let until_ms = match choice {
                Choice::Named(named) if named != id => continue,
                Choice::Before(until_ms) => until_ms,
                Choice::Newest | Choice::Named(_) => i64::MAX,
            };
            // Compare `until_ms` with the manifest's `finished_ms`. Fall back to the time in the backup's name only if
            // the manifest is damaged, because that time can be too late if a clock was ahead.
            match self.manifest(id).await {
                Ok(manifest) if manifest.finished_ms > until_ms => {}
                Err(error) if error.is_damage() && id.0 > until_ms => {}
                found => return found,
            }
        }
        Err(self.lacks(choice))
    }

    fn lacks(&self, choice: Choice) -> StoreError {
        StoreError::NoBackup {
            store: self.url().into(),
            wanted: choice.to_string(),
        }
    }

    /// Returns the backup, or an error if it doesn't exist or is marked as deleted.
    fn existing(&self, contents: &Contents, id: BackupId) -> Result<Listed, StoreError> {
        let found = contents
            .listed(id)
            .filter(|backup| backup.state != State::Deleted);
        found.ok_or_else(|| self.lacks(Choice::Named(id)))
    }

    /// Holds or releases all of these backups atomically. A hold on a thinned backup undoes the thinning. Returns the
    /// previous states of the backups.
    pub async fn set_hold(&self, ids: &[BackupId], hold: Hold) -> Result<Vec<State>, StoreError> {
        let mut former = None;
        self.change_catalog(|contents| {
            let states = ids.iter().map(|id| Ok(self.existing(contents, *id)?.state));
            former.get_or_insert(states.collect::<Result<Vec<State>, StoreError>>()?);
            for &id in ids {
                // Release a backup only if it is held. Otherwise a release of the newest backup would prevent its
                // automatic hold when its history ends later.
                if hold == Hold::Held || contents.state(id).is_held() {
                    let marks = contents.marks_mut(id);
                    marks.thinned_at_ms = None;
                    marks.hold = match hold {
                        Hold::Released if !marks.ends_history => Hold::Unset,
                        hold => hold,
                    };
                }
            }
            Ok(())
        })
        .await?;
        Ok(former.unwrap_or_default())
    }

    /// Replaces the label of a backup. An empty `label` removes the label.
    pub async fn set_label(&self, id: BackupId, label: &str) -> Result<(), StoreError> {
        if label.chars().count() > MAX_LABEL_CHARS || label.contains(char::is_control) {
            let what = format!("a label must be one line of at most {MAX_LABEL_CHARS} characters");
            return Err(StoreError::Config(what));
        }
        let change = |contents: &mut Contents| {
            self.existing(contents, id)?;
            contents.marks_mut(id).label = label.into();
            Ok(())
        };
        self.change_catalog(change).await.map(drop)
    }

    fn deletable(&self, contents: &Contents, id: BackupId) -> Result<Listed, StoreError> {
        let backup = contents.listed(id).ok_or_else(|| self.lacks(Choice::Named(id)))?;
        if backup.state.is_held() {
            return Err(StoreError::Held(id.to_string()));
        }
        // The newest backup can't be deleted. The cluster reports it as the newest, and the next backup must get a
        // later name.
        if contents.readable().last().is_some_and(|newest| newest.id == id) {
            return Err(StoreError::Newest(id.to_string()));
        }
        Ok(backup)
    }

    /// Returns the backups that [`delete`](Self::delete) would delete, or the error with which it would refuse.
    pub async fn plan_deletion(&self, ids: &[BackupId]) -> Result<Vec<Listed>, StoreError> {
        let contents = self.contents().await?;
        ids.iter().map(|id| self.deletable(&contents, *id)).collect()
    }

    /// Permanently deletes these backups, or none of them if any is missing, held or the newest. Returns the backups
    /// that an immutable store keeps for now. The [collector](Self::collect) deletes the backups' objects later. If the
    /// store is both full and immutable, the call fails after the mutable backups are deleted.
    pub async fn delete(&self, ids: &[BackupId]) -> Result<Vec<BackupId>, StoreError> {
        let unwritten = Unwritten::default();
        let mut is_repeated = false;
        self.freeing(unwritten.clone())
            .change_catalog(|contents| {
                for &id in ids {
                    // On a retry, the store's owner may already have removed a backup that the first attempt marked as
                    // deleted.
                    if !is_repeated || contents.manifests.contains_key(&id) {
                        self.deletable(contents, id)?;
                        contents.marks_mut(id).is_deleted = true;
                    }
                }
                is_repeated = true;
                Ok(())
            })
            .await?;
        let removed = self.remove_manifests(ids).await?;
        let immutable: Vec<BackupId> = ids.iter().copied().filter(|id| !removed.contains(id)).collect();
        match unwritten.refusal(CATALOG) {
            // Fail, because the store was too full to accept the catalog. Without their marks in the catalog, nobody
            // would delete the immutable backups once they become mutable.
            Some(refusal) if !immutable.is_empty() => Err(refusal),
            _ => Ok(immutable),
        }
    }

    /// Deletes the manifests of these backups, and returns the backups for which the store allowed that.
    async fn remove_manifests(&self, ids: &[BackupId]) -> Result<Vec<BackupId>, StoreError> {
        let mut removed = Vec::new();
        for id in ids {
            if self.backend.delete_if_mutable(&id.path()).await? {
                removed.push(*id);
            }
        }
        Ok(removed)
    }

    /// Returns the verdicts that [`thin_out`](Self::thin_out) would reach now, without writing anything. Backups that
    /// can't be read have no verdict.
    pub async fn preview(
        &self,
        config: &BackupConfig,
        now_ms: i64,
    ) -> Result<Vec<(Listed, Option<Verdict>)>, StoreError> {
        let contents = self.contents().await?;
        let verdicts = contents.verdicts(config, now_ms);
        let verdict_on = |id| {
            verdicts
                .iter()
                .find(|(considered, _)| *considered == id)
                .map(|(_, verdict)| *verdict)
        };
        let ids = contents.manifests.keys();
        Ok(ids
            .filter_map(|id| Some((contents.listed(*id)?, verdict_on(*id))))
            .collect())
    }

    /// Thins the backups that `config` doesn't keep, and removes thinned backups whose grace period is over. Only the
    /// owner may call this. `elapsed` is an amount of monotonic time, and must not include time that an earlier call
    /// has counted.
    pub async fn thin_out(
        &self,
        config: &BackupConfig,
        now_ms: i64,
        elapsed: Duration,
    ) -> Result<Thinned, StoreError> {
        let added_ms = u64::try_from(elapsed.as_millis()).unwrap_or(u64::MAX);
        let mut total_ms = None;
        let change = |contents: &mut Contents| {
            let counted_ms = contents.catalog.elapsed_ms;
            let elapsed_ms = counted_ms.max(*total_ms.get_or_insert(counted_ms.saturating_add(added_ms)));
            contents.catalog.elapsed_ms = elapsed_ms;
            for (id, verdict) in contents.verdicts(config, now_ms) {
                let marks = contents.marks_mut(id);
                match verdict {
                    Verdict::Keep(_) => marks.thinned_at_ms = None,
                    Verdict::Thin => marks.thinned_at_ms = marks.thinned_at_ms.or(Some(elapsed_ms)),
                    Verdict::Remove => marks.is_deleted = true,
                }
            }
            Ok(())
        };
        let contents = self.change_catalog(change).await?;
        let removed = self.remove_manifests(&contents.in_state(State::Deleted)).await?;
        self.prune_versions(CATALOG).await?;
        Ok(Thinned {
            removed,
            ends_of_histories: contents.in_state(State::EndOfHistory),
        })
    }
}
