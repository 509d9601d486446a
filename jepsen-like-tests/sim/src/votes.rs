//! Parses the messages in which replicas request and grant votes.

/// Parses a vote request or response. Returns the term, the candidate, and the flag after the vote, which in a response
/// says whether the vote was granted.
///
/// The format is in `docs/reference/formats.md`. A version byte is followed by the vote in postcard encoding: the term,
/// the candidate, and whether the vote is committed.
pub(crate) fn vote_message(bytes: &[u8]) -> Option<(u64, u64, bool)> {
    let (version, mut rest) = bytes.split_first()?;
    let mut varint = || -> Option<u64> {
        let mut value = 0;
        for shift in (0..64).step_by(7) {
            let (byte, after) = rest.split_first()?;
            rest = after;
            value |= u64::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                return Some(value);
            }
        }
        None
    };
    let term = varint()?;
    let candidate = varint()?;
    let flag = *rest.get(1)?;
    (*version == 1).then_some((term, candidate, flag == 1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vote_messages_are_read() {
        // version, term 300, candidate 101, not committed, granted, no log
        let bytes = [1, 0xac, 0x02, 101, 0, 1, 0];
        assert_eq!(vote_message(&bytes), Some((300, 101, true)));
        assert_eq!(vote_message(&bytes[..3]), None);
    }
}
