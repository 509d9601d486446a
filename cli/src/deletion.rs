//! The confirmation before series, spans or lines are deleted.

use quorate_client::{Client, ErrorCode};

use crate::prompt;

/// Fails unless the user agrees to delete `what`. It fails without asking if the node has its admin API disabled.
pub(crate) async fn confirm(client: &Client, what: &str) -> anyhow::Result<()> {
    // No call reports the setting `enable_admin_api`, so it is probed by requesting a deletion that has no selectors.
    // Every release refuses such a deletion, but checks the setting first. Other errors are ignored here, and the real
    // deletion reports them.
    let refusal = client.delete_series(&[], None, None).await.err();
    if let Some(error) = refusal.filter(|error| error.code() == Some(ErrorCode::Disabled)) {
        return Err(error.into());
    }
    prompt::confirm_deletion(what)
}
