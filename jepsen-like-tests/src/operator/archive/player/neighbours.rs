//! The steps in which another cluster also uses the cluster's store, or in which the cluster's nodes disagree about the
//! store or its keys.

use anyhow::Result;

use super::{POLL, Player};
use crate::http::Http;
use crate::operator::archive::site::LIMIT;
use crate::operator::archive::steps::Request;
use crate::wait;

/// A key number that no rotation in a sequence reaches.
const STRANGE_KEY: u32 = u32::MAX;

impl Player<'_> {
    /// Writes a key file that lists a new key before the cluster's keys, and returns the setting that names the file.
    fn newer_keys(&self) -> Result<(&'static str, String)> {
        let keys = [&[STRANGE_KEY], &self.keys[..]].concat();
        Ok(("store.key_file", self.site.store.write_keys("newer-keys", &keys)?))
    }

    /// Rehearses a restore: a second cluster, which has a newer key, is restored from the store. The first cluster
    /// makes a backup before that, so that it owns the store. The second cluster must neither make a backup there nor
    /// lock the first one out.
    pub(super) fn rehearse(&mut self) -> Result<bool> {
        if !self.back_up(Request::default()) {
            return Ok(false);
        }
        let own = self.site.own;
        let mut flags = self.site.store_flags_with(own, Some(self.newer_keys()?));
        flags.push(format!("--restore-from={}", self.site.url(own)));
        let rehearsal = self.site.new_neighbour()?;
        let mut process = self.site.start_neighbour(&rehearsal, flags)?;
        process.await_ok(&rehearsal.http, "/-/ready", LIMIT)?;
        self.site.run_at(&rehearsal, "cluster resume")?;
        if self.site.run_at(&rehearsal, "backup create").is_ok() {
            self.result
                .blame("taken", "a rehearsal has made a backup in the cluster's store");
        }
        self.check_store_opens("after a rehearsal");
        Ok(true)
    }

    /// Makes backups while one node lacks the new key. This is done with two different nodes in turn, so that the node
    /// that coordinates the backup has the key at least once, unless leadership moves.
    pub(super) fn mix_keys(&mut self) -> Result<bool> {
        let members = self.site.members() as u64;
        if members == 1 {
            return Ok(false);
        }
        let newer = self.newer_keys()?;
        for lacking in [2, 1] {
            let others = (1..=members).filter(|node| *node != lacking);
            self.site.differences = others.map(|node| (node, newer.clone())).collect();
            self.site.restart_all(&[])?;
            self.back_up(Request::default());
            self.check_store_opens(&format!("while node {lacking} lacks the new key"));
        }
        self.site.differences.clear();
        Ok(true)
    }

    fn check_store_opens(&mut self, when: &str) {
        if let Err(error) = self.site.run_on(self.site.own, "backup list") {
            self.result.blame("locked_out", format_args!("{when}: {error:#}"));
        }
    }

    /// Makes backups while all nodes but the first use a copy of the store. Afterwards, all data must be readable no
    /// matter which of the two stores the nodes use.
    pub(super) fn split_stores(&mut self) -> Result<bool> {
        let members = self.site.members() as u64;
        if members == 1 || !self.back_up(Request::default()) {
            return Ok(false);
        }
        let own = self.site.own;
        let copy = self.new_store()?;
        if !self.copy(own, copy) {
            return Ok(false);
        }
        let elsewhere = ("store.url", self.site.url(copy));
        self.site.differences = (2..=members).map(|node| (node, elsewhere.clone())).collect();
        self.site.restart_all(&[])?;
        self.write()?;
        // Make two backups, because the first backup to the copy archives nothing.
        for _ in 0..2 {
            self.back_up(Request::default());
        }
        self.note_backups(copy);
        self.site.differences.clear();
        self.site.own = copy;
        self.site.restart_all(&[])?;
        self.check("with the store that the other nodes had");
        self.site.own = own;
        Ok(true)
    }

    /// Starts a node on a copy of the first node's data directory, and reads from it. The first node has just been
    /// read, so the copy has all data. The cluster is stopped meanwhile, so that the copy can't reach it.
    pub(super) fn read_old_directory(&mut self) -> Result<bool> {
        let members = self.site.members() as u64;
        if members == 1 || !self.back_up(Request::default()) {
            return Ok(false);
        }
        let own = self.site.own;
        let old = self.site.copy_first_disk()?;
        let mut reading = self.site.store_flags(own);
        reading[0] = format!("--store-read-only-url={}", self.site.url(own));
        let mut process = self.site.start_neighbour(&old, reading)?;
        let lost = Vec::from_iter((2..=members).map(|node| node.to_string()));
        let recover = format!("cluster recover --lost={} --no-backup --yes", lost.join(","));
        wait::until_every(POLL, "a recovery", LIMIT, || self.site.run_at(&old, &recover))?;
        process.await_ok(&old.http, "/-/ready", LIMIT)?;
        self.check_at(&Http::new(&old.http, LIMIT), "in a copy of a data directory");
        drop(process);

        let mut process = self.site.start_neighbour(&old, self.site.store_flags(own))?;
        process.await_ok(&old.http, "/-/ready", LIMIT)?;
        if self.site.run_at(&old, "backup create").is_ok() {
            self.result.blame(
                "taken",
                "a copy of a data directory has made a backup in the cluster's store",
            );
        }
        Ok(true)
    }
}
