//! The setting of glibc's allocator that must precede a node's threads. The memory budget makes the others.

/// By itself, glibc makes up to eight heaps for each core. Each keeps the free memory at its end, which only its own threads
/// can use again, and few threads run at once.
const HEAPS_PER_CORE: usize = 2;
const MIN_HEAPS: usize = 4;

/// Bounds the number of heaps, unless `MALLOC_ARENA_MAX` does. glibc fixes that number once a few threads have allocated.
#[allow(unsafe_code)]
#[cfg_attr(not(target_env = "gnu"), allow(unused_variables))]
pub fn limit_heaps() {
    if std::env::var_os("MALLOC_ARENA_MAX").is_some() {
        return;
    }
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let heaps = (cores * HEAPS_PER_CORE).max(MIN_HEAPS);
    #[cfg(target_env = "gnu")]
    // SAFETY: mallopt takes no pointers, and sets a number.
    unsafe {
        libc::mallopt(libc::M_ARENA_MAX, heaps as libc::c_int);
    }
}
