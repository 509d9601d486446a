//! The scrape configurations of tenants, as texts. The state machine never parses them, so replicas of all releases
//! apply a change in the same way.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

/// The size limit for all tenants together. It is needed because the meta state is one row, and its snapshot is one
/// message.
const MAX_BYTES: usize = 8 << 20;

/// A tenant's `scrape_configs`. It holds passwords, so `Debug` doesn't show it.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScrapeText(pub Arc<str>);

impl fmt::Debug for ScrapeText {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "<{} bytes>", self.0.len())
    }
}

/// The texts by tenant.
pub type ScrapeTexts = BTreeMap<String, ScrapeText>;

/// Replaces a tenant's text. An empty text removes it.
pub(super) fn set(texts: &mut ScrapeTexts, tenant: String, text: ScrapeText) -> Result<(), String> {
    if text.0.is_empty() {
        texts.remove(&tenant);
        return Ok(());
    }
    let others = texts.iter().filter(|(other, _)| **other != tenant);
    let all = others.chain([(&tenant, &text)]);
    let bytes: usize = all.map(|(tenant, text)| tenant.len() + text.0.len()).sum();
    if bytes > MAX_BYTES {
        return Err(format!(
            "the scrape configurations of all tenants would have {bytes} bytes, more than {MAX_BYTES}; move long \
             lists of targets to file_sd_configs or http_sd_configs"
        ));
    }
    texts.insert(tenant, text);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::level;
    use crate::meta::{Command, MetaState, Reply, encode_command, test_cluster};

    fn command(tenant: &str, text: &str) -> Command {
        Command::SetScraping {
            tenant: tenant.into(),
            text: ScrapeText(text.into()),
        }
    }

    #[test]
    fn texts_need_their_level_and_room() {
        let mut state = MetaState {
            cluster: Some(test_cluster()),
        };
        let half = "x".repeat(MAX_BYTES / 2);
        assert!(matches!(state.apply(command("a", "x")), Reply::Refused(_)));
        state.apply(Command::RaiseLevel(level::SCRAPES));
        assert_eq!(state.apply(command("a", &half)), Reply::Done);
        assert_eq!(state.apply(command("a", &half)), Reply::Done);
        assert!(matches!(state.apply(command("b", &half)), Reply::Refused(_)));
        assert_eq!(state.apply(command("a", "")), Reply::Done);
        assert_eq!(state.apply(command("b", &half)), Reply::Done);
        assert!(state.cluster.unwrap().scraping.keys().eq(["b"]));
    }

    #[test]
    fn the_command_keeps_its_bytes_and_its_secrets() {
        let command = command("a", "password");
        let golden = b"\x0e\x01a\x08password";
        let bytes = encode_command(&command).unwrap();
        assert!(
            bytes.windows(golden.len()).any(|part| part == golden),
            "{bytes:?}"
        );
        assert!(!format!("{command:?}").contains("password"));
    }
}
