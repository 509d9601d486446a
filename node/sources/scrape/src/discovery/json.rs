//! Errors in the JSON that discovery receives.

/// Where JSON is wrong. It leaves out the parser's message, which quotes the input and so may show a secret.
#[derive(Debug, thiserror::Error)]
pub(super) enum JsonError {
    #[error("line {line}, column {column}: no valid JSON")]
    Syntax { line: usize, column: usize },
    #[error("line {line}, column {column}: JSON of another shape than expected")]
    Shape { line: usize, column: usize },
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
