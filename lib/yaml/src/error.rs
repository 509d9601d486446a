//! What is wrong with a text that can't be parsed.

/// Why a text is not a valid YAML document.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SyntaxError {
    /// The line of the error, counted from 1.
    pub line: u64,
    /// The column of the error, counted from 1.
    pub column: u64,
    /// What is wrong, in one line that quotes nothing of the text.
    pub message: String,
}

impl SyntaxError {
    /// Returns an error with `message` at the position of the parser's error.
    pub(crate) fn of(error: &serde_saphyr::Error, message: String) -> SyntaxError {
        let (line, column) = error
            .location()
            .map_or((1, 1), |location| (location.line(), location.column()));
        SyntaxError {
            line: line.max(1),
            column: column.max(1),
            message,
        }
    }

    pub(crate) fn second_document(line: u64) -> SyntaxError {
        SyntaxError {
            line,
            column: 1,
            message:
                "a second YAML document begins here, but the file may have only one; remove the `---` above, \
                      or move the rest to another file"
                    .to_owned(),
        }
    }
}
