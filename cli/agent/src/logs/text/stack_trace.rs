//! Recognizes the lines that continue a stack trace of Java, Python, Go, Node.js, .NET, Ruby or Rust.

use memchr::memmem;
use quorate_ingest::lines::{colour_length, without_colours};

/// The kind of line that the text joined so far ends with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Trace {
    /// An ordinary line, which a trace may follow.
    None,
    /// Stack frames, which may have any indented lines between them.
    Frames,
    /// The header of a Rust panic, whose message is on the next line.
    Header,
    /// Python's frames, after which the exception follows without indentation.
    Python,
    /// The sentence that Python prints between two chained tracebacks.
    Chained,
    /// Go's frames, in which the lines with function names are not indented.
    Go,
}

const FRAMES: [&[u8]; 8] = [
    EXCEPTION_GROUP,
    b"at ",
    b"... ",
    b"from ",
    b"--->",
    b"--- End of",
    b"Suppressed:",
    b"Caused by:",
];
const UNINDENTED: [&[u8]; 7] = [
    b"Caused by:",
    b"--- End of",
    b"stack backtrace:",
    b"Stack backtrace:",
    b"note: run with `RUST_BACKTRACE",
    b"note: Some details are omitted",
    b"Node.js v",
];
const CHAINS: [&[u8]; 2] = [
    b"During handling of the above exception",
    b"The above exception was the direct cause",
];
/// The start of the traceback of a Python exception group. Python indents all lines of such a traceback.
const EXCEPTION_GROUP: &[u8] = b"+ Exception Group Traceback";
const TRACEBACK: &[u8] = b"Traceback (most recent call last)";

impl Trace {
    /// Returns the state after the first line of a text.
    #[inline]
    pub(super) fn after_first(line: &[u8]) -> Trace {
        let line = uncoloured(line);
        match line.first() {
            Some(b'T') if line.starts_with(TRACEBACK) => Trace::Python,
            Some(b' ') if line.trim_ascii_start().starts_with(EXCEPTION_GROUP) => Trace::Frames,
            Some(b'p' | b'f') if starts_with_any(line, &[b"panic: ", b"fatal error: "]) => Trace::Go,
            Some(b'g') if is_goroutine(line) => Trace::Go,
            Some(b't') if line.starts_with(b"thread '") && memmem::find(line, b" panicked at ").is_some() => {
                if line.ends_with(b":") {
                    Trace::Header
                } else {
                    Trace::Frames
                }
            }
            _ => Trace::None,
        }
    }

    /// Returns the state after `line`, or `None` if the line begins a new text. `line` must not be blank.
    #[inline]
    pub(super) fn after(self, line: &[u8]) -> Option<Trace> {
        let line = uncoloured(line);
        match (self, *line.first()?) {
            (Trace::Header, _) => Some(Trace::Frames),
            // This is the fast path: nearly all ordinary lines begin with a time or are JSON, and so start a new text.
            (Trace::None, b'0'..=b'9' | b'{' | b'[' | b'<') => None,
            (Trace::None, b' ' | b'\t') => {
                let frame = line.trim_ascii_start();
                (starts_with_any(frame, &FRAMES) || is_ruby_frame(frame)).then_some(Trace::Frames)
            }
            (_, b' ' | b'\t') => Some(self),
            _ => self.after_unindented(line),
        }
    }

    fn after_unindented(self, line: &[u8]) -> Option<Trace> {
        let first_word = line.split(|byte| matches!(byte, b' ' | b':')).next()?;
        if line.starts_with(TRACEBACK) {
            return matches!(self, Trace::None | Trace::Chained).then_some(Trace::Python);
        }
        if starts_with_any(line, &CHAINS) {
            return Some(Trace::Chained);
        }
        if is_goroutine(line) {
            return Some(Trace::Go);
        }
        let continues = match self {
            Trace::Python => is_name(first_word),
            Trace::Go => {
                let is_call = line.ends_with(b")") && first_word.contains(&b'(');
                let others: [&[u8]; 4] = [b"created by ", b"[signal ", b"exit status ", b"runtime stack:"];
                return (is_call || starts_with_any(line, &others)).then_some(Trace::Go);
            }
            Trace::None => is_exception(first_word),
            _ => line == b"}",
        };
        (continues || starts_with_any(line, &UNINDENTED) || is_ruby_frame(line)).then_some(Trace::Frames)
    }
}

/// Strips the colour codes from a line that has a single colour from start to end. Other lines are returned unchanged,
/// because a coloured level at their start could be mistaken for an exception or an indented frame.
#[inline]
fn uncoloured(line: &[u8]) -> &[u8] {
    let mut rest = line;
    while let Some(length) = colour_length(rest) {
        rest = &rest[length..];
    }
    if rest.len() == line.len() {
        return line;
    }
    let text = without_colours(rest);
    let is_whole = !text.is_empty() && without_colours(&rest[text.len()..]).is_empty();
    if is_whole { text } else { line }
}

fn starts_with_any(line: &[u8], starts: &[&[u8]]) -> bool {
    starts.iter().any(|start| line.starts_with(start))
}

fn is_goroutine(line: &[u8]) -> bool {
    line.starts_with(b"goroutine ") && line.ends_with(b"]:")
}

fn is_name(word: &[u8]) -> bool {
    let is_part =
        |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'.' | b'_' | b'$' | b'<' | b'>');
    word.first().is_some_and(|first| !first.is_ascii_digit()) && word.iter().all(is_part)
}

/// Whether `word` is an exception class with its package, as the loggers of Java and .NET print it below their message.
fn is_exception(word: &[u8]) -> bool {
    let endings: [&[u8]; 3] = [b"Exception", b"Error", b"Throwable"];
    endings.iter().any(|ending| word.ends_with(ending)) && word.contains(&b'.') && is_name(word)
}

fn is_ruby_frame(line: &[u8]) -> bool {
    line.ends_with(b"'") && memmem::find(line, b".rb:").is_some() && memmem::find(line, b":in ").is_some()
}
