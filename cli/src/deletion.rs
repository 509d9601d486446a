//! The confirmation before series, spans or lines are deleted.

use quorate_client::{Client, ErrorCode};

use crate::prompt;

/// Fails unless the user agrees to delete `what`. It fails without asking if the node has its admin API disabled.
pub(crate) async fn confirm(client: &Client, what: &str) -> anyhow::Result<()> {
    // No call reports `enable_admin_api`. But every release refuses a deletion without selectors, and checks that
    // setting first. Any other error is left to the real deletion.
    let refusal = client.delete_series(&[], None, None).await.err();
    if let Some(error) = refusal.filter(|error| error.code() == Some(ErrorCode::Disabled)) {
        return Err(error.into());
    }
    prompt::confirm_deletion(what)
}
