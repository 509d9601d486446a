//! Tracks the HTML context through the template's own text, to know how a browser would interpret the next value.

use std::borrow::Cow;

/// Where in the HTML the next byte goes.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum HtmlState {
    /// Between elements.
    #[default]
    Text,
    Comment,
    /// In a tag, between attributes.
    Tag,
    /// In or after the name of an attribute.
    Name(Content),
    /// After `=`.
    BeforeValue(Content),
    /// In the value of an attribute, with its quote character if it has one. An unquoted value ends at a space.
    Attribute(Option<u8>, Content),
    /// In `script`, `style`, `textarea` or `title`. Their content isn't parsed as HTML, and runs until their own end
    /// tag.
    Raw(Content),
}

/// The language within an attribute or a raw element.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Content {
    Plain,
    Url(UrlPart),
    /// A list of URLs with sizes.
    SourceSet,
    Css,
    /// A CSS string, with its quote character.
    CssString(u8, UrlPart),
    /// `url(…)`, with the character that ends the URL.
    CssUrl(u8, UrlPart),
    /// A CSS comment, with the text that ends it.
    CssComment(&'static str),
    Script,
    ScriptString(u8),
    ScriptComment(&'static str),
    /// In a script, after a slash or a backquote. From there on, only a JavaScript parser could tell which parts are
    /// strings.
    UnknownScript,
}

/// How much of a URL the template's own text has written.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum UrlPart {
    Nothing,
    Path,
    /// After `?` or `#`.
    Query,
}

const RAW_ELEMENTS: [(&str, Content); 4] = [
    ("script", Content::Script),
    ("style", Content::Css),
    ("textarea", Content::Plain),
    ("title", Content::Plain),
];

#[derive(Default)]
pub(super) struct Context {
    pub(super) state: HtmlState,
    /// The entry of `RAW_ELEMENTS` for the current element, if the position is in the start tag or the content of a raw
    /// element.
    raw: Option<(&'static str, Content)>,
}

impl Context {
    /// Advances over a text, and returns it as Go writes it: without comments, and with `&lt;` for a `<` that begins no
    /// tag.
    pub(super) fn follow<'t>(&mut self, text: &'t str) -> Cow<'t, str> {
        let mut changed = String::new();
        let mut at = 0;
        let mut copied = 0;
        while at < text.len() {
            let before = self.state;
            let rest = &text.as_bytes()[at..];
            let length = self.next(rest);
            if let Some(instead) = replacement(before, self.state, &rest[..length], rest) {
                // A replaced range begins and ends at an ASCII character, or at the start or end of the text.
                changed.push_str(text.get(copied..at).unwrap_or_default());
                changed.push_str(instead);
                copied = at + length;
            }
            at += length;
        }
        match copied {
            0 => Cow::Borrowed(text),
            _ => Cow::Owned(changed + text.get(copied..).unwrap_or_default()),
        }
    }

    /// Advances over the start of `rest`, and returns the number of bytes consumed. If it consumes nothing, it changes
    /// the state, so a loop over it always makes progress.
    fn next(&mut self, rest: &[u8]) -> usize {
        let first = rest[0];
        let (state, length) = match self.state {
            HtmlState::Text => self.in_text(rest),
            HtmlState::Comment if rest.starts_with(b"-->") => (HtmlState::Text, 3),
            HtmlState::Comment => (HtmlState::Comment, 1),
            HtmlState::Tag | HtmlState::Name(_) if first.is_ascii_whitespace() => (self.state, 1),
            HtmlState::Tag if first == b'>' => (
                self.raw
                    .map_or(HtmlState::Text, |(_, content)| HtmlState::Raw(content)),
                1,
            ),
            HtmlState::Tag => {
                let length = span(rest, |byte| !byte.is_ascii_whitespace() && !b"=>".contains(&byte));
                let name = String::from_utf8_lossy(&rest[..length]);
                (HtmlState::Name(content_of(&name.to_ascii_lowercase())), length)
            }
            HtmlState::Name(content) if first == b'=' => (HtmlState::BeforeValue(content), 1),
            HtmlState::Name(_) => (HtmlState::Tag, 0),
            HtmlState::BeforeValue(_) if first.is_ascii_whitespace() => (self.state, 1),
            HtmlState::BeforeValue(content) if is_quote(first) => {
                (HtmlState::Attribute(Some(first), content), 1)
            }
            HtmlState::BeforeValue(content) => (HtmlState::Attribute(None, content), 0),
            HtmlState::Attribute(Some(quote), _) if first == quote => (HtmlState::Tag, 1),
            HtmlState::Attribute(None, _) if ends_unquoted(first) => (HtmlState::Tag, 0),
            HtmlState::Attribute(quote, content) => {
                let ends = |byte| quote.map_or(ends_unquoted(byte), |quote| byte == quote);
                let length = span(rest, |byte| !ends(byte));
                (
                    HtmlState::Attribute(quote, content.after_attribute(&rest[..length])),
                    length,
                )
            }
            HtmlState::Raw(_) if self.ends_raw(rest) => (HtmlState::Text, 0),
            HtmlState::Raw(content) => {
                let (content, length) = content.next(rest);
                (HtmlState::Raw(content), length)
            }
        };
        self.state = state;
        length
    }

    fn in_text(&mut self, rest: &[u8]) -> (HtmlState, usize) {
        if rest[0] != b'<' {
            return (HtmlState::Text, span(rest, |byte| byte != b'<'));
        }
        if rest.starts_with(b"<!--") {
            return (HtmlState::Comment, 4);
        }
        let opening = if rest.starts_with(b"</") { 2 } else { 1 };
        if !rest.get(opening).is_some_and(u8::is_ascii_alphabetic) {
            return (HtmlState::Text, 1);
        }
        let length = span(&rest[opening..], |byte| {
            byte.is_ascii_alphanumeric() || b":-".contains(&byte)
        });
        let name = &rest[1..opening + length];
        self.raw = RAW_ELEMENTS
            .into_iter()
            .find(|(raw, _)| name.eq_ignore_ascii_case(raw.as_bytes()));
        (HtmlState::Tag, opening + length)
    }

    fn ends_raw(&self, rest: &[u8]) -> bool {
        let name = self.raw.map_or("", |(name, _)| name);
        rest.strip_prefix(b"</").is_some_and(|tag| {
            let after = tag.get(name.len());
            begins_with(tag, name)
                && after.is_some_and(|byte| byte.is_ascii_whitespace() || b"/>".contains(byte))
        })
    }
}

/// Returns the text to write instead of the bytes `taken` from `rest`, or `None` if they are written unchanged.
fn replacement(before: HtmlState, after: HtmlState, taken: &[u8], rest: &[u8]) -> Option<&'static str> {
    let comment_end = |state| match state {
        HtmlState::Comment => Some(""),
        HtmlState::Raw(Content::CssComment(end) | Content::ScriptComment(end)) => Some(end),
        _ => None,
    };
    match (comment_end(before), comment_end(after)) {
        (None, Some("*/")) => Some(" "),
        (Some("\n"), None) => None,
        (Some(_), _) | (_, Some(_)) => Some(""),
        (None, None) => {
            let is_text =
                before == after && matches!(after, HtmlState::Text | HtmlState::Raw(Content::Plain));
            (is_text && taken == b"<" && !begins_with(rest, "<!doctype")).then_some("&lt;")
        }
    }
}

impl Content {
    /// Returns the state after a piece of an attribute's value. Entities for quotes are decoded first, because a
    /// browser decodes the entities in an attribute before it parses the embedded language.
    fn after_attribute(mut self, value: &[u8]) -> Content {
        const QUOTES: [(&str, &str); 6] = [
            ("&quot;", "\""),
            ("&#34;", "\""),
            ("&#x22;", "\""),
            ("&apos;", "'"),
            ("&#39;", "'"),
            ("&#x27;", "'"),
        ];
        if self == Content::Plain {
            return self;
        }
        let mut value = String::from_utf8_lossy(value);
        if value.contains('&') {
            for (entity, quote) in QUOTES {
                value = value.replace(entity, quote).into();
            }
        }
        let mut rest = value.as_bytes();
        while !rest.is_empty() {
            let (content, length) = self.next(rest);
            self = content;
            rest = &rest[length..];
        }
        self
    }

    /// Consumes the next byte or bytes. Returns the new state and the number of bytes.
    fn next(self, rest: &[u8]) -> (Content, usize) {
        use Content::*;
        let first = rest[0];
        match self {
            Url(part) => (Url(part.after(first)), 1),
            Css if rest.starts_with(b"/*") => (CssComment("*/"), 2),
            Css if rest.starts_with(b"//") => (CssComment("\n"), 2),
            Css if is_quote(first) => (CssString(first, UrlPart::Nothing), 1),
            Css if begins_with(rest, "url(") => {
                let length = 4 + span(&rest[4..], |byte| byte.is_ascii_whitespace());
                match rest.get(length) {
                    Some(quote) if is_quote(*quote) => (CssUrl(*quote, UrlPart::Nothing), length + 1),
                    _ => (CssUrl(b')', UrlPart::Nothing), length),
                }
            }
            CssString(..) | CssUrl(..) | ScriptString(_) if first == b'\\' => (self, rest.len().min(2)),
            CssString(end, _) | CssUrl(end, _) if first == end => (Css, 1),
            CssString(end, part) => (CssString(end, part.after(first)), 1),
            CssUrl(end, part) => (CssUrl(end, part.after(first)), 1),
            CssComment(end) if rest.starts_with(end.as_bytes()) => (Css, end.len()),
            Script if rest.starts_with(b"/*") => (ScriptComment("*/"), 2),
            Script if rest.starts_with(b"//") => (ScriptComment("\n"), 2),
            Script if is_quote(first) => (ScriptString(first), 1),
            Script if first == b'/' || first == b'`' => (UnknownScript, 1),
            ScriptString(quote) if first == quote => (Script, 1),
            ScriptComment(end) if rest.starts_with(end.as_bytes()) => (Script, end.len()),
            _ => (self, 1),
        }
    }
}

impl UrlPart {
    fn after(self, byte: u8) -> UrlPart {
        match (self, byte) {
            (_, b'?' | b'#') => UrlPart::Query,
            (UrlPart::Nothing, _) if !byte.is_ascii_whitespace() => UrlPart::Path,
            _ => self,
        }
    }
}

/// Returns the language of an attribute's value, given the attribute's name in lower case.
pub(super) fn content_of(name: &str) -> Content {
    const URLS: [&str; 16] = [
        "action",
        "archive",
        "background",
        "cite",
        "classid",
        "codebase",
        "data",
        "formaction",
        "href",
        "icon",
        "longdesc",
        "manifest",
        "poster",
        "profile",
        "usemap",
        "xmlns",
    ];
    let name = match (name.strip_prefix("data-"), name.split_once(':')) {
        (Some(own), _) => own,
        (None, Some(("xmlns", _))) => "xmlns",
        (None, Some((_, own))) => own,
        (None, None) => name,
    };
    match name {
        "style" => Content::Css,
        "srcset" => Content::SourceSet,
        "srclang" => Content::Plain,
        _ if name.starts_with("on") => Content::Script,
        _ if URLS.contains(&name) || ["src", "uri", "url"].iter().any(|part| name.contains(part)) => {
            Content::Url(UrlPart::Nothing)
        }
        _ => Content::Plain,
    }
}

fn span(bytes: &[u8], belongs: impl Fn(u8) -> bool) -> usize {
    bytes.iter().take_while(|byte| belongs(**byte)).count()
}

fn begins_with(bytes: &[u8], word: &str) -> bool {
    bytes
        .get(..word.len())
        .is_some_and(|begin| begin.eq_ignore_ascii_case(word.as_bytes()))
}

fn is_quote(byte: u8) -> bool {
    matches!(byte, b'"' | b'\'')
}

fn ends_unquoted(byte: u8) -> bool {
    byte.is_ascii_whitespace() || byte == b'>'
}
