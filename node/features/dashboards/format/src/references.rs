//! References to the variables of a dashboard.

/// The maximum length of a variable reference, including its format suffix.
const MAX_REFERENCE_BYTES: usize = 256;

/// Parses the variable reference at the start of `text`, and returns the variable's name and the length of the
/// reference. The forms are `$a`, `${a}`, `${a:format}`, `[[a]]` and `[[a:format]]`.
pub fn reference_at(text: &str) -> Option<(&str, usize)> {
    let mut forms = [("${", "}"), ("[[", "]]"), ("$", "")].into_iter();
    let (open, close) = forms.find(|(open, _)| text.starts_with(open))?;
    let rest = &text[open.len()..];
    let is_in_name = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let (name, rest) = rest.split_at(rest.bytes().take_while(is_in_name).count());
    let format = rest[..rest.floor_char_boundary(MAX_REFERENCE_BYTES)].find(close)?;
    let is_valid = !name.is_empty() && (format == 0 || rest.starts_with([':', '.']));
    is_valid.then_some((name, open.len() + name.len() + format + close.len()))
}

/// The names of the variables that a text refers to.
pub(crate) fn variables_in(text: &str) -> impl Iterator<Item = &str> {
    let marks = text.match_indices(['$', '[']);
    marks.filter_map(|(at, _)| Some(reference_at(&text[at..])?.0))
}
