//! Errors in the JSON that discovery receives.

/// The position of an error in JSON. The parser's message is left out, because it quotes the input and so may show a
/// secret.
#[derive(Debug, thiserror::Error)]
pub enum JsonError {
    /// The text is not JSON.
    #[error("line {line}, column {column}: no valid JSON")]
    Syntax {
        /// The line, counted from 1.
        line: usize,
        /// The column, counted from 1.
        column: usize,
    },
    /// The text is JSON, but doesn't have the expected shape.
    #[error("line {line}, column {column}: JSON of another shape than expected")]
    Shape {
        /// The line, counted from 1.
        line: usize,
        /// The column, counted from 1.
        column: usize,
    },
}

impl From<serde_json::Error> for JsonError {
    fn from(error: serde_json::Error) -> JsonError {
        let line = error.line();
        let column = error.column();
        if error.is_data() {
            JsonError::Shape { line, column }
        } else {
            JsonError::Syntax { line, column }
        }
    }
}
