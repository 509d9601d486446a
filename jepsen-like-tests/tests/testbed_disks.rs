//! Tests a testbed's disks without nodes: power cuts and space.

use std::fs::File;
use std::io::{ErrorKind, Read as _, Write as _};
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use quorate_jepsen_like_tests::report::{number_from_env, say};
use quorate_jepsen_like_tests::testbed::{Medium, Testbed, TestbedOptions, power_off};
use quorate_jepsen_like_tests::wait;

use crate::testbed_wire::testbed;

/// The number of power cuts for each disk medium. `QUORATE_TEST_ROUNDS` overrides it.
const CUTS: u64 = 3;

/// Runs on the testbed instead of a node, and appends numbers to `WRITER_FILE` until it is killed. With `WRITER_SYNC`,
/// each number is synced before it is counted. The count is kept in `WRITER_COUNT`, which is on another disk.
#[test]
#[ignore = "a child of other tests"]
fn child_writer() -> Result<()> {
    let path = std::env::var("WRITER_FILE")?;
    let sync = std::env::var("WRITER_SYNC")? == "true";
    let count = File::create(std::env::var("WRITER_COUNT")?)?;
    let mut file = File::create(&path)?;
    File::open(Path::new(&path).parent().context("no directory")?)?.sync_all()?;
    for number in 0_u64.. {
        file.write_all(&number.to_le_bytes())?;
        if sync {
            file.sync_data()?;
        } else {
            std::thread::sleep(Duration::from_micros(20));
        }
        count.write_all_at(&(number + 1).to_le_bytes(), 0)?;
    }
    Ok(())
}

/// A writer process that runs on the testbed instead of a node.
struct Writer {
    file: PathBuf,
    count: PathBuf,
}

impl Writer {
    fn start(testbed: &Testbed, node: u64, sync: bool) -> Result<Writer> {
        let writer = Writer {
            file: testbed.mountpoint(node)?.join("records"),
            count: testbed.directory().join(format!("count-{node}")),
        };
        let mut arguments = vec![
            format!("WRITER_FILE={}", writer.file.display()),
            format!("WRITER_COUNT={}", writer.count.display()),
            format!("WRITER_SYNC={sync}"),
            std::env::current_exe()?.display().to_string(),
        ];
        arguments.extend(["testbed_disks::child_writer", "--exact", "--ignored"].map(str::to_owned));
        testbed.start_program(node, Path::new("env"), &arguments)?;
        Ok(writer)
    }

    /// Returns how many records the writer has counted as written.
    fn counted(&self) -> Result<u64> {
        let bytes = std::fs::read(&self.count)?;
        Ok(u64::from_le_bytes(
            bytes.as_slice().try_into().context("none yet")?,
        ))
    }

    /// Returns how many correct records the file has before the first wrong or missing one.
    fn stored(&self) -> Result<u64> {
        let bytes = std::fs::read(&self.file)?;
        let right = bytes.chunks(8).zip(0_u64..);
        Ok(right
            .take_while(|(record, number)| *record == number.to_le_bytes())
            .count() as u64)
    }
}

/// Checks that synced data survives a power cut and unsynced data doesn't, so that a missing sync can be detected.
fn check_power_cut(medium: Medium) -> Result<()> {
    let options = TestbedOptions {
        nodes: 2,
        medium,
        disk_mib: 64,
        ..TestbedOptions::default()
    };
    let Some(testbed) = testbed("testbed_disks", &options)? else {
        return Ok(());
    };
    for round in 1..=number_from_env("QUORATE_TEST_ROUNDS", CUTS) {
        let careful = Writer::start(&testbed, 1, true)?;
        let careless = Writer::start(&testbed, 2, false)?;
        wait::until("some records", Duration::from_secs(30), || {
            ensure!(
                careful.counted()? >= 100 && careless.counted()? >= 1_000,
                "not yet"
            );
            Ok(())
        })?;
        let began = Instant::now();
        testbed.power_cut(&[1, 2])?;
        let took = began.elapsed();
        let synced = careful.counted()?;
        let unsynced = careless.counted()?;
        let lost = synced.saturating_sub(careful.stored()?);
        let gone = unsynced.saturating_sub(careless.stored().unwrap_or(0));
        say(format_args!(
            "testbed_disks: {medium:?}, power cut {round} in {took:.0?}: of {synced} synced records {lost} lost, of {unsynced} unsynced ones {gone}"
        ));
        ensure!(lost == 0, "{lost} of {synced} synced records are lost");
        ensure!(gone > 0, "the power cut lost nothing");
        [&careful.count, &careless.count]
            .into_iter()
            .try_for_each(std::fs::remove_file)?;
    }
    Ok(())
}

#[test]
#[ignore = "long: make test-long"]
fn power_cuts_lose_what_was_not_synced_in_memory() -> Result<()> {
    check_power_cut(Medium::Memory)
}

#[test]
#[ignore = "long: make test-long"]
fn power_cuts_lose_what_was_not_synced_on_disk() -> Result<()> {
    check_power_cut(Medium::Disk)
}

/// Many tools briefly hold a copy of the mount table. While a process does, the kernel keeps a file system alive even
/// though it was shut down. Mounting the device again would then return that dead file system.
#[test]
#[ignore = "long: make test-long"]
fn a_power_cut_waits_until_nobody_holds_the_disk() -> Result<()> {
    let options = TestbedOptions {
        nodes: 1,
        disk_mib: 64,
        ..TestbedOptions::default()
    };
    let Some(testbed) = testbed("testbed_disks", &options)? else {
        return Ok(());
    };
    let path = testbed.mountpoint(1)?.join("some");
    let mut holder = Command::new("unshare");
    holder.args([
        "--mount",
        "--propagation",
        "private",
        "sh",
        "-c",
        "echo held; sleep 0.5",
    ]);
    let mut holder = holder.stdout(Stdio::piped()).spawn()?;
    let mut held = [0; 5];
    holder
        .stdout
        .as_mut()
        .context("no output")?
        .read_exact(&mut held)?;
    testbed.power_cut(&[1])?;
    std::fs::write(&path, "alive").and_then(|()| File::open(&path)?.sync_all())?;
    holder.wait()?;
    Ok(())
}

#[test]
#[ignore = "long: make test-long"]
fn power_is_cut_from_loop_devices_alone() {
    for path in ["/", "/tmp", "/dev/shm", "/proc"] {
        let error = power_off(Path::new(path)).unwrap_err().to_string();
        assert!(
            error.contains("refusing") || error.contains("root"),
            "{path}: {error}"
        );
    }
}

#[test]
#[ignore = "long: make test-long"]
fn disks_fill_up_are_freed_and_wiped() -> Result<()> {
    let options = TestbedOptions {
        nodes: 1,
        disk_mib: 64,
        ..TestbedOptions::default()
    };
    let Some(testbed) = testbed("testbed_disks", &options)? else {
        return Ok(());
    };
    let path = testbed.mountpoint(1)?.join("some");
    let write = |bytes| std::fs::write(&path, vec![1; bytes]).and_then(|()| File::open(&path)?.sync_all());
    write(1 << 20)?;
    testbed.fill_disk(1, 2 << 20)?;
    let left = testbed.free_bytes(1)?;
    ensure!((1 << 20..=2 << 20).contains(&left), "{left} bytes are left");
    testbed.fill_disk(1, 0)?;
    let error = write(3 << 20).err().context("a full disk took a file")?;
    ensure!(error.kind() == ErrorKind::StorageFull, "{error}");
    testbed.free_disk(1)?;
    write(3 << 20)?;
    testbed.wipe(1)?;
    ensure!(!path.exists(), "a wiped disk has a file");
    write(3 << 20)?;
    Ok(())
}

#[test]
#[ignore = "long: make test-long"]
fn a_testbed_that_is_kept_leaves_logs_and_images_alone() -> Result<()> {
    let options = TestbedOptions {
        nodes: 1,
        disk_mib: 64,
        keep: true,
        ..TestbedOptions::default()
    };
    let Some(testbed) = testbed("testbed_disks", &options)? else {
        return Ok(());
    };
    let directory = testbed.directory().to_owned();
    let mountpoint = testbed.mountpoint(1)?;
    std::fs::write(mountpoint.join("some"), "data")?;
    testbed.start_program(1, Path::new("echo"), &["words".to_owned()])?;
    testbed.await_exit(1, Duration::from_secs(2))?;
    let log = testbed.log(1)?;
    testbed.stop()?;
    let images = Path::new("/dev/shm").join(directory.file_name().context("no name")?);
    let image = std::fs::metadata(images.join("node-1.img"));
    let log = std::fs::read_to_string(log);
    let unmounted = std::fs::read_dir(&mountpoint)?.next().is_none();
    std::fs::remove_dir_all(&images)?;
    std::fs::remove_dir_all(&directory)?;
    ensure!(
        log? == "words\n" && image?.len() == 64 << 20 && unmounted,
        "not as it was left"
    );
    Ok(())
}
