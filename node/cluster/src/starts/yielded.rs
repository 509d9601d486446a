//! The file `YIELDED`: when this node's cluster has [yielded](crate::Founding::yields_to) to an earlier one. So a
//! second cluster doesn't serve again just because the node with the data stops. The operator deletes it to keep that cluster.

use crate::framed;
use crate::identity::{DataDir, IdentityError};

pub(super) const FILE: &str = "YIELDED";
const MAGIC: &[u8; 4] = b"QYLD";
const VERSION: u8 = 1;

/// A damaged file counts as missing.
pub(super) fn read(dir: &DataDir) -> Result<Option<i64>, IdentityError> {
    let decoded = dir
        .read(FILE)?
        .map(|bytes| framed::decode(MAGIC, VERSION, &bytes));
    let warn = |what: &String| tracing::warn!(file = FILE, what, "the file is damaged, and is ignored");
    Ok(decoded.and_then(|decoded| decoded.inspect_err(warn).ok()))
}

pub(super) fn write(dir: &DataDir, time_ms: i64) -> Result<(), IdentityError> {
    dir.replace(FILE, framed::encode(MAGIC, VERSION, &time_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_file_keeps_its_bytes_and_damage_is_no_time() {
        let tmp = tempfile::tempdir().unwrap();
        let dir = DataDir::open(tmp.path()).unwrap();
        write(&dir, 1_000).unwrap();
        let good = dir.read(FILE).unwrap().unwrap();
        assert_eq!((&good[..5], &good[9..]), (&b"QYLD\x01"[..], &[0xd0, 0x0f][..]));
        assert_eq!(read(&dir).unwrap(), Some(1_000));
        for bit in 0..8 * good.len() {
            let mut bad = good.clone();
            bad[bit / 8] ^= 1 << (bit % 8);
            std::fs::write(tmp.path().join(FILE), bad).unwrap();
            assert_eq!(read(&dir).unwrap(), None, "{bit}");
        }
    }
}
