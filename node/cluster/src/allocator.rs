//! The settings of glibc's allocator. They do nothing with another C library.

/// The number of heaps allowed per core. By default, glibc makes up to eight. Each heap keeps the free memory at its
/// end, and only the heap's own threads can reuse that memory. Few threads run at once, so few heaps are enough.
const HEAPS_PER_CORE: usize = 2;
const MIN_HEAPS: usize = 4;

enum Parameter {
    Heaps,
    TrimThreshold,
    MmapThreshold,
}

/// Limits the number of heaps, unless `MALLOC_ARENA_MAX` is set. Call this early, because the number can't be changed
/// once a few threads have allocated memory.
pub fn limit_heaps() {
    if std::env::var_os("MALLOC_ARENA_MAX").is_none() {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        set(Parameter::Heaps, (cores * HEAPS_PER_CORE).max(MIN_HEAPS) as u64);
    }
}

/// Limits the free memory that is kept at the end of each thread's heap, which [`trim`] doesn't release. Without this,
/// glibc raises the limit whenever a large buffer is freed, up to 64 MiB.
pub(crate) fn limit_kept_memory(bytes: u64) {
    set(Parameter::TrimThreshold, bytes);
    // Set the mmap threshold too. Setting the trim threshold stops glibc from adjusting the mmap threshold, which would
    // then stay at its initial 128 KiB.
    set(Parameter::MmapThreshold, bytes);
}

#[allow(unsafe_code)]
#[cfg_attr(not(target_env = "gnu"), allow(unused_variables))]
fn set(parameter: Parameter, value: u64) {
    #[cfg(target_env = "gnu")]
    {
        let parameter = match parameter {
            Parameter::Heaps => libc::M_ARENA_MAX,
            Parameter::TrimThreshold => libc::M_TRIM_THRESHOLD,
            Parameter::MmapThreshold => libc::M_MMAP_THRESHOLD,
        };
        // SAFETY: mallopt takes no pointers. It sets numbers that the allocator itself changes while other threads run.
        unsafe {
            libc::mallopt(parameter, value as libc::c_int);
        }
    }
}

/// Returns free pages of the heap to the kernel.
#[allow(unsafe_code)]
pub(crate) fn trim() {
    #[cfg(target_env = "gnu")]
    // SAFETY: malloc_trim takes no pointers and may be called at any time from any thread.
    unsafe {
        libc::malloc_trim(0);
    }
}
