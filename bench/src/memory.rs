//! Measures the anonymous memory of processes over time. The peak is found by sampling, because the peak that the
//! kernel reports includes mapped files.

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread::JoinHandle;
use std::time::Duration;

use anyhow::{Context as _, Result, anyhow};

use crate::measure;

/// The time between two readings.
const INTERVAL: Duration = Duration::from_millis(100);

/// The anonymous resident memory of the processes of a server.
#[derive(Debug, Default)]
pub(crate) struct Memory {
    /// The mean of the sum over the processes.
    pub(crate) mean_bytes: u64,
    /// The peak of the sum over the processes.
    pub(crate) peak_bytes: u64,
    /// The highest peak of a single process.
    pub(crate) process_peak_bytes: u64,
    /// The size of the program's file. All processes share its pages, and the kernel can drop them, so they are not
    /// part of the other figures.
    pub(crate) program_bytes: u64,
}

/// Reads the memory of processes until it is finished or dropped.
pub(crate) struct MemoryReader {
    stop: mpsc::Sender<()>,
    thread: JoinHandle<Result<Memory>>,
}

impl MemoryReader {
    /// Starts to read the memory of processes that all run the same program.
    pub(crate) fn start(pids: &[u32]) -> Result<MemoryReader> {
        let program_bytes = measure::program_bytes(*pids.first().context("no process")?)?;
        let pids = pids.to_vec();
        let (stop, stopped) = mpsc::channel();
        let thread = std::thread::spawn(move || {
            let mut memory = Memory {
                program_bytes,
                ..Memory::default()
            };
            let mut sum_bytes = 0;
            let mut readings = 0;
            loop {
                let mut bytes = 0;
                for pid in &pids {
                    let process_bytes = measure::anonymous_memory_bytes(*pid)?;
                    memory.process_peak_bytes = memory.process_peak_bytes.max(process_bytes);
                    bytes += process_bytes;
                }
                memory.peak_bytes = memory.peak_bytes.max(bytes);
                sum_bytes += bytes;
                readings += 1;
                if stopped.recv_timeout(INTERVAL) != Err(RecvTimeoutError::Timeout) {
                    memory.mean_bytes = sum_bytes / readings;
                    return Ok(memory);
                }
            }
        });
        Ok(MemoryReader { stop, thread })
    }

    /// Stops reading. The processes must still run.
    pub(crate) fn finish(self) -> Result<Memory> {
        drop(self.stop);
        let ended = self.thread.join();
        ended.map_err(|_| anyhow!("the thread that reads the memory panicked"))?
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn processes_are_summed_and_their_program_counts_once() {
        const USED_BYTES: u64 = 32 << 20;
        let used = std::hint::black_box(vec![1_u8; USED_BYTES as usize]);
        let pid = std::process::id();
        let memory = MemoryReader::start(&[pid, pid]).unwrap().finish().unwrap();
        drop(used);
        assert!(memory.process_peak_bytes >= USED_BYTES, "{memory:?}");
        assert!(
            memory.peak_bytes >= memory.process_peak_bytes + USED_BYTES,
            "{memory:?}"
        );
        assert!(
            (2 * USED_BYTES..=memory.peak_bytes).contains(&memory.mean_bytes),
            "{memory:?}"
        );
        assert_eq!(memory.program_bytes, measure::program_bytes(pid).unwrap());
    }
}
