//! Limits on the length of texts, and the truncation of texts that exceed them.

use std::fmt;

/// The maximum length of a text that a service accepts.
#[derive(Clone, Copy, Debug)]
pub(in crate::notify) enum Limit {
    Chars(usize),
    /// Bytes of UTF-8.
    Bytes(usize),
    /// Bytes that the text takes inside a JSON string, for services that limit the whole body.
    JsonBytes(usize),
}

impl Limit {
    /// The limit for a text whose service specifies none.
    pub(in crate::notify) const DEFAULT: Limit = Limit::Bytes(1 << 20);

    pub(super) fn max_size(self) -> usize {
        match self {
            Limit::Chars(max) | Limit::Bytes(max) | Limit::JsonBytes(max) => max,
        }
    }

    fn size_of_char(self, character: char) -> usize {
        match (self, character) {
            (Limit::Chars(_), _) => 1,
            (Limit::JsonBytes(_), '"' | '\\' | '\n' | '\r' | '\t') => 2,
            (Limit::JsonBytes(_), '\0'..' ') => 6,
            _ => character.len_utf8(),
        }
    }

    fn size_of(self, text: &str) -> usize {
        match self {
            Limit::Bytes(_) => text.len(),
            _ => text.chars().map(|character| self.size_of_char(character)).sum(),
        }
    }

    pub(super) fn holds(self, text: &str) -> bool {
        self.size_of(text) <= self.max_size()
    }

    /// Returns the beginning of `text` followed by `ending`, such that the result is within the limit. If `ending`
    /// alone exceeds the limit, it is left out.
    pub(super) fn cut(self, text: &str, ending: &str) -> String {
        let Some(mut room) = self.max_size().checked_sub(self.size_of(ending)) else {
            return self.cut(text, "");
        };
        let kept = text.chars().take_while(|character| {
            let left = room.checked_sub(self.size_of_char(*character));
            room = left.unwrap_or_default();
            left.is_some()
        });
        kept.chain(ending.chars()).collect()
    }

    /// Like `cut`, but for HTML. The tags are dropped, because a cut would leave some of them open.
    pub(super) fn cut_html(self, html: &str, ending: &str) -> String {
        let mut parts = html.split('<');
        let first = parts.next();
        let behind_tags = parts.filter_map(|part| Some(part.split_once('>')?.1));
        let text: String = first.into_iter().chain(behind_tags).collect();
        let cut = self.cut(&text, ending);
        let kept = cut.strip_suffix(ending).unwrap_or(&cut);
        match kept.rsplit_once('&') {
            Some((whole, entity)) if !entity.contains([';', ' ']) => format!("{whole}{ending}"),
            _ => cut,
        }
    }
}

impl fmt::Display for Limit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Limit::Chars(max) => write!(f, "{max} characters"),
            Limit::Bytes(max) | Limit::JsonBytes(max) => write!(f, "{max} bytes"),
        }
    }
}
