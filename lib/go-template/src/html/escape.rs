//! The escaping functions of Go's `html/template`, one for each context in a page: HTML, URL, CSS or JavaScript.

use percent_encoding::percent_encode_byte;

use super::context::{Content, content_of};

/// The replacement for a value that would be harmful in its context. It is the same word that Go writes, so users can
/// find an explanation by searching the web for it.
pub(super) const REFUSED: &str = "ZgotmplZ";

/// Replaces each character for which `instead` returns a replacement.
fn replaced(text: &str, instead: impl Fn(char) -> Option<String>) -> String {
    let mut out = String::with_capacity(text.len());
    for character in text.chars() {
        match instead(character) {
            Some(escaped) => out.push_str(&escaped),
            None => out.push(character),
        }
    }
    out
}

fn entity(character: char) -> String {
    match character {
        '\0' => char::REPLACEMENT_CHARACTER.to_string(),
        '&' => "&amp;".to_owned(),
        '<' => "&lt;".to_owned(),
        '>' => "&gt;".to_owned(),
        other => format!("&#{};", u32::from(other)),
    }
}

/// Implements the template function `html`, which escapes a text for an element or a quoted attribute.
pub fn html_function(text: &str) -> String {
    replaced(text, |c| "\0\"'&<>".contains(c).then(|| entity(c)))
}

/// Escapes for element text and quoted attributes. If `is_html`, existing entities are kept.
pub(super) fn quoted(text: &str, is_html: bool) -> String {
    let is_special = |c| matches!(c, '\0' | '"' | '\'' | '+' | '<' | '>') || (c == '&' && !is_html);
    replaced(text, |c| is_special(c).then(|| entity(c)))
}

/// Escapes for unquoted attributes. An empty value is refused, because a browser would take the next attribute as the
/// value.
pub(super) fn unquoted(text: &str, is_html: bool) -> String {
    if text.is_empty() {
        return REFUSED.to_owned();
    }
    replaced(text, |c| match c {
        '\0' => Some("&#xfffd;".to_owned()),
        '&' if is_html => None,
        '\t'..='\r' | ' ' | '"' | '&' | '\'' | '+' | '<' | '=' | '>' | '`' => Some(entity(c)),
        _ => None,
    })
}

/// Filters an attribute name. Only names of attributes whose values are harmless pass.
pub(super) fn attribute_name(text: &str) -> String {
    const ACTIVE: [&str; 20] = [
        "async",
        "challenge",
        "charset",
        "content",
        "crossorigin",
        "defer",
        "enctype",
        "form",
        "formenctype",
        "formmethod",
        "formnovalidate",
        "keytype",
        "language",
        "method",
        "novalidate",
        "pattern",
        "rel",
        "sandbox",
        "type",
        "value",
    ];
    let name = text.to_ascii_lowercase();
    let is_word = !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric());
    if is_word && content_of(&name) == Content::Plain && !ACTIVE.contains(&name.as_str()) {
        return name;
    }
    REFUSED.to_owned()
}

/// Whether a browser opens this URL without running any code.
pub(super) fn is_harmless(address: &str) -> bool {
    match address.split_once(':') {
        Some((scheme, _)) if !scheme.contains('/') => ["http", "https", "mailto"]
            .iter()
            .any(|known| scheme.eq_ignore_ascii_case(known)),
        _ => true,
    }
}

/// Percent-encodes a text. If `whole` is set, the text is a whole URL, so its delimiters and existing escapes are kept.
pub(super) fn url(text: &str, whole: bool) -> String {
    let bytes = text.as_bytes();
    let mut out = String::with_capacity(text.len());
    for (at, byte) in bytes.iter().enumerate() {
        let stays = match byte {
            b'%' => {
                whole
                    && bytes
                        .get(at + 1..at + 3)
                        .is_some_and(|two| two.iter().all(u8::is_ascii_hexdigit))
            }
            _ if b"!#$&*+,/:;=?@[]".contains(byte) => whole,
            _ => byte.is_ascii_alphanumeric() || b"-._~".contains(byte),
        };
        if stays {
            out.push(char::from(*byte));
        } else {
            // Go writes the digits in lower case here.
            out.push_str(&percent_encode_byte(*byte).to_ascii_lowercase());
        }
    }
    out
}

/// Escapes a `srcset`: a comma-separated list of URLs, each with an optional size.
pub(super) fn source_set(text: &str) -> String {
    let mut out = String::new();
    for (at, source) in text.split(',').enumerate() {
        let trimmed = source.trim_ascii_start();
        let end = trimmed.find(|c: char| c.is_ascii_whitespace());
        let (address, size) = trimmed.split_at(end.unwrap_or(trimmed.len()));
        out.push_str(if at == 0 { "" } else { "," });
        if is_harmless(address)
            && size
                .bytes()
                .all(|b| b.is_ascii_whitespace() || b.is_ascii_alphanumeric())
        {
            out.extend([&source[..source.len() - trimmed.len()], &url(address, true), size]);
        } else {
            out.extend(["#", REFUSED]);
        }
    }
    out
}

/// Filters a CSS value. Words, colours and sizes pass. Anything that could begin a string, a function or another
/// property is refused.
pub(super) fn css_value(text: &str) -> String {
    let letters: String = text.chars().filter(char::is_ascii_alphanumeric).collect();
    let letters = letters.to_ascii_lowercase();
    let is_harmful = text.contains(|c| "\0\"'()/;@[\\]`{}<>".contains(c))
        || text.contains("--")
        || letters.contains("expression")
        || letters.contains("mozbinding");
    (if is_harmful { REFUSED } else { text }).to_owned()
}

pub(super) fn css_string(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        if character == '\\' {
            out.push_str("\\\\");
        } else if "\0\t\n\x0c\r\"&'()+/:;<>{}".contains(character) {
            out.push_str(&format!("\\{:x}", u32::from(character)));
            // Add a space to end the escape if the next character could be read as another digit of it.
            if characters
                .peek()
                .is_none_or(|next| next.is_ascii_hexdigit() || next.is_ascii_whitespace())
            {
                out.push(' ');
            }
        } else {
            out.push(character);
        }
    }
    out
}

pub(super) fn script_string(text: &str) -> String {
    replaced(text, |c| match c {
        '\t' => Some("\\t".to_owned()),
        '\n' => Some("\\n".to_owned()),
        '\x0c' => Some("\\f".to_owned()),
        '\r' => Some("\\r".to_owned()),
        '/' | '\\' => Some(format!("\\{c}")),
        ..' ' | '"' | '&' | '\'' | '+' | '<' | '>' | '`' | '\u{2028}' | '\u{2029}' => {
            Some(format!("\\u{:04x}", u32::from(c)))
        }
        _ => None,
    })
}

/// Returns the text of an HTML fragment, without its tags.
pub(super) fn without_tags(html: &str) -> String {
    let mut out = String::new();
    let mut rest = html;
    while let Some((before, tag)) = rest.split_once('<') {
        out.push_str(before);
        if tag.starts_with(|c: char| c.is_ascii_alphabetic() || c == '/' || c == '!') {
            rest = tag.split_once('>').map_or("", |(_, after)| after);
        } else {
            out.push('<');
            rest = tag;
        }
    }
    out + rest
}
