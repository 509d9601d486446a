//! Graphite's pickle protocol: Python's pickle of `[(path, (seconds, value)), …]`, in its protocols 0 to 5.
//!
//! A pickle is a program for a stack machine. This decoder implements only the instructions that make texts, numbers,
//! lists and tuples.

use std::borrow::Cow;
use std::collections::HashMap;

use super::graphite;
use super::labels::LabelSet;
use super::scan::{integer, number, split_once};
use super::sink::Sink;
use crate::DecodeError;

/// An upper bound on the bytes of memory that are allocated for each byte of a pickle. The bound is high because a
/// one-byte instruction can create a list, or add an entry to a table and make the table double in size.
pub(super) const MAX_GROWTH: usize = 112;

const CUT: &str = "it is cut short";
const MISSING: &str = "an instruction lacks its operand";

pub(super) fn decode(body: &[u8], sink: &mut Sink<'_>) -> Result<(), DecodeError> {
    let mut machine = Machine {
        rest: body,
        ..Machine::default()
    };
    let points = machine.run().map_err(|what| {
        DecodeError::Unreadable(format!(
            "invalid pickle before byte {}: {what}",
            body.len() - machine.rest.len()
        ))
    })?;
    let mut labels = LabelSet::default();
    for (position, point) in (1..).zip(&machine.lists[points]) {
        let Some((path, time, value)) = machine.point(*point) else {
            sink.settle(
                Err("expected (path, (time, value))".into()),
                ("item", position, b""),
            )?;
            continue;
        };
        // A pickle can refer to one long path many times, so charge the path to the size limit each time it is used.
        sink.spend(path.len())?;
        let outcome = graphite::point(
            sink,
            &mut labels,
            path,
            machine.number(time),
            machine.number(value),
        );
        sink.settle(outcome, ("item", position, path))?;
    }
    Ok(())
}

#[derive(Debug, Clone, Copy)]
enum Value {
    Number(f64),
    /// A text, by its index in [`Machine::texts`].
    Text(usize),
    /// A list or tuple, by its position in [`Machine::lists`].
    List(usize),
}

#[derive(Default)]
struct Machine<'a> {
    rest: &'a [u8],
    stack: Vec<Value>,
    marks: Vec<usize>,
    memo: HashMap<u64, Value>,
    texts: Vec<Cow<'a, [u8]>>,
    lists: Vec<Vec<Value>>,
}

impl<'a> Machine<'a> {
    /// Runs the pickle, and returns the index of the list that is its result.
    fn run(&mut self) -> Result<usize, &'static str> {
        loop {
            match self.take(1)?[0] {
                // STOP
                b'.' => return self.top_list(),
                // PROTO, FRAME
                0x80 => _ = self.take(1)?,
                0x95 => _ = self.take(8)?,
                // MARK
                b'(' => self.marks.push(self.stack.len()),
                // APPEND, APPENDS
                code @ (b'a' | b'e') => {
                    let items = self.pop((code == b'a').then_some(1))?;
                    let list = self.top_list()?;
                    self.lists[list].extend(items);
                }
                // PUT, BINPUT, LONG_BINPUT, MEMOIZE
                code @ (b'p' | b'q' | b'r' | 0x94) => {
                    let key = self.memo_key(code)?;
                    self.memo.insert(key, *self.stack.last().ok_or(MISSING)?);
                }
                code => {
                    let value = self.value(code)?;
                    self.stack.push(value);
                }
            }
        }
    }

    /// Carries out an instruction that makes a value.
    fn value(&mut self, code: u8) -> Result<Value, &'static str> {
        Ok(match code {
            // GET, BINGET, LONG_BINGET
            b'g' | b'h' | b'j' => {
                let key = self.memo_key(code)?;
                *self.memo.get(&key).ok_or(MISSING)?
            }
            // EMPTY_LIST, EMPTY_TUPLE; LIST, TUPLE; TUPLE1 to TUPLE3
            b']' | b')' => self.list(Some(0))?,
            b'l' | b't' => self.list(None)?,
            0x85..=0x87 => self.list(Some(usize::from(code - 0x84)))?,
            // NONE; NEWTRUE, NEWFALSE
            b'N' => Value::Number(f64::NAN),
            0x88 | 0x89 => Value::Number(f64::from(code == 0x88)),
            // INT, LONG, FLOAT
            b'I' | b'L' | b'F' => {
                let line = self.line()?;
                Value::Number(number(line.strip_suffix(b"L").unwrap_or(line)).ok_or("expected a number")?)
            }
            // BININT1, BININT2, BININT, LONG1, BINFLOAT
            b'K' => Value::Number(self.unsigned(1)? as f64),
            b'M' => Value::Number(self.unsigned(2)? as f64),
            b'J' => Value::Number(signed(self.take(4)?)?),
            0x8a => Value::Number(signed(self.counted(1)?)?),
            b'G' => Value::Number(f64::from_bits(self.unsigned(8)?.swap_bytes())),
            _ => {
                let text = self.text(code)?;
                self.texts.push(text);
                Value::Text(self.texts.len() - 1)
            }
        })
    }

    fn text(&mut self, code: u8) -> Result<Cow<'a, [u8]>, &'static str> {
        const ESCAPE: &str = "a text has a wrong escape";
        match code {
            // BINSTRING, BINBYTES and BINUNICODE, short and long
            b'U' | b'C' | 0x8c => Ok(self.counted(1)?.into()),
            b'T' | b'B' | b'X' => Ok(self.counted(4)?.into()),
            // STRING, UNICODE
            b'S' => match self.line()? {
                [b'\'', text @ .., b'\''] | [b'"', text @ .., b'"'] => {
                    Ok(unescape(text).ok_or(ESCAPE)?.into())
                }
                _ => Err("a text lacks its quotes"),
            },
            b'V' => {
                let latin_1: String = self.line()?.iter().copied().map(char::from).collect();
                Ok(unescape(latin_1.as_bytes()).ok_or(ESCAPE)?.into())
            }
            _ => Err("only texts, numbers, lists and tuples are taken"),
        }
    }

    fn memo_key(&mut self, code: u8) -> Result<u64, &'static str> {
        match code {
            b'p' | b'g' => integer(self.line()?).map(i64::cast_unsigned).ok_or(MISSING),
            b'q' | b'h' => self.unsigned(1),
            b'r' | b'j' => self.unsigned(4),
            _ => Ok(self.memo.len() as u64),
        }
    }

    /// Pops `count` values off the stack. If `count` is `None`, pops the last mark and all values that were pushed
    /// after it.
    fn pop(&mut self, count: Option<usize>) -> Result<Vec<Value>, &'static str> {
        let from = match count {
            Some(count) => self.stack.len().checked_sub(count),
            None => self.marks.pop().filter(|mark| *mark <= self.stack.len()),
        };
        Ok(self.stack.drain(from.ok_or(MISSING)?..).collect())
    }

    fn list(&mut self, count: Option<usize>) -> Result<Value, &'static str> {
        let items = self.pop(count)?;
        self.lists.push(items);
        Ok(Value::List(self.lists.len() - 1))
    }

    fn top_list(&self) -> Result<usize, &'static str> {
        match self.stack.last() {
            Some(Value::List(list)) => Ok(*list),
            _ => Err("expected a list"),
        }
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8], &'static str> {
        self.rest.split_off(..length).ok_or(CUT)
    }

    fn line(&mut self) -> Result<&'a [u8], &'static str> {
        let line;
        (line, self.rest) = split_once(self.rest, b'\n').ok_or(CUT)?;
        Ok(line)
    }

    fn unsigned(&mut self, length: usize) -> Result<u64, &'static str> {
        Ok(self
            .take(length)?
            .iter()
            .rfold(0, |sum, byte| sum << 8 | u64::from(*byte)))
    }

    /// Reads a length prefix that is `width` bytes wide, and then the bytes that it announces.
    fn counted(&mut self, width: usize) -> Result<&'a [u8], &'static str> {
        let length = self.unsigned(width)?;
        self.take(length as usize)
    }

    /// Returns the path, the time and the value of a point.
    fn point(&self, point: Value) -> Option<(&[u8], Value, Value)> {
        let pair = |value| match value {
            Value::List(list) => <[Value; 2]>::try_from(&self.lists[list][..]).ok(),
            _ => None,
        };
        let [Value::Text(path), sample] = pair(point)? else {
            return None;
        };
        pair(sample).map(|[time, value]| (&*self.texts[path], time, value))
    }

    fn number(&self, value: Value) -> Option<f64> {
        match value {
            Value::Number(value) => Some(value),
            Value::Text(text) if self.texts[text].len() <= 64 => number(&self.texts[text]),
            _ => None,
        }
    }
}

/// Decodes a little-endian number in two's complement.
fn signed(bytes: &[u8]) -> Result<f64, &'static str> {
    if bytes.len() > 16 {
        return Err("a whole number has more than 128 bits");
    }
    let sign = -i128::from(bytes.last().is_some_and(|byte| *byte >= 0x80));
    Ok(bytes.iter().rfold(sign, |sum, byte| sum << 8 | i128::from(*byte)) as f64)
}

/// Decodes a text of protocol 0, which has Python's escapes.
fn unescape(mut text: &[u8]) -> Option<Vec<u8>> {
    let mut plain = Vec::with_capacity(text.len());
    while let Some((before, rest)) = split_once(text, b'\\') {
        plain.extend_from_slice(before);
        let escape;
        (escape, text) = rest.split_first()?;
        let mut hex = |digits: usize| {
            u32::from_str_radix(std::str::from_utf8(text.split_off(..digits)?).ok()?, 16).ok()
        };
        match escape {
            b'x' => plain.push(hex(2)? as u8),
            b'u' => plain.extend(char::from_u32(hex(4)?)?.to_string().bytes()),
            b'U' => plain.extend(char::from_u32(hex(8)?)?.to_string().bytes()),
            b'n' => plain.push(b'\n'),
            b'r' => plain.push(b'\r'),
            b't' => plain.push(b'\t'),
            itself => plain.push(*itself),
        }
    }
    plain.extend_from_slice(text);
    Some(plain)
}
