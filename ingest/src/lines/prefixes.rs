//! Parses the prefixes of syslog messages, which also appear in the files that syslog daemons write.

use crate::push::scan;

/// The largest valid syslog priority. It combines the last facility with the least severe level.
const MAX_PRIORITY: u64 = 191;
/// The maximum length of a Cisco mnemonic. A longer word is not treated as a mnemonic.
const MAX_MNEMONIC_BYTES: usize = 255;

/// Splits a text that begins with a priority, such as `<11>`, into that number and the rest.
#[inline]
pub(super) fn split_priority(text: &[u8]) -> Option<(u64, &[u8])> {
    let rest = text.strip_prefix(b"<")?;
    let length = rest.iter().take(4).position(|byte| *byte == b'>')?;
    let priority = scan::digits(&rest[..length]).filter(|priority| *priority <= MAX_PRIORITY)?;
    Some((priority, &rest[length + 1..]))
}

/// Returns the mnemonic at the start of a Cisco message, which names the kind of the message. An example is
/// `LINK-3-UPDOWN` in `%LINK-3-UPDOWN: Interface…`.
pub(super) fn mnemonic(text: &[u8]) -> Option<&[u8]> {
    let is_allowed = |byte: &&u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
    let text = text.strip_prefix(b"%")?;
    let (name, rest) = text.split_at(text.iter().take_while(is_allowed).count());
    let has_form = rest.trim_ascii_start().starts_with(b":") && name.contains(&b'-');
    (has_form && name.len() <= MAX_MNEMONIC_BYTES).then_some(name)
}
