//! Commits changes of dashboards, one at a time (DSH-1). This task shares only the log with the tenants' workers
//! (DSH-2).

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use quorate_api::ApiError;
use quorate_cluster::table::{Row, Table};
use quorate_dashboards::{Decision, Limits, Request, decide, held_bytes, replaced_bytes};
use quorate_fault::mutant;
use quorate_runtime::off_worker;
use tokio::sync::mpsc;

use super::{CONFIRM_TIMEOUT, Leadership, MAX_CALLS};
use crate::pools::{Account, Kind};
use crate::ruler::Ruler;

/// The maximum number of bytes per second that dashboards add to the log. The rate is limited because the log is purged
/// only once a minute.
const MAX_BYTES_PER_SECOND: f64 = (2 << 20) as f64;

/// The memory accounts of the tenants that have dashboards or annotations.
struct Accounts<'a> {
    ruler: &'a Ruler,
    by_tenant: HashMap<String, Account>,
}

impl<'a> Accounts<'a> {
    /// Opens the accounts. Everything that is stored is charged, even if that exceeds the limits.
    fn open(ruler: &'a Ruler, table: &Table) -> Accounts<'a> {
        let rows = table.state().rows;
        let mut by_tenant = HashMap::new();
        for (tenant, bytes) in held_bytes(&rows) {
            let account = ruler.pools.account(Kind::Dashboards, &tenant.into());
            account.set_used(bytes);
            by_tenant.insert(tenant.to_owned(), account);
        }
        Accounts { ruler, by_tenant }
    }

    /// Computes the rows and the response of a change, and updates the tenant's account as if the change were already
    /// committed.
    fn decide(&mut self, table: &Table, request: &Request) -> Result<Decision, ApiError> {
        let tenant = request.tenant();
        let known = self.by_tenant.remove(tenant);
        let account = known.unwrap_or_else(|| self.ruler.pools.account(Kind::Dashboards, &tenant.into()));
        let decided = self.decide_within(&account, table, request);
        if account.used_bytes() > 0 {
            self.by_tenant.insert(tenant.to_owned(), account);
        }
        decided
    }

    fn decide_within(
        &self,
        account: &Account,
        table: &Table,
        request: &Request,
    ) -> Result<Decision, ApiError> {
        let used_bytes = account.used_bytes();
        let limits = Limits {
            room_bytes: account.limit_bytes().saturating_sub(used_bytes),
            ..Limits::STANDARD
        };
        let stored = table.rows_with(&request.key_prefixes());
        let decision = decide(request, &stored, limits, self.ruler.clock.now_ms())?;
        let (before_bytes, after_bytes) = replaced_bytes(&decision.rows, &stored);
        account.grow(after_bytes.saturating_sub(before_bytes))?;
        account.set_used((used_bytes + after_bytes).saturating_sub(before_bytes));
        Ok(decision)
    }
}

/// Receives and commits changes until a commit fails.
pub(super) async fn commit_changes(leadership: Arc<Leadership>, table: Table) -> Result<(), ApiError> {
    let mut accounts = off_worker(true, || Accounts::open(&leadership.ruler, &table));
    let (inbox, mut calls) = mpsc::channel(MAX_CALLS);
    *leadership.ruler.dashboard_inbox.lock() = Some(inbox);
    while let Some((request, reply)) = calls.recv().await {
        // Confirm the leadership first. A response that changes no rows commits nothing, so a deposed leader could
        // otherwise answer from stale rows.
        if leadership.log.catch_up(CONFIRM_TIMEOUT).await.is_err() || reply.is_closed() {
            // Drop the call without a response. That makes its sender look for the leader again.
            continue;
        }
        let (rows, response) = match off_worker(true, || accounts.decide(&table, &request)) {
            Ok(Decision { rows, response }) => (rows, Ok(response)),
            Err(error) => (Vec::new(), Err(error)),
        };
        let bytes: usize = rows.iter().map(Row::bytes).sum();
        if mutant!("dashboard_acked_before_commit") {
            let _ = reply.send(response);
            leadership.committer.commit(rows).await?;
            continue;
        }
        leadership.committer.commit(rows).await?;
        // A failed send is ignored, because the caller may have stopped waiting.
        let _ = reply.send(response);
        tokio::time::sleep(Duration::from_secs_f64(bytes as f64 / MAX_BYTES_PER_SECOND)).await;
    }
    Ok(())
}
