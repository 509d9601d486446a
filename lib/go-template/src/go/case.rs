//! Converts letter case as Go does.

/// Implements `strings.ToUpper`, which maps each letter to a single letter, so `ß` is unchanged.
pub fn to_upper(text: &str) -> String {
    let upper = |letter: char| {
        let mut all = letter.to_uppercase();
        all.next().filter(|_| all.len() == 0).unwrap_or(letter)
    };
    text.chars().map(upper).collect()
}

/// Implements `strings.ToLower`, which maps each letter without regard to its neighbours.
pub fn to_lower(text: &str) -> String {
    text.chars()
        .filter_map(|letter| letter.to_lowercase().next())
        .collect()
}

/// Implements `cases.Title` of `golang.org/x/text`, which capitalizes the first letter of each word. If `lowers` is
/// set, the other letters become lower case. Alertmanager's `title` lowers them, and Prometheus's doesn't.
///
/// Digits, `_` and a single `.`, `:` or apostrophe don't end a word, so `db.example.org` is one word.
pub fn title(text: &str, lowers: bool) -> String {
    let is_cased = |c: char| c.is_lowercase() || c.is_uppercase();
    let joins = |c: char| matches!(c, '.' | ':' | '\'' | '·' | '‘' | '’');
    let mut out = String::with_capacity(text.len());
    let mut in_word = false;
    let mut characters = text.chars().peekable();
    while let Some(character) = characters.next() {
        let next = characters.peek().copied();
        if !is_cased(character) {
            out.push(character);
            in_word &= is_part_of_word(character) || (joins(character) && !next.is_some_and(joins));
        } else if !in_word {
            let mut capital = character.to_uppercase();
            out.extend(capital.next());
            out.extend(capital.flat_map(char::to_lowercase));
            in_word = true;
        } else if !lowers {
            out.push(character);
        } else if character == 'Σ' && !next.is_some_and(is_cased) {
            out.push('ς');
        } else {
            out.extend(character.to_lowercase());
        }
    }
    out
}

fn is_part_of_word(character: char) -> bool {
    match character {
        '_' | '\u{300}'..='\u{36f}' => true,
        // Thai, Japanese and Chinese are written without spaces, and each character ends a word.
        '\u{e00}'..='\u{eff}' | '\u{3040}'..='\u{9fff}' | '\u{f900}'..='\u{faff}' | '\u{20000}'.. => false,
        _ => character.is_alphanumeric(),
    }
}
