//! The output of commands. `println!` is not used, because it panics on a closed pipe, as in `quorate … | head`.

use std::fmt::Display;
use std::io::{self, IsTerminal as _, Write as _};

/// Prints a text. On a terminal, control characters are escaped, because the text may contain data that anybody can
/// write.
///
/// # Errors
/// If the text can't be written, for example because the disk is full; see [`printed`].
pub fn text(text: impl Display) -> anyhow::Result<()> {
    if io::stdout().is_terminal() {
        return styled(escaped(&text.to_string()));
    }
    styled(text)
}

/// Prints a text with its colours. Any user-supplied parts must have gone through [`one_line`].
pub fn styled(text: impl Display) -> anyhow::Result<()> {
    let mut out = io::stdout().lock();
    printed(write!(out, "{text}").and_then(|()| out.flush()))
}

/// Prints a line.
///
/// # Errors
/// As [`text()`].
pub fn line(line: impl Display) -> anyhow::Result<()> {
    text(format_args!("{line}\n"))
}

/// Converts the result of printing. A closed pipe is not an error.
pub fn printed(result: io::Result<()>) -> anyhow::Result<()> {
    match result {
        Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
            Err(anyhow::Error::new(error).context("can't write the output"))
        }
        _ => Ok(()),
    }
}

/// Writes a line to stderr. This is for messages that aren't part of a command's output. A closed stderr is not an
/// error.
pub fn note(line: impl Display) {
    let _unread = writeln!(io::stderr(), "{}", escaped(&line.to_string()));
}

/// Writes each warning to stderr.
pub fn warnings(warnings: &[String]) {
    for warning in warnings {
        note(format_args!("warning: {warning}"));
    }
}

/// A number with its noun: "1 rule", "2 rules".
pub fn counted(number: u64, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Escapes untrusted text for a cell or a line, so that it can neither control the terminal nor start a new line.
pub fn one_line(text: &str) -> String {
    escaped(text).replace('\n', "\\n").replace('\t', "\\t")
}

/// Escapes bidirectional overrides, and control characters other than newlines and tabs. The escapes are JSON's, so
/// JSON output keeps its meaning.
fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        let turns = matches!(character, '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
        if turns || (character.is_control() && !matches!(character, '\n' | '\t')) {
            out.push_str(&format!("\\u{:04x}", u32::from(character)));
        } else {
            out.push(character);
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_control_character_is_left() {
        let text = "é\x1b[2J\r\n\u{9b}\x7f\u{202e}";
        assert_eq!(one_line(text), r"é\u001b[2J\u000d\n\u009b\u007f\u202e");
        let json = escaped(&serde_json::to_string(text).unwrap());
        assert_eq!(serde_json::from_str::<String>(&json).unwrap(), text);
    }
}
