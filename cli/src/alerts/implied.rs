//! Handles `quorate alerts NAME` without a subcommand. `NAME` may be an alert name, or an attempt at a subcommand that
//! doesn't exist.

use anyhow::bail;
use quorate_fault::mutant;

use super::matchers;
use crate::print::{self, one_line};

/// Words that people try as subcommands, each with the command that they probably want.
const MEANT: &[(&[&str], &str)] = &[
    (
        &[
            "show", "get", "ls", "query", "status", "all", "active", "firing", "pending", "search", "find",
            "view", "describe", "watch",
        ],
        "quorate alerts list",
    ),
    (&["silence", "mute", "snooze"], "quorate silence add NAME"),
    (&["silences"], "quorate silence list"),
    (&["unsilence", "unmute", "expire"], "quorate silence delete ID"),
    (&["rule", "rules"], "quorate rules list"),
    (&["add", "create"], "quorate rules apply FILE"),
    (&["receiver", "receivers", "routes"], "quorate alerts config show"),
    (&["log", "logs", "events"], "quorate alerts history"),
];

/// The first argument of `quorate alerts`, if it is a plain word and not a matcher.
pub(super) struct Word<'a> {
    word: &'a str,
    /// The commands of `quorate alerts`, with their aliases.
    commands: Vec<String>,
}

impl<'a> Word<'a> {
    pub(super) fn first_of(arguments: &'a [String], parent: &clap::Command) -> Option<Word<'a>> {
        let word = arguments
            .first()
            .filter(|first| !first.contains(['=', '~', '{']))?;
        let names = parent
            .get_subcommands()
            .flat_map(|command| std::iter::once(command.get_name()).chain(command.get_all_aliases()));
        let commands = names.chain(["help"]).map(str::to_owned).collect();
        (!mutant!("verb_taken_for_alert_name")).then_some(Word { word, commands })
    }

    /// Returns advice on what to run instead, if the word looks like a command.
    fn advice(&self) -> Option<String> {
        let word = self.word;
        if self.commands.iter().any(|command| command == word) {
            return Some(format!(
                "the command must come before the flags: move `{word}` there"
            ));
        }
        if matches!(word, "apply" | "load") {
            return Some(format!(
                "`quorate alerts` has no command `{word}`; use `quorate alerts config apply FILE` for routes and \
                 receivers, or `quorate rules apply FILE` for rules"
            ));
        }
        let (_, meant) = MEANT.iter().find(|(words, _)| words.contains(&word))?;
        Some(format!("`quorate alerts` has no command `{word}`; use `{meant}`"))
    }

    /// Fails if the arguments are not valid matchers. The error is about the first word, because a mistyped command is
    /// more likely than a wrong matcher.
    pub(super) fn check_arguments(&self, arguments: &[String]) -> anyhow::Result<()> {
        match (matchers::parse(arguments), self.advice()) {
            (Ok(_), _) => Ok(()),
            (Err(_), Some(advice)) => bail!(advice),
            (Err(error), None) => bail!("{}: {error}", self.taken_for_name()),
        }
    }

    /// Reports that no alert has this name. Fails if the word looks like a command, and prints a note otherwise.
    pub(super) fn report_no_match(&self) -> anyhow::Result<()> {
        if let Some(advice) = self.advice() {
            bail!(advice);
        }
        print::note(format_args!(
            "{}; `quorate alerts list` shows all alerts",
            self.taken_for_name()
        ));
        Ok(())
    }

    fn taken_for_name(&self) -> String {
        let word = one_line(self.word);
        format!("`{word}` is no command of `quorate alerts`, so it was taken for the name of an alert")
    }
}
