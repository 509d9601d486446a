//! Escapes values in URLs, so that a label's value can't change the host, the path or the parameters.

use percent_encoding::percent_encode_byte;

use crate::budget::{Budget, shown};
use crate::error::ExecError;
use crate::value::Value;

/// Returns the escaped text of a value. `written` is the part of the URL before it.
pub(crate) fn escaped(value: &Value, written: &str, budget: &mut Budget) -> Result<String, ExecError> {
    // Leading spaces are scanned again for each value, so they are charged each time.
    budget.work(written.len() - written.trim_start().len())?;
    let is_trusted = written.trim_start().is_empty() || matches!(value, Value::Url(_));
    let text = shown(value, budget)?;
    budget.room_for(3 * text.len())?;
    let bytes = text.as_bytes();
    let mut out = String::with_capacity(bytes.len());
    for (at, byte) in bytes.iter().copied().enumerate() {
        let stays = match byte {
            // Existing escapes are kept, so that the output of `urlquery` isn't encoded twice.
            b'%' => bytes
                .get(at + 1..at + 3)
                .is_some_and(|code| code.iter().all(u8::is_ascii_hexdigit)),
            b'/' | b'?' | b'#' | b'@' | b'&' | b'[' | b']' => is_trusted,
            _ => byte.is_ascii_alphanumeric() || b"-_.~!$'()*+,;=:".contains(&byte),
        };
        if stays {
            out.push(char::from(byte));
        } else {
            out.push_str(percent_encode_byte(byte));
        }
    }
    Ok(out)
}
