//! Writes a document again, with some values replaced.

use crate::{Node, Value};

/// Writes the document as YAML. If `replace` returns a text for a key, that text is written instead of the key's value.
/// If the value is a list or a mapping, the text replaces each value in it.
pub fn write(root: &Node, replace: &dyn Fn(&str) -> Option<&'static str>) -> String {
    let mut out = String::new();
    put(&mut out, root, 0, replace);
    out
}

fn put(out: &mut String, node: &Node, indent: usize, replace: &dyn Fn(&str) -> Option<&'static str>) {
    let pad = " ".repeat(indent);
    match &node.value {
        Value::Null => out.push_str("null\n"),
        Value::Scalar(text) => out.push_str(&format!("{}\n", scalar(text))),
        Value::Sequence(items) if items.is_empty() => out.push_str("[]\n"),
        Value::Mapping(entries) if entries.is_empty() => out.push_str("{}\n"),
        Value::Sequence(items) => {
            for item in items {
                out.push_str(&format!("{pad}- "));
                let begins_line = is_nested(item);
                let start = out.len();
                put(out, item, indent + 2, replace);
                // Remove the indentation of the item's first line, because that line continues after the dash.
                if begins_line {
                    out.replace_range(start..start + indent + 2, "");
                }
            }
        }
        Value::Mapping(entries) => {
            for (key, value) in entries {
                out.push_str(&format!("{pad}{}:", scalar(&key.name)));
                match (&value.value, replace(&key.name)) {
                    (Value::Scalar(_), Some(text)) => out.push_str(&format!(" {}\n", scalar(text))),
                    (Value::Sequence(items), Some(text)) => {
                        out.push_str(&format!(" [{}]\n", vec![scalar(text); items.len()].join(", ")));
                    }
                    (_, Some(text)) if is_nested(value) => {
                        out.push('\n');
                        put(out, value, indent + 2, &|_| Some(text));
                    }
                    _ if is_nested(value) => {
                        out.push('\n');
                        put(out, value, indent + 2, replace);
                    }
                    _ => {
                        out.push(' ');
                        put(out, value, indent, replace);
                    }
                }
            }
        }
    }
}

fn is_nested(node: &Node) -> bool {
    match &node.value {
        Value::Sequence(items) => !items.is_empty(),
        Value::Mapping(entries) => !entries.is_empty(),
        Value::Null | Value::Scalar(_) => false,
    }
}

/// Formats a scalar. A simple text that can't be mistaken for another type is written without quotes. Any other text is
/// quoted, with escapes that YAML and JSON share.
pub fn scalar(text: &str) -> String {
    let is_plain = text.starts_with(|c: char| c.is_ascii_alphabetic())
        && text
            .chars()
            .all(|c| c.is_ascii_alphanumeric() || matches!(c, '_' | '-' | '.' | '/' | '(' | ')' | ' '))
        && !text.ends_with(' ')
        && !matches!(
            text.to_ascii_lowercase().as_str(),
            "true" | "false" | "null" | "yes" | "no" | "on" | "off" | "y" | "n"
        );
    if is_plain {
        return text.to_owned();
    }
    let mut out = String::from("\"");
    for character in text.chars() {
        match character {
            '"' => out.push_str("\\\""),
            '\\' => out.push_str("\\\\"),
            '\n' => out.push_str("\\n"),
            '\t' => out.push_str("\\t"),
            _ if character.is_control() => out.push_str(&format!("\\u{:04x}", u32::from(character))),
            _ => out.push(character),
        }
    }
    out.push('"');
    out
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_reads_back_the_same() {
        let text = "a: \"1\"\nb:\n  - c: x\n    d:\n      - e\n      - - f\n  - g\nsecret: abc\nh: []\ni: \"yes\\n\\\"\"\n";
        let root = Node::parse(text).unwrap();
        assert_eq!(write(&root, &|_| None), text);
        let masked = write(&root, &|key| (key == "secret").then_some("<hidden>"));
        assert_eq!(masked, text.replace("abc", "\"<hidden>\""));
    }
}
