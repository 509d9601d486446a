//! Translates the names of metrics and labels. For example, the metric `http.server.duration` with the unit `s` becomes
//! `http_server_duration_seconds`.

use super::Translation;
use super::kind::Kind;
use crate::push::labels::put_escaped;
use crate::push::scan::split_once;

/// A translated name with its unit. The buffers are reused for each metric.
#[derive(Default)]
pub(super) struct MetricName {
    /// The translated name. It is empty if nothing is left of the name that was sent.
    pub(super) name: Vec<u8>,
    pub(super) unit: Vec<u8>,
}

impl MetricName {
    pub(super) fn translate(&mut self, sent: &[u8], unit: &[u8], kind: Kind, translation: &Translation) {
        let ending: &[u8] = match kind {
            Kind::Counter => b"total",
            Kind::Gauge if unit == b"1" => b"ratio",
            _ => b"",
        };
        let main_length = self.spell_unit(unit, translation.keep_utf8);
        let (main, per) = self.unit.split_at(main_length);
        let per = per.strip_prefix(b"_").unwrap_or(per);
        let name = &mut self.name;
        name.clear();
        if sent.is_empty() || (!translation.keep_utf8 && words(sent).next().is_none()) {
            return;
        }
        match (translation.keep_utf8, translation.without_suffixes) {
            (true, true) => name.extend_from_slice(sent),
            (true, false) => {
                let stem = without_word(without_word(sent, ending), per);
                join(
                    name,
                    [stem, if stem.ends_with(main) { b"" } else { main }, per, ending],
                );
            }
            (false, true) => join(name, sent.split(|byte| !is_of_word(*byte) && *byte != b'_')),
            (false, false) => {
                let main = (!main.is_empty() && words(sent).all(|word| word != main)).then_some(main);
                join(name, words(sent).chain(main).filter(|word| *word != ending));
                join(name, [per, ending]);
            }
        }
        if !translation.keep_utf8 && name.first().is_some_and(u8::is_ascii_digit) {
            name.insert(0, b'_');
        }
    }

    /// Spells out a unit in `self.unit`, so that `By/s` becomes `bytes_per_second`. Returns the length of the part
    /// before `_per`.
    fn spell_unit(&mut self, unit: &[u8], keep_utf8: bool) -> usize {
        let sides: [&[u8]; 2] = split_once(unit, b'/').unwrap_or((unit, b"")).into();
        // A part with braces is an annotation, as in `{request}`, and is left out.
        let [main, per] = sides.map(|side| {
            if side.contains(&b'{') || side.contains(&b'}') {
                &[]
            } else {
                side.trim_ascii()
            }
        });
        let is_gap = |byte: &u8| !keep_utf8 && !is_of_word(*byte);
        self.unit.clear();
        join(&mut self.unit, unit_word(main).split(is_gap));
        let main_length = self.unit.len();
        if !per.iter().all(is_gap) {
            join(
                &mut self.unit,
                [&b"per"[..]].into_iter().chain(per_word(per).split(is_gap)),
            );
        }
        main_length
    }
}

fn is_of_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b':'
}

fn words(name: &[u8]) -> impl Iterator<Item = &[u8]> {
    name.split(|byte| !is_of_word(*byte))
        .filter(|word| !word.is_empty())
}

/// Appends the words that aren't empty, with `_` between.
fn join<'a>(out: &mut Vec<u8>, words: impl IntoIterator<Item = &'a [u8]>) {
    for word in words.into_iter().filter(|word| !word.is_empty()) {
        if !out.is_empty() {
            out.push(b'_');
        }
        out.extend_from_slice(word);
    }
}

/// Strips `word` and the separator before it from the end of `name`, if they are there.
fn without_word<'a>(name: &'a [u8], word: &[u8]) -> &'a [u8] {
    match name.strip_suffix(word) {
        Some([stem @ .., gap]) if !word.is_empty() && !stem.is_empty() && gap.is_ascii_punctuation() => stem,
        _ => name,
    }
}

fn unit_word(unit: &[u8]) -> &[u8] {
    match unit {
        b"1" => b"",
        b"%" => b"percent",
        b"ns" => b"nanoseconds",
        b"us" => b"microseconds",
        b"ms" => b"milliseconds",
        b"s" => b"seconds",
        b"min" => b"minutes",
        b"h" => b"hours",
        b"d" => b"days",
        b"By" => b"bytes",
        b"KBy" => b"kilobytes",
        b"MBy" => b"megabytes",
        b"GBy" => b"gigabytes",
        b"TBy" => b"terabytes",
        b"KiBy" => b"kibibytes",
        b"MiBy" => b"mebibytes",
        b"GiBy" => b"gibibytes",
        // The misspelling is deliberate, because Prometheus has it too.
        b"TiBy" => b"tibibytes",
        b"A" => b"amperes",
        b"Cel" => b"celsius",
        b"g" => b"grams",
        b"Hz" => b"hertz",
        b"J" => b"joules",
        b"m" => b"meters",
        b"V" => b"volts",
        b"W" => b"watts",
        other => other,
    }
}

fn per_word(unit: &[u8]) -> &[u8] {
    match unit {
        b"s" => b"second",
        b"m" => b"minute",
        b"h" => b"hour",
        b"d" => b"day",
        b"w" => b"week",
        b"mo" => b"month",
        b"y" => b"year",
        other => other,
    }
}

/// Replaces the content of `out` with the label name for an attribute's key.
#[inline]
pub(super) fn label_name(key: &[u8], translation: &Translation, out: &mut Vec<u8>) {
    out.clear();
    if translation.keep_utf8 {
        return out.extend_from_slice(key);
    }
    put_escaped(out, key, b"");
    let prefix: &[u8] = match out[..] {
        [b'0'..=b'9', ..] => b"key_",
        [b'_', b'_', ..] => return,
        [b'_', ..] => b"key",
        _ => return,
    };
    out.splice(..0, prefix.iter().copied());
}
