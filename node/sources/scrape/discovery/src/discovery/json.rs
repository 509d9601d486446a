//! Errors in the JSON that discovery receives.

/// Where JSON is wrong. It leaves out the parser's message, which quotes the input and so may show a secret.
#[derive(Debug, thiserror::Error)]
pub enum JsonError {
    /// It is no JSON.
    #[error("line {line}, column {column}: no valid JSON")]
    Syntax {
        /// Counted from 1.
        line: usize,
        /// Counted from 1.
        column: usize,
    },
    /// It is JSON, but not what was asked for.
    #[error("line {line}, column {column}: JSON of another shape than expected")]
    Shape {
        /// Counted from 1.
        line: usize,
        /// Counted from 1.
        column: usize,
    },
}

impl From<serde_json::Error> for JsonError {
    fn from(error: serde_json::Error) -> JsonError {
        let (line, column) = (error.line(), error.column());
        if error.is_data() {
            JsonError::Shape { line, column }
        } else {
            JsonError::Syntax { line, column }
        }
    }
}
