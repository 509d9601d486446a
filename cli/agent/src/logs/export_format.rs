//! Reads systemd's journal export format as it arrives.

/// The journal fields that the agent uses. `journalctl` always prints the first two, even if they aren't requested.
pub(super) const FIELDS: [&str; 8] = [
    "__CURSOR",
    "__REALTIME_TIMESTAMP",
    "MESSAGE",
    "PRIORITY",
    "SYSLOG_IDENTIFIER",
    "_SYSTEMD_UNIT",
    "_COMM",
    "_PID",
];
/// The size limit of a value. The rest of a longer value is dropped.
const MAX_VALUE_BYTES: usize = 2 << 20;
/// The size limit of a field name. systemd's own limit is 64 bytes.
const MAX_NAME_BYTES: usize = 256;

/// The values of [`FIELDS`] in one entry.
#[derive(Default)]
pub(super) struct Entry {
    pub values: [Vec<u8>; FIELDS.len()],
    pub is_truncated: bool,
}

#[derive(Default, Clone, Copy)]
enum Within {
    #[default]
    Name,
    Text,
    /// Within the length prefix of a binary value. Holds the length so far, and how many of its bytes have been read.
    Length(u64, u32),
    /// Within a binary value, with this many bytes left. A newline follows the value.
    Binary(u64),
}

#[derive(Default)]
pub(super) struct Decoder {
    within: Within,
    name: Vec<u8>,
    field: Option<usize>,
    entry: Entry,
}

impl Decoder {
    /// Decodes `bytes`, and calls `emit` for each entry that is now complete.
    pub(super) fn feed(&mut self, mut bytes: &[u8], mut emit: impl FnMut(&Entry)) {
        while let Some(&first) = bytes.first() {
            let used = match self.within {
                Within::Name if first == b'\n' && self.name.is_empty() => {
                    emit(&self.entry);
                    self.entry.values.iter_mut().for_each(Vec::clear);
                    self.entry.is_truncated = false;
                    1
                }
                Within::Name => self.name(bytes),
                Within::Text => {
                    let end = memchr::memchr(b'\n', bytes);
                    self.append(&bytes[..end.unwrap_or(bytes.len())]);
                    self.within = end.map_or(Within::Text, |_| Within::Name);
                    end.map_or(bytes.len(), |end| end + 1)
                }
                Within::Length(length, known) => {
                    let length = length | u64::from(first) << (8 * known);
                    self.within = if known == 7 {
                        Within::Binary(length)
                    } else {
                        Within::Length(length, known + 1)
                    };
                    1
                }
                Within::Binary(0) => {
                    self.within = Within::Name;
                    1
                }
                Within::Binary(left) => {
                    let used = left.min(bytes.len() as u64);
                    self.append(&bytes[..used as usize]);
                    self.within = Within::Binary(left - used);
                    used as usize
                }
            };
            bytes = &bytes[used..];
        }
    }

    fn name(&mut self, bytes: &[u8]) -> usize {
        let end = memchr::memchr2(b'=', b'\n', bytes);
        self.name.extend_from_slice(&bytes[..end.unwrap_or(bytes.len())]);
        self.name.truncate(MAX_NAME_BYTES);
        let Some(end) = end else { return bytes.len() };
        // If a field is repeated, its first value is used.
        let field = FIELDS.iter().position(|name| name.as_bytes() == self.name);
        self.field = field.filter(|field| self.entry.values[*field].is_empty());
        self.within = if bytes[end] == b'=' {
            Within::Text
        } else {
            Within::Length(0, 0)
        };
        self.name.clear();
        end + 1
    }

    fn append(&mut self, bytes: &[u8]) {
        if let Some(value) = self.field.map(|field| &mut self.entry.values[field]) {
            let room = MAX_VALUE_BYTES - value.len();
            value.extend_from_slice(&bytes[..bytes.len().min(room)]);
            self.entry.is_truncated |= bytes.len() > room;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_and_binary_fields_are_read_in_pieces_of_any_size() {
        let export = b"__CURSOR=a\nOTHER\n\x02\0\0\0\0\0\0\0\n\n\nMESSAGE=x=1\n\n__CURSOR=b\nMESSAGE\n\x04\0\0\0\0\0\0\0y\n\nz\n\n";
        for size in 1..export.len() {
            let mut decoder = Decoder::default();
            let mut entries = Vec::new();
            for piece in export.chunks(size) {
                decoder.feed(piece, |entry| entries.push(entry.values[..3].join(&b'|')));
            }
            assert_eq!(entries, [&b"a||x=1"[..], b"b||y\n\nz"]);
        }
    }

    #[test]
    fn a_value_is_truncated_beyond_its_limit() {
        for excess in [0, 1] {
            let export = format!("MESSAGE={}\n\n", "x".repeat(MAX_VALUE_BYTES + excess));
            let mut seen = None;
            Decoder::default().feed(export.as_bytes(), |entry| {
                seen = Some((entry.values[2].len(), entry.is_truncated));
            });
            assert_eq!(seen, Some((MAX_VALUE_BYTES, excess == 1)));
        }
    }
}
