//! Encodes the texts of a row group.

use quorate_packing::ints::IntsEncoder;

use super::extract::extract_strings;
use super::strings::{Strings, encode_strings};
use super::templates::Templates;
use super::variables::{Texts, Variables};
use crate::dictionary::DictionaryBuilder;
use crate::page::Sections;

/// The texts of a table that was finished for a row group.
pub(crate) struct GroupTexts {
    templates: Templates,
    variables: Variables,
    /// The encoded strings and the encoded variables, in that order.
    pub(crate) variable_pieces: [Sections; 2],
    /// The memory of the extra variables that refer to strings. A reader has to account for this memory.
    pub(crate) added_bytes: usize,
}

impl GroupTexts {
    /// Encodes texts that have no strings yet. They get strings only if `may_have_strings` is true.
    pub(crate) fn new(
        templates: DictionaryBuilder,
        variables: Vec<u64>,
        times_ns: &[u64],
        may_have_strings: bool,
    ) -> GroupTexts {
        let mut group = GroupTexts::unencoded(templates, variables, Sections::default());
        if may_have_strings && let Some(extracted) = extract_strings(group.texts()) {
            let strings = encode_strings(&extracted.dictionaries);
            let variables_before = group.variables.values.len();
            let added_variables = extracted.variables.len().saturating_sub(variables_before);
            group = GroupTexts::unencoded(extracted.templates, extracted.variables, strings);
            group.added_bytes = added_variables * size_of::<u64>();
        }
        group.variable_pieces[1] = group.variables.encode_by_column(&group.templates, times_ns);
        group
    }

    /// Builds the texts and finds the slots of their templates. `strings` is already encoded, but the variables aren't
    /// encoded yet.
    fn unencoded(templates: DictionaryBuilder, variables: Vec<u64>, strings: Sections) -> GroupTexts {
        let decoded = Strings::decode(&strings.bytes).expect("the extraction keeps to the limits");
        let templates = Templates::new(templates.into_dictionary(), decoded);
        let templates = templates.expect("these templates were split from texts, or checked");
        let variables = Variables::new(&templates, variables);
        GroupTexts {
            variables: variables.expect("each slot has a variable, and a row group ends early enough"),
            templates,
            variable_pieces: [strings, Sections::default()],
            added_bytes: 0,
        }
    }

    pub(crate) fn texts(&self) -> Texts<'_> {
        Texts {
            templates: &self.templates,
            variables: &self.variables,
        }
    }

    /// Returns the pieces of the column of templates, and those of the column of variables.
    pub(crate) fn pieces(&self) -> [[Vec<u8>; 2]; 2] {
        [
            self.templates.dictionary.encode(&mut IntsEncoder::new()),
            self.variable_pieces.each_ref().map(|piece| piece.bytes.clone()),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::super::split::split;
    use super::super::strings::{MAX_DICTIONARIES, MAX_STRING_BYTES, MAX_STRINGS_OF_TEXT, MAX_TOTAL_BYTES};
    use super::*;
    use crate::dictionary::Dictionary;

    /// Returns a word of four letters that is different for each number.
    fn word(number: usize) -> String {
        let letter = |digit| char::from(b'g' + (number / 17usize.pow(digit) % 17) as u8);
        (0..4).map(letter).collect()
    }

    fn assert_texts(texts: Texts<'_>, expected: &[String]) {
        for (row, text) in expected.iter().enumerate() {
            assert_eq!(texts.get(row, &mut Vec::new()), text);
        }
    }

    /// Encodes texts with strings, and checks that they decode to the original texts.
    fn encoded(rows: usize, text: impl Fn(usize) -> String) -> GroupTexts {
        let all = Vec::from_iter((0..rows).map(text));
        let mut templates = DictionaryBuilder::default();
        let mut variables = Vec::new();
        for text in &all {
            let mut template = Vec::new();
            split(text, &mut template, &mut variables);
            templates.push(&template);
        }
        let group = GroupTexts::new(templates, variables, &vec![0; rows], true);
        let (templates, variables) = decode(group.pieces(), rows).unwrap();
        let texts = Texts {
            templates: &templates,
            variables: &variables,
        };
        assert_texts(texts, &all);
        group
    }

    fn decode(pieces: [[Vec<u8>; 2]; 2], rows: usize) -> Option<(Templates, Variables)> {
        let [[codes, items], [strings, columns]] = pieces;
        let dictionary = Dictionary::decode(&codes, items.into()).filter(|it| it.codes.len() == rows)?;
        let templates = Templates::new(dictionary, Strings::decode(&strings)?)?;
        let variables = Variables::decode_by_column(&templates, &vec![0; rows], &columns)?;
        Some((templates, variables))
    }

    fn strings(rows: usize, text: impl Fn(usize) -> String) -> usize {
        encoded(rows, text).templates.strings.count()
    }

    #[test]
    fn only_the_values_that_make_templates_rare_become_strings() {
        let text = |row: usize| {
            let level = ["info", "warn"][row % 2];
            let user = word(row / 2);
            let path = word(row);
            format!(r#"{{"level":"{level}","user":"{user}@a.b","path":"/v1/{path}","url":"/orders/{row}"}}"#)
        };
        let templates = encoded(100, text).templates;
        assert_eq!(templates.dictionary.distinct(), 2);
        assert_eq!(templates.strings.count(), 150);

        assert_eq!(strings(100, |row| format!("user={}", word(row % 10))), 0);
        assert_eq!(
            strings(100, |row| format!("path=/{}/4bf92f3577b34da6", word(row))),
            0
        );
        let half_patterns = |row: usize| match row % 2 {
            0 => format!("id={} path=/orders/{row}", word(row)),
            _ => format!("id={} path=/{}", word(row), word(row)),
        };
        assert_eq!(strings(100, half_patterns), 150);
    }

    #[test]
    fn each_use_of_a_string_adds_the_memory_of_a_variable() {
        let text = |row: usize| format!("n={row} a={0} b={0}", word(row / 8));
        assert_eq!(encoded(800, text).added_bytes, 800 * 2 * size_of::<u64>());
        assert_eq!(encoded(800, |row| format!("n={row}")).added_bytes, 0);
    }

    #[test]
    fn a_value_beyond_a_limit_stays_in_its_template() {
        let long = |bytes: usize| move |row| format!("a=\"{:bytes$}\"", word(row));
        assert_eq!(strings(8, long(MAX_STRING_BYTES)), 8);
        assert_eq!(strings(8, long(MAX_STRING_BYTES + 1)), 0);

        let fitting = MAX_TOTAL_BYTES / MAX_STRING_BYTES;
        assert_eq!(strings(fitting + 1, long(MAX_STRING_BYTES)), fitting);

        let fields = |row| {
            (0..=MAX_DICTIONARIES)
                .map(|field| format!("{}={} ", word(field), word(row)))
                .collect()
        };
        assert_eq!(strings(8, fields), 8 * MAX_DICTIONARIES);

        let array = |_| {
            (0..=MAX_STRINGS_OF_TEXT)
                .map(|at| format!("{:?},", word(at)))
                .collect()
        };
        assert_eq!(strings(1, array), MAX_STRINGS_OF_TEXT);
    }

    #[test]
    fn a_reader_refuses_a_template_with_too_many_strings() {
        let is_accepted = |slots: usize| {
            let mut templates = DictionaryBuilder::default();
            templates.push(&b"=\xff\x86 ".repeat(slots));
            let [codes, items] = templates.finish(&mut IntsEncoder::new());
            let strings = encoded(8, |row| format!("a={}", word(row))).templates.strings;
            Templates::new(Dictionary::decode(&codes, items.into()).unwrap(), strings).is_some()
        };
        assert!(is_accepted(MAX_STRINGS_OF_TEXT));
        assert!(!is_accepted(MAX_STRINGS_OF_TEXT + 1));
    }

    /// Checksums normally stop damaged data before it reaches the decoders. This test bypasses them, to simulate the
    /// output of a faulty encoder.
    #[test]
    fn no_damage_makes_a_reader_of_strings_panic() {
        let text = |row: usize| format!("n={row} to=ü{}@a.b path=\"/x/{}\"", word(row), word(row % 9));
        let pieces = encoded(20, text).pieces();
        let mut refused = 0;
        for (column, which) in [(0, 0), (0, 1), (1, 0), (1, 1)] {
            let offsets = 0..pieces[column][which].len();
            for (offset, change) in
                offsets.flat_map(|offset| [1, 6, 0x80, 0xff].map(|change| (offset, change)))
            {
                let mut damaged = pieces.clone();
                damaged[column][which][offset] ^= change;
                if change == 0xff {
                    damaged[column][which].truncate(offset);
                }
                let Some((templates, variables)) = decode(damaged, 20) else {
                    refused += 1;
                    continue;
                };
                let texts = Texts {
                    templates: &templates,
                    variables: &variables,
                };
                super::super::keys::put_keys(texts, &mut Vec::new());
                for row in 0..20 {
                    texts.get(row, &mut Vec::new());
                }
            }
        }
        assert!(refused > 0);
    }
}
