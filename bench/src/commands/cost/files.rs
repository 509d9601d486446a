//! The disk space of a stopped server, broken down by the purpose of its files.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use anyhow::Result;

use crate::servers::Product;

/// How many bytes at the end of a RocksDB table are read to find its properties, which are not compressed.
const TABLE_TAIL_BYTES: usize = 16 << 10;
/// The bytes that identify a table of a Raft column family. They are the end of the property name
/// `rocksdb.column.family.name`, followed by the start of its value, which is `raft-entries` or `raft-state`.
const RAFT_FAMILY: &[u8] = b"nameraft-";

/// Disk space by purpose. The figures are allocated bytes, so preallocated space counts too.
#[derive(Debug, Default)]
pub(crate) struct Space {
    /// Samples and index.
    pub(crate) data_bytes: u64,
    /// Write-ahead and Raft logs, whose size doesn't grow with the retention.
    pub(crate) log_bytes: u64,
    /// Caches, settings and the server's own output.
    pub(crate) other_bytes: u64,
}

#[derive(Debug, PartialEq, Eq)]
enum Purpose {
    Data,
    Log,
    Other,
}

impl Space {
    /// Counts all files below the data directory of a product.
    pub(crate) fn of(product: Product, root: &Path) -> Result<Space> {
        let mut space = Space::default();
        let mut directories = vec![root.to_owned()];
        while let Some(directory) = directories.pop() {
            for entry in std::fs::read_dir(directory)? {
                let entry = entry?;
                let path = entry.path();
                let metadata = entry.metadata()?;
                if metadata.is_dir() {
                    directories.push(path);
                    continue;
                }
                let bytes = metadata.blocks() * 512;
                match purpose(product, root, &path)? {
                    Purpose::Data => space.data_bytes += bytes,
                    Purpose::Log => space.log_bytes += bytes,
                    Purpose::Other => space.other_bytes += bytes,
                }
            }
        }
        Ok(space)
    }
}

fn purpose(product: Product, root: &Path, file: &Path) -> Result<Purpose> {
    let below = file.strip_prefix(root)?;
    let has_extension = |wanted: &str| file.extension().is_some_and(|extension| extension == wanted);
    Ok(match product {
        // A snapshot has all samples as blocks, also those that were still in the head.
        Product::Prometheus if below.starts_with("snapshots") => Purpose::Data,
        Product::Prometheus if below.starts_with("wal") || below.starts_with("chunks_head") => Purpose::Log,
        Product::VictoriaMetrics if below.starts_with("data") || below.starts_with("indexdb") => {
            Purpose::Data
        }
        Product::Prometheus | Product::VictoriaMetrics => Purpose::Other,
        _ if has_extension("log") || below.iter().any(|name| name == "journal") => Purpose::Log,
        _ if has_extension("sst") && is_raft_table(file)? => Purpose::Log,
        _ if has_extension("sst") => Purpose::Data,
        _ => Purpose::Other,
    })
}

fn is_raft_table(file: &Path) -> Result<bool> {
    let table = std::fs::read(file)?;
    let tail = &table[table.len().saturating_sub(TABLE_TAIL_BYTES)..];
    Ok(tail.windows(RAFT_FAMILY.len()).any(|bytes| bytes == RAFT_FAMILY))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_tables_of_the_raft_log_are_not_data() {
        let directory = tempfile::tempdir().unwrap();
        let mut options = rocksdb::Options::default();
        options.create_if_missing(true);
        options.create_missing_column_families(true);
        let families = [quorate_raft_log::ENTRIES_CF, quorate_storage::CF_CHUNKS];
        let db = rocksdb::DB::open_cf(&options, directory.path(), families).unwrap();
        for name in families {
            let family = db.cf_handle(name).unwrap();
            db.put_cf(&family, b"key", b"value").unwrap();
            db.flush_cf(&family).unwrap();
        }
        let tables = db.live_files().unwrap();
        assert_eq!(tables.len(), 2);
        for table in tables {
            let file = directory.path().join(table.name.trim_start_matches('/'));
            let is_log = table.column_family_name == quorate_raft_log::ENTRIES_CF;
            let expected = if is_log { Purpose::Log } else { Purpose::Data };
            assert_eq!(
                purpose(Product::Quorate, directory.path(), &file).unwrap(),
                expected
            );
        }
    }

    #[test]
    fn files_are_distinguished_by_their_path() {
        let root = Path::new("/data");
        for (product, file, expected) in [
            (Product::Quorate, "node-1/data/db/journal/1", Purpose::Log),
            (Product::Quorate, "node-1/data/db/000004.log", Purpose::Log),
            (Product::Quorate, "node-1/log", Purpose::Other),
            (Product::Prometheus, "snapshots/1/2/index", Purpose::Data),
            (Product::Prometheus, "wal/00000000", Purpose::Log),
            (Product::VictoriaMetrics, "indexdb/1/items.bin", Purpose::Data),
            (
                Product::VictoriaMetrics,
                "cache/metricName_tsid/data",
                Purpose::Other,
            ),
        ] {
            assert_eq!(
                purpose(product, root, &root.join(file)).unwrap(),
                expected,
                "{file}"
            );
        }
    }
}
