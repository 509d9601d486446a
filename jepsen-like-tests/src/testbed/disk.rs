//! A node's disk: an ext4 file system on a loop device, which can lose power, fill up, and be wiped.

use std::ffi::CStr;
use std::fs::File;
use std::os::unix::fs::{MetadataExt as _, OpenOptionsExt as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context as _, Result, ensure};
use rustix::fs::{FallocateFlags, OFlags, fallocate, statvfs};
use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags, mount, unmount};

use super::Medium;
use crate::{command, wait};

/// The mount options. Without `noauto_da_alloc`, ext4 writes out a file that replaces another by a rename, which would
/// hide that a program forgot to sync the file.
const OPTIONS: &CStr = c"noauto_da_alloc";
/// How long to retry a mount or an unmount. A process that was just killed may hold its files for a moment.
const UNMOUNT: Duration = Duration::from_secs(20);
const FILLER: &str = "filler";
/// Major number of loop devices.
const LOOP_MAJOR: u32 = 7;
/// The smallest number of bytes by which the file that fills the disk is extended.
const BLOCK: u64 = 4096;

/// The file behind a loop device.
#[derive(Debug)]
pub(super) struct Image;

impl Image {
    pub(super) fn path_in(directory: &Path, node: u64) -> PathBuf {
        directory.join(format!("node-{node}.img"))
    }
}

/// A mounted disk.
#[derive(Debug)]
pub(super) struct Disk {
    device: PathBuf,
    mountpoint: PathBuf,
    options: &'static CStr,
}

impl Disk {
    /// Makes an image, attaches it, puts a file system on it and mounts it.
    pub(super) fn create(image: &Path, mountpoint: PathBuf, medium: Medium, mib: u64) -> Result<Disk> {
        File::create_new(image)
            .and_then(|file| file.set_len(mib << 20))
            .with_context(|| image.display().to_string())?;
        let direct = match medium {
            Medium::Memory => "--direct-io=off",
            // Without direct I/O, what the node syncs would stay in the page cache of the file behind the device.
            Medium::Disk => "--direct-io=on",
        };
        let image = image.to_str().context("the image's path is not text")?;
        let device = command::run("losetup", &["--find", "--show", direct, image])?;
        std::fs::create_dir(&mountpoint)?;
        let disk = Disk {
            device: PathBuf::from(device.trim()),
            mountpoint,
            options: OPTIONS,
        };
        disk.format()?;
        disk.mount()?;
        Ok(disk)
    }

    pub(super) fn mountpoint(&self) -> &Path {
        &self.mountpoint
    }

    /// Returns the disk's device number, as `stat` shows it for every file on the disk.
    pub(super) fn number(&self) -> Result<u64> {
        Ok(std::fs::metadata(&self.mountpoint)?.dev())
    }

    /// Replaces everything on the disk with an empty file system.
    pub(super) fn wipe(&self) -> Result<()> {
        self.unmount()?;
        self.format()?;
        self.mount()
    }

    /// Remounts the disk with ext4's default options, which it keeps from now on.
    pub(super) fn mount_by_default(&mut self) -> Result<()> {
        self.unmount()?;
        self.options = c"";
        self.mount()
    }

    /// Simulates a power cut: everything that was not synced is gone. Processes must be stopped; any access to the
    /// disk fails until [`Disk::power_on`].
    pub(super) fn power_off(&self) -> Result<()> {
        power_off(&self.mountpoint)
    }

    /// Mounts the disk again after [`Disk::power_off`].
    pub(super) fn power_on(&self) -> Result<()> {
        self.unmount()?;
        self.mount()
    }

    /// Fills the disk until about `leave_bytes` are free.
    pub(super) fn fill(&self, leave_bytes: u64) -> Result<()> {
        let filler = File::options()
            .create(true)
            .append(true)
            .open(self.mountpoint.join(FILLER))?;
        let mut piece = u64::MAX;
        loop {
            let free = self.free_bytes()?;
            // The filler file's metadata takes space too, so an allocation can fail. It is then retried with half the
            // size.
            piece = piece.min(free.saturating_sub(leave_bytes)) / BLOCK * BLOCK;
            if piece == 0 {
                return Ok(());
            }
            let length = filler.metadata()?.len();
            match fallocate(&filler, FallocateFlags::empty(), length, piece) {
                Ok(()) => piece = u64::MAX,
                Err(Errno::NOSPC) => piece /= 2,
                Err(error) => return Err(error).context("can't fill the disk"),
            }
        }
    }

    /// Frees the space that [`Disk::fill`] used.
    pub(super) fn free(&self) -> Result<()> {
        match std::fs::remove_file(self.mountpoint.join(FILLER)) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
                Err(error).context("can't free the disk")
            }
            _ => Ok(()),
        }
    }

    /// Returns the free space in bytes.
    pub(super) fn free_bytes(&self) -> Result<u64> {
        let space = statvfs(&self.mountpoint)?;
        Ok(space.f_bavail * space.f_frsize)
    }

    fn format(&self) -> Result<()> {
        let device = self.device.to_str().context("the device's path is not text")?;
        // The file system is initialized at once, so that no kernel thread writes later. No space is reserved for root.
        let eagerly = "lazy_itable_init=0,lazy_journal_init=0,nodiscard";
        command::run("mkfs.ext4", &["-q", "-F", "-m", "0", "-E", eagerly, device]).map(|_| ())
    }

    /// Mounts the disk, and retries while the device is busy. [`Disk::unmount`] opens the device to check it. A child
    /// process that another thread forks at that moment holds a copy of the file descriptor until it calls `exec`.
    fn mount(&self) -> Result<()> {
        let what = format!(
            "{} to be mounted at {}",
            self.device.display(),
            self.mountpoint.display()
        );
        let mounted = wait::until(&what, UNMOUNT, || {
            let flags = MountFlags::NOATIME;
            match mount(&self.device, &self.mountpoint, c"ext4", flags, self.options) {
                Err(Errno::BUSY) => Err(Errno::BUSY.into()),
                mounted => Ok(mounted),
            }
        })?;
        mounted.with_context(|| format!("can't get {what}"))
    }

    /// Unmounts the disk, and waits until the kernel has released the file system, which another mount namespace can
    /// keep alive. A mount before the release would reuse the file system that `power_off` shut down.
    fn unmount(&self) -> Result<()> {
        let what = format!("{} to be unmounted", self.mountpoint.display());
        wait::until(&what, UNMOUNT, || {
            Ok(unmount(&self.mountpoint, UnmountFlags::empty())?)
        })?;
        let exclusive = i32::try_from(OFlags::EXCL.bits())?;
        let mut open = File::options();
        open.read(true).custom_flags(exclusive);
        wait::until(&what, UNMOUNT, || {
            open.open(&self.device)
                .map(|_| ())
                .with_context(|| format!("{} is in use elsewhere", self.device.display()))
        })
    }
}

/// Shuts the file system at `mountpoint` down without writing anything back. Fails unless a loop device is mounted
/// there, because doing this to the root file system would bring the machine down.
pub fn power_off(mountpoint: &Path) -> Result<()> {
    let own = std::fs::metadata(mountpoint)?.dev();
    let parent = mountpoint
        .parent()
        .with_context(|| format!("{} is the root", mountpoint.display()))?;
    ensure!(
        own != std::fs::metadata("/")?.dev()
            && own != std::fs::metadata(parent)?.dev()
            && rustix::fs::major(own) == LOOP_MAJOR,
        "refusing to shut down {}: no loop device is mounted there",
        mountpoint.display()
    );
    shut_down(&File::open(mountpoint)?)
        .with_context(|| format!("can't shut down the file system at {}", mountpoint.display()))
}

/// Calls the ioctl `FS_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`, so that not even ext4's journal is flushed.
#[allow(unsafe_code)] // there is no safe call for it
fn shut_down(file_system: &File) -> rustix::io::Result<()> {
    const FS_IOC_SHUTDOWN: rustix::ioctl::Opcode = rustix::ioctl::opcode::read::<u32>(b'X', 125);
    const NOLOGFLUSH: u32 = 2;
    // SAFETY: the kernel reads one u32 through the pointer, and this opcode means nothing else.
    unsafe {
        let shutdown = rustix::ioctl::Setter::<FS_IOC_SHUTDOWN, u32>::new(NOLOGFLUSH);
        rustix::ioctl::ioctl(file_system, shutdown)
    }
}
