//! The file `stat` of a process or thread in `/proc`.

/// `PF_KTHREAD` among the flags.
const KERNEL_THREAD: u64 = 0x0020_0000;

/// The fields that tests and benchmarks read.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct ProcStat {
    /// The letter of the process's state, such as `T` for stopped and `Z` for a zombie.
    pub state: char,
    /// The id of the parent process.
    pub parent: u32,
    /// The process id of the session's leader.
    pub session: u32,
    /// Whether this is a kernel thread.
    pub is_kernel: bool,
    /// The processor time that the process has used in user and kernel mode, in clock ticks.
    pub ticks: u64,
    /// The number of threads.
    pub threads: u64,
    /// The number of pages in memory.
    pub resident_pages: u64,
}

impl ProcStat {
    /// Reads the file of a process. Returns `None` if there is no such process.
    pub fn of(pid: u32) -> Option<ProcStat> {
        let text = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        ProcStat::parse(&text)
    }

    /// Parses the text of the file.
    pub fn parse(text: &str) -> Option<ProcStat> {
        // The name is in parentheses and may contain anything. The state follows it, as field 3 of proc_pid_stat(5).
        let (_, after_name) = text.rsplit_once(") ")?;
        let fields: Vec<&str> = after_name.split(' ').collect();
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        // The kernel reports the session -1 for a process that it is removing. That doesn't parse as `u64`, so use 0.
        let session = field(6).unwrap_or(0);
        Some(ProcStat {
            state: after_name.chars().next()?,
            parent: u32::try_from(field(4)?).ok()?,
            session: u32::try_from(session).ok()?,
            is_kernel: field(9)? & KERNEL_THREAD != 0,
            ticks: field(14)? + field(15)?,
            threads: field(20)?,
            resident_pages: field(24)?,
        })
    }

    /// Whether the process has exited, and only waits for its parent to notice.
    pub fn has_ended(&self) -> bool {
        matches!(self.state, 'Z' | 'X')
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_with_parentheses_shifts_no_field() {
        let text = "7 (a) b) S 2 0 5 0 -1 2129984 0 0 0 0 30 4 500 600 20 0 3 0 99 4096 12 0";
        let expected = ProcStat {
            state: 'S',
            parent: 2,
            session: 5,
            is_kernel: true,
            ticks: 34,
            threads: 3,
            resident_pages: 12,
        };
        assert_eq!(ProcStat::parse(text), Some(expected));
    }

    #[test]
    fn this_process_has_its_parent() {
        let stat = ProcStat::of(std::process::id()).unwrap();
        assert_eq!(stat.parent, std::os::unix::process::parent_id());
        assert!(!stat.has_ended());
    }
}
