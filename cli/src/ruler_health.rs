//! The warning that the commands for alerts, rules and silences print while alerting has stopped.

use quorate_client::Client;

use crate::print;

/// Warns on stderr if no rules are evaluated or no notifications are sent, or if the node can't tell.
pub(crate) async fn warn(client: &Client) {
    let warning = match client.alerting_stoppage().await {
        Ok(why) => why,
        Err(error) if error.is_unknown_method() => None,
        Err(error) => Some(format!("can't tell whether rules are evaluated: {error}")),
    };
    print::warnings(warning.as_slice());
}
