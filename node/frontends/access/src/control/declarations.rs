//! Keeps the declared credentials up to date, and looks them up.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context as _;
use futures_util::future::BoxFuture;
use quorate_api::User;
use quorate_runtime::off_worker;

use super::declared::{Declared, Directory, READ_INTERVAL};
use super::{AccessControl, Login};
use crate::token::hash_secret;

impl AccessControl {
    /// Reads `credentials_dir`, and returns the task that follows its changes. Fails if it can't be listed.
    pub fn follow_declared(self: Arc<Self>, path: PathBuf) -> anyhow::Result<BoxFuture<'static, ()>> {
        let mut directory = Directory::new(path.clone());
        let first = off_worker(true, || directory.read());
        self.declare(first.with_context(|| format!("can't read credentials_dir {}", path.display()))?);
        Ok(Box::pin(async move {
            let mut is_failing = false;
            loop {
                tokio::time::sleep(READ_INTERVAL).await;
                let read = off_worker(true, || directory.read());
                let has_failed = std::mem::replace(&mut is_failing, read.is_err());
                match read {
                    Ok(declared) => self.declare(declared),
                    Err(_) if has_failed => {}
                    Err(error) => {
                        tracing::error!(?path, %error, "can't read credentials_dir, so its last credentials stay valid");
                        self.declaration_errors.set(1);
                    }
                }
            }
        }))
    }

    fn declare(&self, changed: Option<Declared>) {
        if let Some(declared) = changed {
            for (directory, error) in &declared.errors {
                tracing::error!(
                    directory,
                    error,
                    "an entry of credentials_dir declares no credential"
                );
            }
            let tokens = declared.tokens.len();
            let users = declared.users.len();
            tracing::info!(tokens, users, "the declared credentials are loaded");
            self.declared.store(Arc::new(declared));
        }
        self.declaration_errors
            .set(self.declared.load().errors.len() as i64);
    }

    pub(super) fn by_declared_token(&self, text: &str) -> Option<Login> {
        let declared = self.declared.load();
        if declared.tokens.is_empty() {
            return None;
        }
        let (name, scopes) = declared.tokens.get(&hash_secret(text))?;
        Some(Login {
            who: format!("token {name}"),
            scopes: scopes.clone(),
        })
    }

    /// Returns the user with this name, and the hash of the user's password. A declared user takes precedence over one
    /// of the cluster.
    pub(super) fn user(&self, name: &str) -> Option<(User, String)> {
        let declared = self.declared.load().users.get(name).cloned();
        declared.or_else(|| self.users.load().get(name).cloned())
    }
}
