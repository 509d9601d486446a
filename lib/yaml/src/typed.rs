//! Reads a document straight into a type, which needs less memory than a tree.

use serde::de::DeserializeOwned;
use serde_saphyr::Spanned;

use crate::budget::options;
use crate::error::SyntaxError;
use crate::explain::explain;
use crate::repair::repaired;

/// Deserializes a text of any size directly into a `T`. Returns `None` if the text is empty.
///
/// The error never quotes the text. It names an exceeded limit or a syntax error, or says that the text is not what
/// `expected` describes.
pub fn deserialize<T: DeserializeOwned>(text: &str, expected: &str) -> Result<Option<T>, SyntaxError> {
    let mut documents = deserialize_all(text, expected)?.into_iter();
    match (documents.next(), documents.next()) {
        (_, Some((line, _))) => Err(SyntaxError::second_document(line)),
        (first, None) => Ok(first.map(|(_, value)| value)),
    }
}

/// Like [`deserialize`], for each document of a text. Each result is paired with the line at which its document begins.
pub fn deserialize_all<T: DeserializeOwned>(
    text: &str,
    expected: &str,
) -> Result<Vec<(u64, T)>, SyntaxError> {
    deserialize_strictly(text, expected)
        .or_else(|error| deserialize_strictly(&repaired(text).ok_or(error)?, expected))
}

fn deserialize_strictly<T: DeserializeOwned>(
    text: &str,
    expected: &str,
) -> Result<Vec<(u64, T)>, SyntaxError> {
    let documents: Vec<Spanned<T>> = serde_saphyr::from_str_multiple_with_options(text, options(text))
        .map_err(|error| explain(&error, text, &format!("expected {expected}")))?;
    let documents = documents.into_iter();
    Ok(documents
        .map(|document| (document.referenced.line(), document.value))
        .collect())
}
