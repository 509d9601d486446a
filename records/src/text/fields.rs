//! Finds the values of JSON and logfmt fields in a template. Any bytes are accepted, and a wrong guess affects only the
//! encoded size.

use std::ops::Range;

use super::punctuation::Punctuation;

/// Whether a byte may directly precede or follow a value. Searches and the index rely on every string being surrounded
/// only by such bytes, so that no word and no id is partly inside a string.
#[inline]
pub(super) fn is_delimiter(byte: &u8) -> bool {
    matches!(byte, 0..=b' ' | b'"' | b'=')
}

/// Visits the name and the byte range of each value that is not empty. A value is in quotes, or follows `=`. The name
/// of a value is the last name that precedes it, so the elements of an array share a name.
#[inline]
pub(super) fn each_value<'a>(template: &'a [u8], mut visit: impl FnMut(&'a [u8], Range<usize>)) {
    let mut name: &[u8] = &[];
    let mut done = 0;
    let mut punctuation = Punctuation::of(template);
    while let Some(found) = punctuation.next_from(done) {
        let start = found + 1;
        let end = match template[found] {
            b'\\' => continue,
            b'=' => {
                let mut words = template[done..found].rsplit(is_delimiter);
                name = words.next().unwrap_or_default();
                let rest = template[start..].iter();
                done = start + rest.take_while(|byte| **byte > b' ' && **byte != b'"').count();
                done
            }
            _ => {
                let Some(end) = punctuation.closing_quote(start) else {
                    return;
                };
                done = end + 1;
                if template.get(done) == Some(&b':') {
                    name = &template[start..end];
                    continue;
                }
                end
            }
        };
        if start < end {
            visit(name, start..end);
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn values(text: &str) -> Vec<(&str, &str)> {
        let mut values = Vec::new();
        each_value(text.as_bytes(), |name, bytes| {
            values.push((str::from_utf8(name).unwrap(), &text[bytes]));
        });
        values
    }

    #[test]
    fn values_have_the_names_of_their_fields() {
        assert_eq!(
            values(r#"{"a": "x \"y\\","n":1,"e":"","o":{"list":["p=q","ü"]},"cut":"z"#),
            [("a", r#"x \"y\\"#), ("list", "p=q"), ("list", "ü")]
        );
        assert_eq!(
            values("at start a=x=y e= msg=\"p q\"\tb.c=ü\nlast=z"),
            [("a", "x=y"), ("msg", "p q"), ("b.c", "ü"), ("last", "z")]
        );
    }

    proptest! {
        #[test]
        fn only_delimiters_are_next_to_a_value(text in r#"[a"=\\ :ü#<]{0,40}"#) {
            let mut done = 0;
            each_value(text.as_bytes(), |_, bytes| {
                assert!(done < bytes.start && is_delimiter(&text.as_bytes()[bytes.start - 1]));
                assert!(text.as_bytes().get(bytes.end).is_none_or(is_delimiter));
                done = bytes.end;
            });
        }
    }
}
