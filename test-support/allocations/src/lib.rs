//! How much memory a piece of work takes. A program that uses this crate gets its global allocator.

#![allow(unsafe_code, reason = "an allocator can't be written without")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;

thread_local! {
    /// The bytes that this thread has in use, and their peak, both counted from the start of `peak_of`. The first
    /// number is negative if more memory was freed than allocated since then.
    static USED: Cell<(isize, isize)> = const { Cell::new((0, 0)) };
    static ALLOCATIONS: Cell<usize> = const { Cell::new(0) };
}

/// Runs `work`, and returns its result and its peak memory in bytes. Only the allocations of this thread are counted.
pub fn peak_of<T>(work: impl FnOnce() -> T) -> (T, usize) {
    USED.set((0, 0));
    (work(), USED.get().1.unsigned_abs())
}

/// How often this thread has allocated.
pub fn allocations() -> usize {
    ALLOCATIONS.get()
}

fn count(bytes: isize) {
    let (now, peak) = USED.get();
    USED.set((now + bytes, peak.max(now + bytes)));
}

struct Measuring;

#[global_allocator]
static MEASURING: Measuring = Measuring;

// SAFETY: every call is passed unchanged to the system's allocator, and counting allocates nothing.
unsafe impl GlobalAlloc for Measuring {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        ALLOCATIONS.set(ALLOCATIONS.get() + 1);
        count(layout.size().cast_signed());
        // SAFETY: the caller keeps the contract of `alloc`.
        unsafe { System.alloc(layout) }
    }

    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        count(-layout.size().cast_signed());
        // SAFETY: the caller keeps the contract of `dealloc`.
        unsafe { System.dealloc(pointer, layout) }
    }
}
