//! Errors and warnings about the configuration, with their locations.

use std::fmt;

/// Where a value was given.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Origin {
    /// In the file.
    File {
        /// The file's name.
        file: String,
        /// The line number, counting from 1.
        line: u64,
        /// The column number, counting from 1.
        column: u64,
    },
    /// As an environment variable.
    Environment(String),
    /// As a flag.
    Flag(String),
    /// The value wasn't given, so the default applies.
    Default,
}

impl fmt::Display for Origin {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Origin::File { file, line, column } => write!(out, "{file}:{line}:{column}"),
            Origin::Environment(name) | Origin::Flag(name) => out.write_str(name),
            Origin::Default => out.write_str("default"),
        }
    }
}

/// An error or a warning about the configuration.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Diagnostic {
    /// Where the value was given.
    pub origin: Origin,
    /// The key, e.g. `peers[1].grpc`; empty for the file as a whole.
    pub key: String,
    /// What was expected and found.
    pub message: String,
}

impl fmt::Display for Diagnostic {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.origin != Origin::Default {
            write!(out, "{}: ", self.origin)?;
        }
        if !self.key.is_empty() {
            write!(out, "{}: ", self.key)?;
        }
        out.write_str(&self.message)
    }
}
