//! The end of the server's process.

/// Ends the process without the destructors of RocksDB's statics. After a start that was given up half way, or a second
/// signal, threads still use the database, and they would abort the process on a destroyed mutex.
#[expect(unsafe_code, reason = "std has no way around the handlers of exit")]
pub(crate) fn exit(code: i32) -> ! {
    // SAFETY: _exit takes no pointers and may be called at any time from any thread.
    unsafe { libc::_exit(code) }
}
