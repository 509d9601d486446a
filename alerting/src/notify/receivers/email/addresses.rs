//! Parses lists of mail addresses (RFC 5322, 3.4), including the obsolete forms that Alertmanager accepts.

/// One sender or recipient.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mailbox {
    /// The display name; empty if there is none.
    pub name: String,
    /// `local@domain` as SMTP takes it. It has no control characters.
    pub address: String,
}

/// Why a text is not a list of addresses.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected {expected} at character {position}; write addresses as `ann@example.org, Bob <bob@example.org>`"
)]
pub struct AddressError {
    expected: &'static str,
    position: usize,
}

impl Mailbox {
    /// Parses a list of addresses, and flattens its groups. Empty items are skipped, because a `range` in a template
    /// often leaves some.
    ///
    /// # Errors
    /// If anything else in the text is not an address.
    pub fn parse_list(text: &str) -> Result<Vec<Mailbox>, AddressError> {
        let mut reader = Reader { text, rest: text };
        reader.list().map_err(|expected| AddressError {
            expected,
            position: reader.read().chars().count() + 1,
        })
    }
}

/// The result of a parsing step. The error says what should have come next.
type Step<T> = Result<T, &'static str>;

#[derive(Clone, Copy)]
struct Reader<'a> {
    text: &'a str,
    rest: &'a str,
}

impl<'a> Reader<'a> {
    fn list(&mut self) -> Step<Vec<Mailbox>> {
        let mut all = Vec::new();
        let mut is_in_group = false;
        loop {
            self.comments()?;
            if self.rest.is_empty() && !is_in_group {
                return Ok(all);
            }
            if self.take(',') {
                continue;
            }
            if is_in_group && self.take(';') {
                is_in_group = false;
            } else if let Some(address) = self.bare_address() {
                let name = self.comments()?;
                all.push(Mailbox { name, address });
            } else {
                let name = self.phrase()?;
                if !is_in_group && !name.is_empty() && self.take(':') {
                    is_in_group = true;
                    continue;
                }
                self.expect('<', "an address with `@`")?;
                self.spaces();
                let address = self.address()?;
                self.spaces();
                self.expect('>', "`>`")?;
                all.push(Mailbox { name, address });
            }
            self.comments()?;
            if !(self.rest.is_empty()
                || self.rest.starts_with(',')
                || is_in_group && self.rest.starts_with(';'))
            {
                return Err("a comma");
            }
        }
    }

    fn bare_address(&mut self) -> Option<String> {
        let mut ahead = *self;
        let address = ahead.address().ok()?;
        *self = ahead;
        Some(address)
    }

    fn address(&mut self) -> Step<String> {
        let local = if self.take('"') {
            let local = self.quoted()?;
            if local.is_empty() || local.contains(char::is_control) {
                return Err("a name before `@`");
            }
            if is_dot_atom(&local) { local } else { quote(&local) }
        } else {
            self.dot_atom("a name before `@`")?.to_owned()
        };
        self.expect('@', "`@`")?;
        self.spaces();
        if self.take('[') {
            let literal = self.run(|c| c.is_ascii_hexdigit() || ".:IPv".contains(c));
            self.expect(']', "an IP address and `]`")?;
            return Ok(format!("{local}@[{literal}]"));
        }
        Ok(format!("{local}@{}", self.dot_atom("a domain")?))
    }

    fn phrase(&mut self) -> Step<String> {
        let mut words = Vec::new();
        loop {
            if self.take('"') {
                words.push(self.quoted()?);
            } else {
                match self.run(is_atom_char) {
                    "" => return Ok(words.join(" ")),
                    word => words.push(word.to_owned()),
                }
            }
            self.comments()?;
        }
    }

    /// Reads what follows an opening quotation mark.
    fn quoted(&mut self) -> Step<String> {
        let mut text = String::new();
        loop {
            match self.next_char("a closing `\"`")? {
                '"' => return Ok(text),
                '\\' => text.push(self.next_char("a closing `\"`")?),
                other => text.push(other),
            }
        }
    }

    /// Skips spaces and comments, and returns the text of the comments.
    fn comments(&mut self) -> Step<String> {
        let mut text = String::new();
        self.spaces();
        while self.take('(') {
            let mut depth = 1_usize;
            loop {
                let mut next = self.next_char("`)`")?;
                match next {
                    '\\' => next = self.next_char("`)`")?,
                    '(' => depth += 1,
                    ')' if depth == 1 => break,
                    ')' => depth -= 1,
                    _ => {}
                }
                text.push(next);
            }
            self.spaces();
        }
        Ok(text)
    }

    fn dot_atom(&mut self, expected: &'static str) -> Step<&'a str> {
        Some(self.run(is_atom_char))
            .filter(|atom| is_dot_atom(atom))
            .ok_or(expected)
    }

    fn spaces(&mut self) {
        self.run(|c| c.is_ascii_whitespace());
    }

    fn run(&mut self, belongs: impl Fn(char) -> bool) -> &'a str {
        let end = self.rest.find(|c| !belongs(c)).unwrap_or(self.rest.len());
        let (run, rest) = self.rest.split_at(end);
        self.rest = rest;
        run
    }

    fn next_char(&mut self, expected: &'static str) -> Step<char> {
        let mut chars = self.rest.chars();
        let next = chars.next().ok_or(expected)?;
        self.rest = chars.as_str();
        Ok(next)
    }

    fn take(&mut self, wanted: char) -> bool {
        self.rest
            .strip_prefix(wanted)
            .map(|rest| self.rest = rest)
            .is_some()
    }

    fn expect(&mut self, wanted: char, expected: &'static str) -> Step<()> {
        self.take(wanted).then_some(()).ok_or(expected)
    }

    fn read(&self) -> &'a str {
        &self.text[..self.text.len() - self.rest.len()]
    }
}

fn is_atom_char(c: char) -> bool {
    !c.is_control() && !" ()<>[]:;@\\,\"".contains(c)
}

fn is_dot_atom(text: &str) -> bool {
    text.split('.')
        .all(|part| !part.is_empty() && part.chars().all(is_atom_char))
}

fn quote(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn shown(text: &str) -> String {
        let all = Mailbox::parse_list(text).unwrap_or_else(|error| panic!("{text}: {error}"));
        let all: Vec<String> = all
            .iter()
            .map(|one| format!("{}<{}>", one.name, one.address))
            .collect();
        all.join(" ")
    }

    #[test]
    fn lists_are_read_as_alertmanager_reads_them() {
        for (text, expected) in [
            ("a@x.test", "<a@x.test>"),
            (" , a@x,,b@y , ", "<a@x> <b@y>"),
            ("a@x,\n b@y\n", "<a@x> <b@y>"),
            ("watch@x (The (night) watch)", "The (night) watch<watch@x>"),
            ("Watch (prod) <watch@x> (more)", "Watch<watch@x>"),
            (
                r#""Ops, \"A\"" <a@x>, J. Müller <j@y>"#,
                r#"Ops, "A"<a@x> J. Müller<j@y>"#,
            ),
            ("Night shift: a@x, B <b@y>;, c@z", "<a@x> B<b@y> <c@z>"),
            ("undisclosed-recipients:;", ""),
            (r#""a b"@x, "plain"@x"#, r#"<"a b"@x> <plain@x>"#),
            (
                "root@localhost, o'neil+db@[127.0.0.1]",
                "<root@localhost> <o'neil+db@[127.0.0.1]>",
            ),
            ("почта@пример.test", "<почта@пример.test>"),
        ] {
            assert_eq!(shown(text), expected);
        }
    }

    #[test]
    fn what_is_no_list_is_refused_with_its_position() {
        for text in [
            "ann",
            "a@",
            "a..b@x",
            "a@x; b@y",
            "A <a@x",
            "a@x (open",
            "g: a@x",
            "\"a\r\nb\"@x",
            "<>",
        ] {
            assert!(Mailbox::parse_list(text).is_err(), "{text}");
        }
        let error = Mailbox::parse_list("ä@x b@y").unwrap_err().to_string();
        assert!(error.starts_with("expected a comma at character 5"), "{error}");
    }

    proptest! {
        #[test]
        fn no_address_can_end_a_command(text in "[aä@<>\"\\\\(),:;. \r\n\\[\\]]{0,16}") {
            for mailbox in Mailbox::parse_list(&text).unwrap_or_default() {
                prop_assert!(!mailbox.address.contains(char::is_control));
            }
        }
    }
}
