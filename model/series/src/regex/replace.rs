//! Replaces a matching text with a template that can refer to capture groups.

use regex_automata::meta;

use super::{GoRegex, GoRegexError, compile, expand, parse_hir};

/// An expression with a template.
#[derive(Debug)]
pub struct Replacement {
    regex: GoRegex,
    template: String,
    /// The automaton that finds the groups, and the names of the groups, indexed by group number. `None` if the
    /// template has no `$`, because no group has to be found then.
    groups: Option<(meta::Regex, Vec<Option<String>>)>,
}

impl Replacement {
    pub(super) fn new(regex: GoRegex, template: &str) -> Result<Replacement, GoRegexError> {
        let groups = if template.contains('$') {
            let parsed = parse_hir(regex.pattern())?;
            Some((compile(parsed.piece)?, parsed.group_names))
        } else {
            None
        };
        Ok(Replacement {
            regex,
            template: template.to_owned(),
            groups,
        })
    }

    /// Returns the replacement for the whole `text`, or `None` if `text` does not match. In the template, `$1x` refers
    /// to the group named `1x`, and a reference to an unknown group expands to nothing.
    pub fn of(&self, text: &str) -> Option<String> {
        if !self.regex.is_match(text) {
            return None;
        }
        let Some((regex, names)) = &self.groups else {
            return Some(self.template.clone());
        };
        let mut captures = regex.create_captures();
        regex.captures(text, &mut captures);
        let group = |index: usize| captures.get_group(index).map(|span| &text[span.range()]);
        Some(expand::expand(&self.template, names, group))
    }
}
