//! Asks the user to confirm a change.

use std::fmt::Display;
use std::io::{self, IsTerminal as _, Write as _};

use anyhow::{Context as _, ensure};

/// Whether there is a terminal to ask on.
pub fn can_ask() -> bool {
    io::stdin().is_terminal() && io::stderr().is_terminal()
}

/// Asks a question, and returns whether the answer is yes.
pub fn agrees(question: impl Display) -> anyhow::Result<bool> {
    write!(io::stderr(), "{question} [y/N] ").context("can't ask")?;
    let mut answer = String::new();
    io::stdin()
        .read_line(&mut answer)
        .context("can't read the answer")?;
    Ok(matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes"))
}

/// Fails unless the user answers `question` with yes.
pub fn confirm_change(question: &str) -> anyhow::Result<()> {
    ensure!(
        can_ask(),
        "nothing was changed; to go on without being asked, add --yes"
    );
    ensure!(agrees(question)?, "nothing was changed");
    Ok(())
}

/// Fails unless the user agrees to delete `what`.
pub fn confirm_deletion(what: &str) -> anyhow::Result<()> {
    ensure!(can_ask(), "nothing was deleted; to delete {what}, add --yes");
    ensure!(agrees(format_args!("Delete {what}?"))?, "nothing was deleted");
    Ok(())
}
