//! Administration of what is stored: deletion of series, and their removal from the disks.

use std::sync::Arc;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use quorate_api::{AdminApi, ApiError, Caller, DeleteParams};
use quorate_cluster::CurrentView;
use quorate_proto::ErrorCode;
use quorate_storage::Deletion;

use crate::ShardCommands;

/// Carries out administrative requests of every frontend.
pub struct Admin {
    enabled: bool,
    view: Arc<CurrentView>,
    commands: Arc<ShardCommands>,
}

impl Admin {
    /// Creates the service. `enabled` is the value of `enable_admin_api`.
    pub fn new(enabled: bool, view: Arc<CurrentView>, commands: Arc<ShardCommands>) -> Admin {
        Admin {
            enabled,
            view,
            commands,
        }
    }

    async fn delete(&self, caller: Caller, params: DeleteParams) -> Result<(), ApiError> {
        self.check()?;
        let matcher_sets = params.parse()?;
        let view = self.view.known()?;
        let deletion = Deletion {
            tenant: caller.tenant.to_string(),
            matcher_sets,
            start_ms: params.start_ms,
            end_ms: params.end_ms,
        };
        tracing::info!(tenant = %caller.tenant, matches = ?params.matches, start_ms = params.start_ms,
            end_ms = params.end_ms, "deleting series");
        let deleted = self
            .commands
            .delete(view.shards(), &deletion, caller.deadline)
            .await;
        deleted.map_err(|mut error| {
            if error.code != ErrorCode::BadData {
                error.message += "; some of the samples may be deleted already, so repeat the deletion";
            }
            error
        })
    }

    async fn clean(&self, caller: Caller) -> Result<Vec<String>, ApiError> {
        self.check()?;
        tracing::info!(tenant = %caller.tenant, "cleaning tombstones");
        let warnings = self
            .commands
            .clean(&self.view, &caller.tenant, caller.deadline)
            .await?;
        for warning in &warnings {
            tracing::warn!("{warning}");
        }
        Ok(warnings)
    }
}

impl AdminApi for Admin {
    fn check(&self) -> Result<(), ApiError> {
        if self.enabled {
            Ok(())
        } else {
            Err(ApiError::new(
                ErrorCode::Disabled,
                "admin APIs disabled: set enable_admin_api on this node to allow deletion",
            ))
        }
    }

    fn delete_series(&self, caller: Caller, params: DeleteParams) -> BoxFuture<'_, Result<(), ApiError>> {
        self.delete(caller, params).boxed()
    }

    fn clean_tombstones(&self, caller: Caller) -> BoxFuture<'_, Result<Vec<String>, ApiError>> {
        self.clean(caller).boxed()
    }
}
