//! Measures the resources that processes have used, and the disk space of directories.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::time::{SystemTime, UNIX_EPOCH};

use anyhow::{Context as _, Result, ensure};
use quorate_test_support::process::status_bytes;

/// Milliseconds since the Unix epoch.
pub fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(since.as_millis()).unwrap_or(i64::MAX)
}

/// Returns the user and system CPU time that a process has used so far, in seconds. Threads that have ended are
/// included.
///
/// This reads the process's CPU clock, which counts nanoseconds. `/proc` counts in steps of 10 ms, which is too coarse
/// for an idle node.
#[expect(unsafe_code, reason = "rustix can't read the CPU clock of another process")]
pub fn cpu_seconds(pid: u32) -> Result<f64> {
    let process = libc::pid_t::try_from(pid)?;
    let mut clock: libc::clockid_t = 0;
    // SAFETY: `timespec` consists of integers, so zeros are a valid value. The calls only write to the two variables.
    let (is_read, time) = unsafe {
        let mut time: libc::timespec = std::mem::zeroed();
        let is_read = libc::clock_getcpuclockid(process, &raw mut clock) == 0
            && libc::clock_gettime(clock, &raw mut time) == 0;
        (is_read, time)
    };
    ensure!(
        is_read,
        "can't read the CPU clock of process {pid}; it may have ended"
    );
    Ok(time.tv_sec as f64 + time.tv_nsec as f64 / 1e9)
}

/// Returns the peak resident memory of a process, in bytes.
pub fn peak_memory_bytes(pid: u32) -> Result<u64> {
    status_bytes(pid, "VmHWM")
}

/// Resets [`peak_memory_bytes`] to the current resident memory.
pub fn reset_peak_memory(pid: u32) -> Result<()> {
    let path = format!("/proc/{pid}/clear_refs");
    std::fs::write(&path, "5").context(path)
}

/// Resident memory of a process now, in bytes.
pub fn memory_bytes(pid: u32) -> Result<u64> {
    status_bytes(pid, "VmRSS")
}

/// Like `memory_bytes`, but without mapped files, which the kernel can drop at any time.
pub fn anonymous_memory_bytes(pid: u32) -> Result<u64> {
    status_bytes(pid, "RssAnon")
}

/// The size of the program that a process runs, in bytes.
pub fn program_bytes(pid: u32) -> Result<u64> {
    let path = format!("/proc/{pid}/exe");
    Ok(std::fs::metadata(&path).context(path)?.len())
}

/// Returns the bytes that a process has caused to be written to disk. The kernel counts a whole page each time the page
/// becomes dirty.
pub fn written_bytes(pid: u32) -> Result<u64> {
    let path = format!("/proc/{pid}/io");
    let text = std::fs::read_to_string(&path).with_context(|| path.clone())?;
    let bytes = text.lines().find_map(|line| line.strip_prefix("write_bytes:"));
    let bytes = bytes.and_then(|bytes| bytes.trim().parse().ok());
    bytes.with_context(|| format!("{path} has no write_bytes"))
}

/// Returns the disk space of everything below a directory. Files that vanish meanwhile are not counted.
pub fn disk_bytes(directory: &Path) -> u64 {
    disk_bytes_of(directory, "")
}

/// Like `disk_bytes`, but only for the files whose names have this ending.
pub fn disk_bytes_of(directory: &Path, ending: &str) -> u64 {
    let mut bytes = 0;
    for entry in std::fs::read_dir(directory).into_iter().flatten().flatten() {
        let Ok(metadata) = entry.metadata() else { continue };
        if metadata.is_dir() {
            bytes += disk_bytes_of(&entry.path(), ending);
        } else if entry.file_name().to_string_lossy().ends_with(ending) {
            bytes += metadata.blocks() * 512;
        }
    }
    bytes
}

/// Returns the median of one or more measurements. For an even number, it is the larger of the middle two.
pub fn median(mut values: Vec<f64>) -> f64 {
    let middle = values.len() / 2;
    quorate_statistics::quantile::nth(&mut values, middle)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_use_grows() {
        let pid = std::process::id();
        let before = cpu_seconds(pid).unwrap();
        let mut sum = 0_u64;
        while cpu_seconds(pid).unwrap() <= before {
            sum = (0..1_000_000).fold(sum, |sum, number| std::hint::black_box(sum ^ number));
        }
        assert!(peak_memory_bytes(pid).unwrap() > 1 << 20);
        assert!(memory_bytes(pid).unwrap() <= peak_memory_bytes(pid).unwrap());
        written_bytes(pid).unwrap();
        let program = std::env::current_exe().unwrap();
        assert_eq!(program_bytes(pid).unwrap(), program.metadata().unwrap().len());
    }

    #[test]
    fn the_cpu_time_of_an_ended_thread_counts() {
        let pid = std::process::id();
        let before_s = cpu_seconds(pid).unwrap();
        let spin =
            || while rustix::time::clock_gettime(rustix::time::ClockId::ThreadCPUTime).tv_nsec < 2_000_000 {};
        std::thread::spawn(spin).join().unwrap();
        assert!(cpu_seconds(pid).unwrap() - before_s >= 0.002);
    }

    #[test]
    fn files_below_are_counted() {
        let directory = tempfile::tempdir().unwrap();
        std::fs::create_dir(directory.path().join("below")).unwrap();
        std::fs::write(directory.path().join("below/file"), vec![1; 100_000]).unwrap();
        assert!((100_000..200_000).contains(&disk_bytes(directory.path())));
        assert_eq!(disk_bytes_of(directory.path(), ".sst"), 0);
    }
}
