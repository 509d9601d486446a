//! The database of a node that does not run, opened for reading.

use std::fs::{File, TryLockError};
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail};
use quorate_cli::print;
use quorate_cluster::{Db, REJOIN};
use quorate_raft_log::{LogDamage, TornTail};
use quorate_storage::Store;
use rocksdb::{ColumnFamilyDescriptor, DBRecoveryMode, Options};

/// Runs a command that only reads files, on a blocking thread.
pub(super) async fn run(command: impl FnOnce() -> anyhow::Result<()> + Send + 'static) -> anyhow::Result<()> {
    let done = tokio::task::spawn_blocking(command);
    done.await.context("the check was cut off")?
}

/// Describes a number of problems.
pub(super) fn verdict(problems: u64) -> String {
    match problems {
        0 => "sound".to_owned(),
        1 => "1 problem".to_owned(),
        n => format!("{n} problems"),
    }
}

/// Fails with advice if a check has found any problems.
pub(super) fn conclude(problems: u64) -> anyhow::Result<()> {
    if problems > 0 {
        bail!("{}. {REJOIN}", verdict(problems));
    }
    Ok(())
}

/// A database that is open for reading. If it is in a data directory, the directory's lock keeps a node from starting
/// meanwhile.
pub(super) struct Offline {
    pub(super) db: Db,
    /// The number of problems in the database's write-ahead log. They were already printed.
    pub(super) problems: u64,
    /// The lock of the data directory, if it has one.
    _lock: Option<File>,
}

/// Opens the database in a data directory, or a database by itself. Nothing on the disk is changed.
pub(super) fn open(dir: &Path) -> anyhow::Result<Offline> {
    let database = database_in(dir)?;
    let lock = lock(dir)?;
    let mut options = Options::default();
    quorate_raft_log::tune_database(&mut options);
    let torn = quorate_raft_log::torn_tail(&database);
    if !torn.as_ref().is_ok_and(Vec::is_empty) {
        // Recover up to the torn or damaged record, so that everything before it is shown.
        options.set_wal_recovery_mode(DBRecoveryMode::PointInTime);
    }
    let names = Db::list_cf(&options, &database)
        .with_context(|| format!("{} holds no readable database", database.display()))?;
    let mut families: Vec<_> = quorate_raft_log::column_families();
    families.extend(Store::column_families());
    families.retain(|family| names.iter().any(|name| name == family.name()));
    for name in &names {
        if !families.iter().any(|family| family.name() == name) {
            families.push(ColumnFamilyDescriptor::new(name, Options::default()));
        }
    }
    let db = Db::open_cf_descriptors_read_only(&options, &database, families, false)
        .with_context(|| format!("can't open the database in {}", database.display()))?;
    Ok(Offline {
        problems: look_at_ends(&db, torn)?,
        db,
        _lock: lock,
    })
}

/// Prints what is missing from the write-ahead log and the journal. Returns the number of problems. A torn tail, which
/// a power cut leaves behind, doesn't count as a problem.
fn look_at_ends(db: &Db, torn: Result<Vec<TornTail>, LogDamage>) -> anyhow::Result<u64> {
    let damage = match torn.map(|torn| (quorate_raft_log::check_synced(db, &torn), torn)) {
        Ok((Ok(()), torn)) => {
            for tail in &torn {
                let log = tail.log.display();
                let at = tail.sound_bytes;
                print::note(format_args!(
                    "{log} ends at byte {at} in an incomplete record, as after a power cut; a start cuts it off"
                ));
            }
            return Ok(0);
        }
        Ok((Err(error), _)) if error.kind() != io::ErrorKind::InvalidData => return Err(error.into()),
        Ok((Err(damage), _)) => damage.to_string(),
        Err(damage) => damage.to_string(),
    };
    print::note(format_args!("{damage}; what was written before can be read"));
    Ok(1)
}

/// Adds advice on recovering from damage, if the error indicates damage.
pub(super) fn advised(error: io::Error) -> anyhow::Error {
    match error.kind() {
        io::ErrorKind::InvalidData => anyhow!("{error}. {REJOIN}"),
        _ => error.into(),
    }
}

fn database_in(dir: &Path) -> anyhow::Result<PathBuf> {
    for candidate in [dir.join("db"), dir.to_owned()] {
        if candidate.join("CURRENT").is_file() {
            return Ok(candidate);
        }
    }
    bail!(
        "{} is neither a node's data directory nor a database in one",
        dir.display()
    )
}

/// Takes the lock of a data directory, and fails if a running node holds it. Returns `None` if `dir` is not a data
/// directory with a lock file.
fn lock(dir: &Path) -> anyhow::Result<Option<File>> {
    let path = dir.join("LOCK");
    if !dir.join("db").is_dir() || !path.is_file() {
        return Ok(None);
    }
    let file = File::open(&path).with_context(|| format!("can't open {}", path.display()))?;
    match file.try_lock() {
        Ok(()) => Ok(Some(file)),
        Err(TryLockError::WouldBlock) => bail!(
            "a node is running in {}; stop it first, or look at a copy",
            dir.display()
        ),
        Err(TryLockError::Error(error)) => {
            Err(error).with_context(|| format!("can't lock {}", path.display()))
        }
    }
}
