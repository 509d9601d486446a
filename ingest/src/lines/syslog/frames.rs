//! Finds the messages in a connection. As RFC 6587 describes, each frame either begins with its length or ends with a newline.

/// The maximum size of a message. A longer message is truncated.
pub const MAX_FRAME_BYTES: usize = 256 << 10;
/// The maximum number of digits in a frame's length prefix. A longer number is not treated as a length.
const MAX_DIGITS: usize = 9;
/// The largest buffer that is kept and reused for the next message.
const KEPT_BYTES: usize = 4 << 10;

#[derive(Debug, Clone, Copy, Default)]
enum State {
    /// At the start of a frame, where the bytes read so far may still turn out to be a length prefix.
    #[default]
    Start,
    /// Within a frame that began with its length. Holds the number of bytes that are still to come.
    Counted(usize),
    UntilLineEnd,
}

/// Splits the bytes of one connection into messages. A message may be spread over any number of reads.
#[derive(Debug, Default)]
pub struct Framer {
    state: State,
    message: Vec<u8>,
    cut_bytes: usize,
}

impl Framer {
    /// Consumes `input` up to the end of one message, and returns the rest. If a message is complete, calls `found`
    /// with that message and with the number of bytes that were cut from its end. An incomplete message is buffered for
    /// the next call.
    pub fn read<'a>(&mut self, mut input: &'a [u8], found: impl FnOnce(&[u8], usize)) -> &'a [u8] {
        while let Some(&byte) = input.first() {
            let (taken, skipped, is_whole) = match self.state {
                State::Start => {
                    input = &input[usize::from(self.begin(byte))..];
                    continue;
                }
                State::Counted(left) => {
                    let taken = left.min(input.len());
                    self.state = State::Counted(left - taken);
                    (taken, 0, taken == left)
                }
                // NUL ends a message too, because Python's SysLogHandler and some devices use it instead of a newline.
                State::UntilLineEnd => match memchr::memchr2(b'\n', 0, input) {
                    Some(end) => (end, 1, true),
                    None => (input.len(), 0, false),
                },
            };
            let kept = taken.min(MAX_FRAME_BYTES - self.message.len());
            self.message.extend_from_slice(&input[..kept]);
            self.cut_bytes = self.cut_bytes.saturating_add(taken - kept);
            input = &input[taken + skipped..];
            if is_whole {
                self.finish(found);
                break;
            }
        }
        input
    }

    /// Ends the current message, if one has begun. If the message is shorter than its declared length, the missing
    /// bytes count as cut.
    pub fn finish(&mut self, found: impl FnOnce(&[u8], usize)) {
        let missing = match self.state {
            State::Counted(left) => left,
            State::Start | State::UntilLineEnd => 0,
        };
        if !self.message.is_empty() {
            found(&self.message, self.cut_bytes.saturating_add(missing));
        }
        self.message.clear();
        self.message.shrink_to(KEPT_BYTES);
        self.state = State::Start;
        self.cut_bytes = 0;
    }

    /// Examines a byte at the start of a frame. Returns whether the byte was consumed.
    fn begin(&mut self, byte: u8) -> bool {
        match (&self.message[..], byte) {
            ([], b'\n' | b'\r' | 0) => return true,
            // A message without a priority may begin with a number too. So the number counts as a length only if a
            // space and the `<` of a priority follow.
            ([digits @ .., b' '], b'<') => {
                let add = |length: usize, digit: &u8| length * 10 + usize::from(digit - b'0');
                self.state = State::Counted(digits.iter().fold(0, add));
                self.message.clear();
                return false;
            }
            ([.., b' '], _) => {}
            ([], b'1'..=b'9') | ([_, ..], b' ') => {
                self.message.push(byte);
                return true;
            }
            ([_, ..], b'0'..=b'9') if self.message.len() < MAX_DIGITS => {
                self.message.push(byte);
                return true;
            }
            _ => {}
        }
        self.state = State::UntilLineEnd;
        false
    }
}
