//! The synchronisation of this machine's clock, as node_exporter's collector `timex` reports it.

use super::points::Points;

const MICROS_PER_SECOND: f64 = 1e6;
/// The divisor for the frequencies of `adjtimex`, which are in parts per million with a binary fraction of 16 bits.
const SCALED_PPM: f64 = 1e6 * 65_536.0;

/// Returns the state of the clock, and whether it is synchronised.
#[expect(unsafe_code, reason = "rustix has no adjtimex")]
fn adjtimex() -> Option<(libc::timex, bool)> {
    // SAFETY: `timex` consists of integers, so zeros are a valid value. With `modes` 0, the call only writes to it.
    let (clock, state) = unsafe {
        let mut clock: libc::timex = std::mem::zeroed();
        let state = libc::adjtimex(&raw mut clock);
        (clock, state)
    };
    (state >= 0).then_some((clock, state != libc::TIME_ERROR))
}

pub(super) fn read_timex(points: &mut Points) -> Option<()> {
    let (clock, is_synchronised) = adjtimex()?;
    let offset_per_second = if clock.status & libc::STA_NANO == 0 {
        MICROS_PER_SECOND
    } else {
        1e9
    };
    let values = [
        ("sync_status", f64::from(is_synchronised)),
        ("status", f64::from(clock.status)),
        ("offset_seconds", clock.offset as f64 / offset_per_second),
        ("frequency_adjustment_ratio", 1.0 + clock.freq as f64 / SCALED_PPM),
        ("maxerror_seconds", clock.maxerror as f64 / MICROS_PER_SECOND),
        (
            "estimated_error_seconds",
            clock.esterror as f64 / MICROS_PER_SECOND,
        ),
        ("loop_time_constant", clock.constant as f64),
        ("tick_seconds", clock.tick as f64 / MICROS_PER_SECOND),
        ("tai_offset_seconds", f64::from(clock.tai)),
        ("pps_frequency_hertz", clock.ppsfreq as f64 / SCALED_PPM),
        ("pps_jitter_seconds", clock.jitter as f64 / offset_per_second),
        ("pps_shift_seconds", f64::from(clock.shift)),
        ("pps_stability_hertz", clock.stabil as f64 / SCALED_PPM),
        ("pps_jitter_total", clock.jitcnt as f64),
        ("pps_calibration_total", clock.calcnt as f64),
        ("pps_error_total", clock.errcnt as f64),
        ("pps_stability_exceeded_total", clock.stbcnt as f64),
    ];
    for (metric, value) in values {
        points.plain(format!("node_timex_{metric}"), value);
    }
    Some(())
}
