//! `fmt.Sprintf` for the values of templates.

use quorate_series::number::{format_number, non_finite};

use crate::budget::{Budget, Writer, shown};
use crate::error::ExecError;
use crate::go::{format_exponent, format_significant};
use crate::value::{Map, MapKind, Value};

/// The largest width or precision that Go accepts.
const WIDEST: usize = 1_000_000;
/// The cap on a float's precision. It is needed because Rust's own limit on precision is far below [`WIDEST`]. No float
/// has a nonzero digit after this many decimal places.
const MAX_DECIMALS: usize = 1_100;

/// The part of a directive between `%` and the verb.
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

struct Printer<'a, 'b> {
    rest: &'a str,
    arguments: &'a [Value],
    next: usize,
    /// Whether the format has used an explicit argument index `[n]`. If so, unused arguments are not an error.
    reordered: bool,
    /// Whether the argument index `[n]` of the current verb refers to no argument.
    bad_index: bool,
    out: Writer<'b>,
}

/// Formats as Go does, including the error markers that Go writes for wrong arguments, such as `%!d(string=hi)`.
pub(crate) fn printf(format: &str, arguments: &[Value], budget: &mut Budget) -> Result<String, ExecError> {
    budget.work(format.len())?;
    let mut printer = Printer {
        rest: format,
        arguments,
        next: 0,
        reordered: false,
        bad_index: false,
        out: Writer::new(budget),
    };
    while let Some((before, after)) = printer.rest.split_once('%') {
        printer.out.push(before)?;
        printer.rest = after;
        printer.verb()?;
    }
    let Printer {
        rest,
        next,
        reordered,
        mut out,
        ..
    } = printer;
    out.push(rest)?;
    if !reordered && next < arguments.len() {
        for (at, value) in arguments[next..].iter().enumerate() {
            out.push(if at == 0 { "%!(EXTRA " } else { ", " })?;
            typed(value, &mut out)?;
        }
        out.push(")")?;
    }
    Ok(out.finish())
}

impl Printer<'_, '_> {
    fn accept(&mut self, wanted: char) -> bool {
        let after = self.rest.strip_prefix(wanted);
        self.rest = after.unwrap_or(self.rest);
        after.is_some()
    }

    fn verb(&mut self) -> Result<(), ExecError> {
        self.bad_index = false;
        let flags = self.flags()?;
        self.index();
        let Some(verb) = self.rest.chars().next() else {
            return self.out.push("%!(NOVERB)");
        };
        self.accept(verb);
        match self.arguments.get(self.next) {
            _ if verb == '%' => self.out.push("%"),
            _ if self.bad_index => self.out.show(format_args!("%!{verb}(BADINDEX)")),
            None => self.out.show(format_args!("%!{verb}(MISSING)")),
            Some(value) => {
                self.next += 1;
                show(value, verb, &flags, &mut self.out)
            }
        }
    }

    fn flags(&mut self) -> Result<Flags, ExecError> {
        let after = self.rest.trim_start_matches(['-', '+', '0', ' ', '#']);
        let given = &self.rest[..self.rest.len() - after.len()];
        self.rest = after;
        let width = self.number("%!(BADWIDTH)")?.unwrap_or_default();
        let mut flags = Flags {
            minus: given.contains('-') || width < 0,
            plus: given.contains('+'),
            zero: given.contains('0'),
            space: given.contains(' '),
            sharp: given.contains('#'),
            width: width.unsigned_abs(),
            precision: None,
        };
        if self.accept('.') {
            let precision = self.number("%!(BADPREC)")?;
            flags.precision = precision.and_then(|precision| usize::try_from(precision).ok());
        }
        Ok(flags)
    }

    /// Parses a width or a precision, which is either digits or a `*` that takes the number from an argument. Returns 0
    /// if neither follows. If the number is invalid or too large, it writes `complaint` to the output and returns
    /// `None`.
    fn number(&mut self, complaint: &str) -> Result<Option<isize>, ExecError> {
        self.index();
        let number = if self.accept('*') {
            let argument = self.arguments.get(self.next);
            self.next += usize::from(argument.is_some());
            argument
                .and_then(Value::as_integer)
                .and_then(|number| isize::try_from(number).ok())
        } else {
            match self.digits() {
                "" => Some(0),
                digits => digits.parse().ok(),
            }
        };
        let number = number.filter(|number: &isize| number.unsigned_abs() <= WIDEST);
        if number.is_none() {
            self.out.push(complaint)?;
        }
        Ok(number)
    }

    fn digits(&mut self) -> &str {
        let after = self.rest.trim_start_matches(|c: char| c.is_ascii_digit());
        let digits = &self.rest[..self.rest.len() - after.len()];
        self.rest = after;
        digits
    }

    /// Parses `[n]`, which chooses the next argument.
    fn index(&mut self) {
        if !self.accept('[') {
            return;
        }
        self.reordered = true;
        let number = self.digits().parse::<usize>();
        match (number, self.accept(']')) {
            (Ok(number), true) if (1..=self.arguments.len()).contains(&number) => self.next = number - 1,
            _ => self.bad_index = true,
        }
    }
}

/// Formats a value with a verb. For a list or a map, the verb applies to each item.
fn show(value: &Value, verb: char, flags: &Flags, out: &mut Writer<'_>) -> Result<(), ExecError> {
    let as_text = value.has_string_method() && matches!(verb, 'v' | 's' | 'q' | 'x' | 'X');
    match value {
        _ if as_text || verb == 'T' => scalar(value, verb, flags, out),
        Value::List(list) => {
            out.push("[")?;
            for (at, item) in list.items.iter().enumerate() {
                out.push(if at == 0 { "" } else { " " })?;
                show(item, verb, flags, out)?;
            }
            out.push("]")
        }
        Value::Map(map) => entries(map, verb, flags, out),
        _ => scalar(value, verb, flags, out),
    }
}

fn entries(map: &Map, verb: char, flags: &Flags, out: &mut Writer<'_>) -> Result<(), ExecError> {
    let is_struct = matches!(map.kind, MapKind::Struct(_));
    out.push(if is_struct { "{" } else { "map[" })?;
    for (at, (name, value)) in map.in_order().enumerate() {
        out.push(if at == 0 { "" } else { " " })?;
        if !is_struct {
            scalar(&name.into(), verb, flags, out)?;
            out.push(":")?;
        } else if verb == 'v' && (flags.plus || flags.sharp) {
            out.show(format_args!("{name}:"))?;
        }
        show(value, verb, flags, out)?;
    }
    out.push(if is_struct { "}" } else { "]" })
}

fn scalar(value: &Value, verb: char, flags: &Flags, out: &mut Writer<'_>) -> Result<(), ExecError> {
    out.room_for(flags.width + flags.precision.unwrap_or_default())?;
    let is_text = value.as_text().is_some() || value.has_string_method();
    let made = match (value, verb) {
        (Value::Nil, 'v' | 'T') => Some(pad("<nil>", flags)),
        (_, 'T') => Some(pad(value.type_name(), flags)),
        (Value::Bool(truth), 't' | 'v') => Some(pad(&truth.to_string(), flags)),
        (_, 'v' | 's' | 'q' | 'x' | 'X') if is_text => {
            let whole = shown(value, out.budget)?;
            // Quoting turns one byte into at most four.
            out.room_for(if verb == 's' { 1 } else { 4 } * whole.len())?;
            Some(pad(&text(&whole, verb, flags), flags))
        }
        (Value::Float(number), _) => float(*number, verb, flags),
        _ => value.as_integer().and_then(|number| integer(number, verb, flags)),
    };
    if let Some(made) = made {
        return out.push(&made);
    }
    out.show(format_args!("%!{verb}("))?;
    let is_plain =
        value.as_text().is_some() || matches!(value, Value::Int(_) | Value::Float(_) | Value::Bool(_));
    if is_plain && verb != 'v' {
        // Go applies the width and the precision to the value in its error marker too.
        out.show(format_args!("{}=", value.type_name()))?;
        scalar(
            value,
            'v',
            &Flags {
                sharp: false,
                ..*flags
            },
            out,
        )?;
    } else {
        typed(value, out)?;
    }
    out.push(")")
}

fn typed(value: &Value, out: &mut Writer<'_>) -> Result<(), ExecError> {
    match value {
        Value::Nil => out.push("<nil>"),
        _ => out.show(format_args!("{}={value}", value.type_name())),
    }
}

fn pad(text: &str, flags: &Flags) -> String {
    let missing = flags.width.saturating_sub(text.chars().count());
    if flags.minus {
        return text.to_owned() + &" ".repeat(missing);
    }
    (if flags.zero { "0" } else { " " }).repeat(missing) + text
}

/// Adds the sign and the padding. Zeros go after the sign, and spaces before it.
fn signed(is_negative: bool, digits: &str, verb: char, flags: &Flags) -> String {
    let sign = match flags {
        _ if is_negative => "-",
        Flags { plus: true, .. } if verb != 'v' => "+",
        Flags { space: true, .. } => " ",
        _ => "",
    };
    let missing = flags.width.saturating_sub(sign.len() + digits.len());
    let zeros = if flags.zero && !flags.minus { missing } else { 0 };
    pad(&format!("{sign}{}{digits}", "0".repeat(zeros)), flags)
}

fn text(whole: &str, verb: char, flags: &Flags) -> String {
    let end = flags
        .precision
        .and_then(|longest| whole.char_indices().nth(longest));
    let text = end.map_or(whole, |(at, _)| &whole[..at]);
    match verb {
        'x' => text.bytes().map(|byte| format!("{byte:02x}")).collect(),
        'X' => text.bytes().map(|byte| format!("{byte:02X}")).collect(),
        _ if verb == 'q' || (verb == 'v' && flags.sharp) => quorate_series::quote::quote(text.as_bytes()),
        _ => text.to_owned(),
    }
}

fn integer(number: i64, verb: char, flags: &Flags) -> Option<String> {
    let all = number.unsigned_abs();
    let character = u32::try_from(number).ok().and_then(char::from_u32);
    let character = character.unwrap_or(char::REPLACEMENT_CHARACTER);
    let (prefix, digits) = match verb {
        'd' | 'v' => ("", all.to_string()),
        'x' => ("0x", format!("{all:x}")),
        'X' => ("0X", format!("{all:X}")),
        'o' => ("0", format!("{all:o}")),
        'b' => ("0b", format!("{all:b}")),
        'c' => return Some(pad(&character.to_string(), flags)),
        'q' => return Some(pad(&format!("{character:?}"), flags)),
        'U' => return Some(pad(&format!("U+{number:04X}"), flags)),
        _ => return None,
    };
    let prefix = if flags.sharp { prefix } else { "" };
    let zeros = "0".repeat(flags.precision.unwrap_or_default().saturating_sub(digits.len()));
    let flags = Flags {
        zero: flags.zero && flags.precision.is_none(),
        ..*flags
    };
    Some(signed(
        number < 0,
        &format!("{prefix}{zeros}{digits}"),
        verb,
        &flags,
    ))
}

fn float(number: f64, verb: char, flags: &Flags) -> Option<String> {
    let precision = flags.precision.map(|precision| precision.min(MAX_DECIMALS));
    let size = number.abs();
    let decimals = precision.unwrap_or(6);
    let digits = match verb {
        'f' | 'F' => format!("{size:.decimals$}"),
        'e' | 'E' => format_exponent(size, decimals),
        'g' | 'G' | 'v' => {
            precision.map_or_else(|| format_number(size), |digits| format_significant(size, digits))
        }
        _ => return None,
    };
    if let Some(word) = non_finite(number) {
        return Some(pad(
            word,
            &Flags {
                zero: false,
                ..*flags
            },
        ));
    }
    let digits = if verb.is_ascii_uppercase() {
        digits.to_uppercase()
    } else {
        digits
    };
    Some(signed(number.is_sign_negative(), &digits, verb, flags))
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
            ("%.2f", vec![text("node_exp")], "%!f(string=no)"),
            ("%3s", vec![Value::Int(7)], "%!s(int=  7)"),
            ("%s %s", vec![text("a")], "a %!s(MISSING)"),
            ("a", vec![Value::Int(1)], "a%!(EXTRA int=1)"),
            (
                "%.3s|%5s|%e",
                vec![text("abcdef"), text("é"), Value::Float(1234.5)],
                "abc|    é|1.234500e+03",
            ),
            ("100%", vec![], "100%!(NOVERB)"),
        ] {
            let mut budget = Budget::new(crate::budget::Bounds::default());
            assert_eq!(
                printf(format, &arguments, &mut budget).unwrap(),
                expected,
                "{format}"
            );
        }
    }
}
