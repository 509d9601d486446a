//! Formats an error and its causes, for a gRPC status, a log or a terminal.

use std::error::Error;

/// Returns the text of `error`, followed by each of its causes once. Pass an `anyhow::Error` as `error.as_ref()`.
///
/// Many errors have their cause both in their message and as their source, so anyhow's `{:#}` would print the cause
/// twice.
pub fn with_causes(error: &(dyn Error + 'static)) -> String {
    append_causes(error.to_string(), error)
}

/// Appends to `text` the causes of `error` that it doesn't contain yet.
pub fn append_causes(mut text: String, error: &(dyn Error + 'static)) -> String {
    let mut source = error.source();
    while let Some(cause) = source {
        let cause_text = cause.to_string();
        if !text.contains(&cause_text) {
            text.push_str(": ");
            text.push_str(&cause_text);
        }
        source = cause.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Chain {
        message: &'static str,
        cause: Option<Box<Chain>>,
    }

    impl std::fmt::Display for Chain {
        fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            out.write_str(self.message)
        }
    }

    impl Error for Chain {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            let cause: &Chain = self.cause.as_deref()?;
            Some(cause)
        }
    }

    /// Builds a chain of errors from `messages`, with the outermost error first.
    fn chain(messages: &[&'static str]) -> Option<Box<Chain>> {
        let (&message, causes) = messages.split_first()?;
        let cause = chain(causes);
        Some(Box::new(Chain { message, cause }))
    }

    fn printed(messages: &[&'static str]) -> String {
        let error: Chain = *chain(messages).unwrap();
        with_causes(&error)
    }

    #[test]
    fn each_cause_is_printed_once() {
        assert_eq!(printed(&["denied"]), "denied");
        assert_eq!(printed(&["start", "file", "denied"]), "start: file: denied");
        assert_eq!(
            printed(&["start", "file: denied", "denied"]),
            "start: file: denied"
        );
        assert_eq!(printed(&["file: denied; retry", "denied"]), "file: denied; retry");
        assert_eq!(printed(&["start: file", "file", "denied"]), "start: file: denied");
    }
}
