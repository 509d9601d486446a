//! `$NAME` and `${NAME}` in external labels.
//!
//! Nodes have different environments, but have to agree on every label. So the command that reads the file expands the
//! variables once. Nodes expand none, and only turn `$$` into `$`.

/// The characters that form a whole variable name by themselves, as in Go and therefore in Prometheus.
const SHORT_NAMES: &str = "*#$@!?-0123456789";

/// A `${` without a name or without its `}`.
#[derive(Debug, thiserror::Error)]
#[error("expected a name and }} behind ${{; $$ stands for $")]
pub(super) struct MalformedVariable;

/// Replaces each variable by its value.
pub(super) fn expand(
    text: &str,
    mut value_of: impl FnMut(&str) -> String,
) -> Result<String, MalformedVariable> {
    let mut out = String::new();
    let mut rest = text;
    while let Some((before, after)) = rest.split_once('$') {
        let name;
        (name, rest) = match after.strip_prefix('{') {
            Some(braced) => braced
                .split_once('}')
                .filter(|(name, _)| !name.is_empty())
                .ok_or(MalformedVariable)?,
            None if after.starts_with(|sign| SHORT_NAMES.contains(sign)) => after.split_at(1),
            None => {
                let end = after.find(|sign: char| !sign.is_ascii_alphanumeric() && sign != '_');
                after.split_at(end.unwrap_or(after.len()))
            }
        };
        out.push_str(before);
        match name {
            "" | "$" => out.push('$'),
            _ => out.push_str(&value_of(name)),
        }
    }
    Ok(out + rest)
}

/// Escapes a text, so that expanding the result gives the text back.
pub(super) fn escape(text: &str) -> String {
    text.replace('$', "$$")
}
