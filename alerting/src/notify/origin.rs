//! Whether a configuration is maintained in the web UI or in a file. The marker is part of the text, so backups keep
//! it.

/// The first line of a configuration that the web UI may change.
const OF_WEB_UI: &str = "# managed-by: web-ui";

/// Whether the web UI may change a configuration.
pub fn is_of_web_ui(text: &str) -> bool {
    text.lines()
        .next()
        .is_some_and(|line| line.trim_end() == OF_WEB_UI)
}

/// Adds the web UI's marker line to `written` if `original` has it. `written` is `original` after it was parsed and
/// serialised, which drops all comments.
pub(super) fn with_origin_of(original: &str, written: String) -> String {
    if is_of_web_ui(original) {
        return format!("{OF_WEB_UI}\n{written}");
    }
    written
}
