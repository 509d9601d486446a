//! The steps in which nodes are lost, or an object is damaged.

use std::fs;

use anyhow::Result;

use super::{POLL, Player, read_all};
use crate::operator::archive::site::LIMIT;
use crate::operator::archive::steps::Request;
use crate::wait;

impl Player<'_> {
    pub(super) fn recover(&mut self) -> Result<bool> {
        if self.site.members() == 1 {
            return Ok(false);
        }
        self.catch_up()?;
        let lost = self.site.lose_others();
        self.recover_from_loss_of(&lost).map(|()| true)
    }

    /// Recovers the cluster from a survivor that has every write, but doesn't know about the last backups or the data
    /// that they have archived.
    pub(super) fn recover_stale(&mut self) -> Result<bool> {
        if self.site.members() == 1 || !self.back_up(Request::default()) {
            return Ok(false);
        }
        self.write()?;
        self.catch_up()?;
        let other = self.site.kill_first();
        // Make two backups, because only the second refers to the items that the first has archived.
        for _ in 0..2 {
            wait::until_every(POLL, "a backup without the first node", LIMIT, || {
                self.site.run_at(&other, "backup create")
            })?;
        }
        self.note_backups(self.site.own);
        let lost = self.site.lose_others();
        self.site.start_all(&[])?;
        self.recover_from_loss_of(&lost).map(|()| true)
    }

    /// Restarts all nodes so that each has all writes, which an acknowledgement by a majority doesn't guarantee. This
    /// works because a node that has started is ready only after it has caught up (IDS-6).
    fn catch_up(&mut self) -> Result<()> {
        self.site.restart_all(&[])
    }

    fn recover_from_loss_of(&mut self, lost: &[u64]) -> Result<()> {
        let lost = Vec::from_iter(lost.iter().map(u64::to_string));
        let line = format!("cluster recover --lost={} --yes", lost.join(","));
        // Retry, because the recovery is refused until the survivor has noticed that the other nodes are gone.
        wait::until_every(POLL, "a recovery", LIMIT, || self.site.run(&line))?;
        self.site.await_ready()
    }

    /// Damages an object. While it is damaged, each read has to either return complete data or fail, and a copy of the
    /// store has to include every backup (ARC-11).
    pub(super) fn damage(&mut self, number: usize) -> Result<bool> {
        if !self.back_up(Request::default()) {
            return Ok(false);
        }
        let files = self.site.object_files()?;
        let Some(file) = number.checked_rem(files.len()).map(|at| &files[at]) else {
            return Ok(false);
        };
        let intact = fs::read(file)?;
        let mut damaged = intact.clone();
        damaged[intact.len() / 2] ^= 1;
        fs::write(file, damaged)?;

        self.site.restart_all(&[])?;
        self.read_whole_or_nothing(read_all(&self.site), "with a damaged object");
        let own = self.site.own;
        let copy = self.new_store()?;
        self.copy(own, copy);
        let copied = self.list(copy).pop().map(|listed| listed.backup);
        let newest = self.list(own).pop().map(|listed| listed.backup);
        if copied != newest {
            let what =
                format_args!("with a damaged object, a copy ends with {copied:?} instead of {newest:?}");
            self.result.blame("uncopied", what);
        }
        self.create(own, "backup create --repair");

        fs::write(file, intact)?;
        if !(self.back_up(Request::default()) && self.copy(own, copy)) {
            let what = "a backup or a copy fails after a damaged object has come back; see steps.log";
            self.result.blame("stuck", what);
        }
        Ok(true)
    }
}
