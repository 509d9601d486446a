//! Writes addresses, in which a label's value can't name another host, path or parameter.

use super::run::Out;
use super::{Bounds, Functions, Template, TemplateError, Templates, Value};

impl Template {
    /// Writes an address. Values are percent-encoded where they would end a part of it. A value that begins the
    /// address is written as it is, and so is the result of `safeUrl`.
    pub fn url(
        &self,
        templates: &Templates,
        data: &Value,
        functions: &dyn Functions,
        bounds: Bounds,
    ) -> Result<String, TemplateError> {
        let mut out = UrlOut(String::new());
        self.run(templates, data, &[], functions, bounds, &mut out)?;
        Ok(out.0)
    }
}

struct UrlOut(String);

impl Out for UrlOut {
    fn text(&mut self, text: &str) {
        self.0.push_str(text);
    }

    fn value(&mut self, value: &Value) {
        let is_trusted = self.0.trim_start().is_empty() || matches!(value, Value::Html(_));
        let text = value.to_string();
        let bytes = text.as_bytes();
        for (at, byte) in bytes.iter().copied().enumerate() {
            let stays = match byte {
                // What `urlquery` has encoded isn't encoded again.
                b'%' => bytes
                    .get(at + 1..at + 3)
                    .is_some_and(|code| code.iter().all(u8::is_ascii_hexdigit)),
                b'/' | b'?' | b'#' | b'@' | b'&' | b'[' | b']' => is_trusted,
                _ => byte.is_ascii_alphanumeric() || b"-_.~!$'()*+,;=:".contains(&byte),
            };
            if stays {
                self.0.push(char::from(byte));
            } else {
                self.0.push_str(&format!("%{byte:02X}"));
            }
        }
    }

    fn len(&self) -> usize {
        self.0.len()
    }
}
