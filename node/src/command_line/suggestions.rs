//! Suggestions for a first argument that is not a command.

use clap::error::{ContextKind, ContextValue};
use clap::{Command, Error};

/// Improves clap's suggestions for an unknown command. clap suggests commands with a similar spelling, even hidden
/// ones. But the user more likely means a subcommand with exactly the typed name, such as `cluster status` for
/// `status`.
pub(super) fn improved(mut error: Error, program: &Command) -> Error {
    let Some(ContextValue::String(word)) = error.get(ContextKind::InvalidSubcommand) else {
        return error;
    };
    if std::env::args_os()
        .nth(1)
        .is_none_or(|first| first != word.as_str())
    {
        return error;
    }
    let visible = || program.get_subcommands().filter(|command| !command.is_hide_set());
    let parents = visible().filter(|parent| parent.find_subcommand(word).is_some());
    let mut suggested = Vec::from_iter(parents.map(|parent| format!("{} {word}", parent.get_name())));
    // Most subcommands that are typed without their parent, such as `status`, are meant for `cluster`.
    suggested.sort_by_key(|command| !command.starts_with("cluster "));
    if suggested.is_empty()
        && let Some(ContextValue::Strings(alike)) = error.get(ContextKind::SuggestedSubcommand)
    {
        let is_visible = |name: &&String| visible().any(|command| command.get_name() == *name);
        suggested.extend(alike.iter().filter(is_visible).cloned());
    }
    if suggested.is_empty() {
        error.remove(ContextKind::SuggestedSubcommand);
    } else {
        error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(suggested));
    }
    error
}
