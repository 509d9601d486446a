//! `fmt.Sprintf` for the values of templates.

use super::Value;
use crate::go::{format_exponent, format_float, format_significant, special};

/// Widest field and longest precision: a template of a user must not ask for gigabytes.
const WIDEST: usize = 1_000;

/// What stands between `%` and the letter.
#[derive(Default)]
struct Flags {
    minus: bool,
    plus: bool,
    zero: bool,
    space: bool,
    sharp: bool,
    width: usize,
    precision: Option<usize>,
}

/// Formats as Go does, down to its notes on wrong arguments, such as `%!d(string=hi)`.
pub(super) fn printf(format: &str, arguments: &[Value]) -> String {
    let mut out = String::new();
    let mut next = 0;
    let mut rest = format;
    while let Some(at) = rest.find('%') {
        out.push_str(&rest[..at]);
        rest = &rest[at + 1..];
        let flags = read_flags(&mut rest);
        let Some(verb) = rest.chars().next() else {
            out.push_str("%!(NOVERB)");
            return out;
        };
        rest = &rest[verb.len_utf8()..];
        if verb == '%' {
            out.push('%');
            continue;
        }
        match arguments.get(next) {
            Some(value) => out.push_str(&pad(show(value, verb, &flags), &flags)),
            None => out.push_str(&format!("%!{verb}(MISSING)")),
        }
        next += 1;
    }
    out.push_str(rest);
    if next < arguments.len() {
        let extra: Vec<String> = arguments[next..]
            .iter()
            .map(|value| format!("{}={value}", value.type_name()))
            .collect();
        out.push_str(&format!("%!(EXTRA {})", extra.join(", ")));
    }
    out
}

fn read_flags(rest: &mut &str) -> Flags {
    let mut flags = Flags::default();
    while let Some(flag) = rest.chars().next() {
        match flag {
            '-' => flags.minus = true,
            '+' => flags.plus = true,
            '0' => flags.zero = true,
            ' ' => flags.space = true,
            '#' => flags.sharp = true,
            _ => break,
        }
        *rest = &rest[1..];
    }
    flags.width = read_number(rest).unwrap_or_default();
    if let Some(tail) = rest.strip_prefix('.') {
        *rest = tail;
        flags.precision = Some(read_number(rest).unwrap_or_default());
    }
    flags
}

fn read_number(rest: &mut &str) -> Option<usize> {
    let digits = rest.len() - rest.trim_start_matches(|c: char| c.is_ascii_digit()).len();
    let (number, tail) = rest.split_at(digits);
    *rest = tail;
    (digits > 0).then(|| number.parse().map_or(WIDEST, |number: usize| number.min(WIDEST)))
}

fn pad(text: String, flags: &Flags) -> String {
    let missing = flags.width.saturating_sub(text.chars().count());
    if missing == 0 {
        return text;
    }
    if flags.minus {
        return text + &" ".repeat(missing);
    }
    let is_number = text.ends_with(|c: char| c.is_ascii_hexdigit());
    if !flags.zero || !is_number {
        return " ".repeat(missing) + &text;
    }
    let sign = usize::from(text.starts_with(['-', '+']));
    let (sign, digits) = text.split_at(sign);
    format!("{sign}{}{digits}", "0".repeat(missing))
}

fn show(value: &Value, verb: char, flags: &Flags) -> String {
    let sign = |text: String| match flags {
        _ if text.starts_with(['-', '+']) => text,
        Flags { plus: true, .. } => format!("+{text}"),
        Flags { space: true, .. } => format!(" {text}"),
        _ => text,
    };
    let cut = |text: &str| match flags.precision {
        Some(longest) => text.chars().take(longest).collect(),
        None => text.to_owned(),
    };
    match (verb, value) {
        ('v', Value::Float(number)) if flags.precision.is_none() => sign(format_float(*number)),
        ('v', Value::Int(number)) => sign(number.to_string()),
        ('v', Value::Nil) => "<nil>".to_owned(),
        ('s', Value::Nil) => "%!s(<nil>)".to_owned(),
        ('v', _) if !matches!(value, Value::Float(_)) => cut(&value.to_string()),
        ('s', Value::Text(_) | Value::Html(_) | Value::Time(_) | Value::Duration(_)) => {
            cut(&value.to_string())
        }
        ('s', Value::List(_) | Value::Map(_)) => value.to_string(),
        ('q', Value::Text(text) | Value::Html(text)) => quorate_query::parse::quote(cut(text).as_bytes()),
        ('x' | 'X', Value::Text(text)) => {
            let hex: String = text.bytes().map(|byte| format!("{byte:02x}")).collect();
            if verb == 'X' { hex.to_uppercase() } else { hex }
        }
        ('t', Value::Bool(truth)) => truth.to_string(),
        ('T', _) => value.type_name().to_owned(),
        (_, Value::Int(number)) => match integer(*number, verb, flags) {
            Some(text) => sign(text),
            None => mismatch(value, verb),
        },
        (_, Value::Duration(nanoseconds)) if verb == 'd' => sign(nanoseconds.to_string()),
        (_, Value::Float(number)) => match float(*number, verb, flags.precision) {
            Some(text) => sign(text),
            None => mismatch(value, verb),
        },
        _ => mismatch(value, verb),
    }
}

fn integer(number: i64, verb: char, flags: &Flags) -> Option<String> {
    let sign = if number < 0 { "-" } else { "" };
    let all = number.unsigned_abs();
    Some(match verb {
        'd' => number.to_string(),
        'x' => format!("{sign}{}{all:x}", if flags.sharp { "0x" } else { "" }),
        'X' => format!("{sign}{}{all:X}", if flags.sharp { "0X" } else { "" }),
        'o' => format!("{sign}{all:o}"),
        'b' => format!("{sign}{all:b}"),
        'c' => u32::try_from(number)
            .ok()
            .and_then(char::from_u32)
            .unwrap_or(char::REPLACEMENT_CHARACTER)
            .to_string(),
        _ => return None,
    })
}

fn float(number: f64, verb: char, precision: Option<usize>) -> Option<String> {
    let decimals = precision.unwrap_or(6);
    Some(match verb {
        'f' | 'F' => match special(number) {
            Some(text) => text.to_owned(),
            None => format!("{number:.decimals$}"),
        },
        'e' => format_exponent(number, decimals),
        'E' => format_exponent(number, decimals).to_uppercase(),
        'g' | 'G' | 'v' => match precision {
            Some(digits) => format_significant(number, digits),
            None => format_float(number),
        },
        _ => return None,
    })
}

fn mismatch(value: &Value, verb: char) -> String {
    format!("%!{verb}({}={value})", value.type_name())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_as_go_does() {
        let text = |text: &str| Value::from(text);
        for (format, arguments, expected) in [
            ("%s is %d%%", vec![text("disk"), Value::Int(90)], "disk is 90%"),
            (
                "%.2f|%8.3f|%-6d|%06d",
                vec![
                    Value::Float(1.005),
                    Value::Float(-2.5),
                    Value::Int(7),
                    Value::Int(-42),
                ],
                "1.00|  -2.500|7     |-00042",
            ),
            (
                "%v %v %v",
                vec![Value::Float(1e6), Value::Bool(true), text("x")],
                "1e+06 true x",
            ),
            (
                "%q %x %X",
                vec![text("a\"b"), text("hi"), Value::Int(255)],
                r#""a\"b" 6869 FF"#,
            ),
            ("%d", vec![text("hi")], "%!d(string=hi)"),
            ("%d", vec![Value::Float(1.5)], "%!d(float64=1.5)"),
            ("%s %s", vec![text("a")], "a %!s(MISSING)"),
            ("a", vec![Value::Int(1)], "a%!(EXTRA int=1)"),
            (
                "%.3s|%5s|%e",
                vec![text("abcdef"), text("é"), Value::Float(1234.5)],
                "abc|    é|1.234500e+03",
            ),
            ("100%", vec![], "100%!(NOVERB)"),
        ] {
            assert_eq!(printf(format, &arguments), expected, "{format}");
        }
    }
}
