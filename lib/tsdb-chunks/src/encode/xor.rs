//! Encodes floats as Prometheus's XOR chunks, `tsdb/chunkenc/xor.go`.

use super::bits::{BitWriter, ValueWriter};

/// The maximum number of samples in a chunk, as in Prometheus.
pub const SAMPLES_PER_CHUNK: usize = 120;

/// Encodes samples as a chunk. They must be in ascending order of time, and there may be at most 65,535.
pub fn encode(timestamps_ms: &[i64], values: &[f64]) -> Vec<u8> {
    let mut bits = BitWriter::default();
    let count = u16::try_from(timestamps_ms.len().min(values.len())).unwrap_or(u16::MAX);
    bits.write(u64::from(count), 16);
    let mut last_value = ValueWriter::default();
    let mut last_ms = 0i64;
    let mut last_delta = 0i64;
    for (position, (time_ms, value)) in timestamps_ms
        .iter()
        .zip(values)
        .take(usize::from(count))
        .enumerate()
    {
        let delta = time_ms.wrapping_sub(last_ms);
        match position {
            0 => {
                bits.uvarint(((time_ms << 1) ^ (time_ms >> 63)) as u64);
                last_value.first(&mut bits, value.to_bits());
            }
            _ => {
                match position {
                    1 => bits.uvarint(delta as u64),
                    _ => delta_of_delta(&mut bits, delta.wrapping_sub(last_delta)),
                }
                last_value.write(&mut bits, value.to_bits());
                last_delta = delta;
            }
        }
        last_ms = *time_ms;
    }
    bits.bytes
}

fn delta_of_delta(bits: &mut BitWriter, change: i64) {
    let fits = |size: u32| (-((1 << (size - 1)) - 1)..=1 << (size - 1)).contains(&change);
    let (prefix, prefix_size, size) = match () {
        () if change == 0 => (0b0, 1, 0),
        () if fits(14) => (0b10, 2, 14),
        () if fits(17) => (0b110, 3, 17),
        () if fits(20) => (0b1110, 4, 20),
        () => (0b1111, 4, 64),
    };
    bits.write(prefix, prefix_size);
    bits.write(change as u64, size);
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::decode::xor::decode as decode_xor_chunk;

    fn check(samples: &[(i64, u64)]) {
        let times: Vec<i64> = samples.iter().map(|(time_ms, _)| *time_ms).collect();
        let values: Vec<f64> = samples.iter().map(|(_, bits)| f64::from_bits(*bits)).collect();
        let mut decoded = Vec::new();
        decode_xor_chunk(&encode(&times, &values), &mut decoded).unwrap();
        assert_eq!(decoded, samples);
    }

    #[test]
    fn the_bytes_are_prometheus_s() {
        let mut expected = vec![0, 2, 0x90, 0x4e];
        expected.extend(1.5f64.to_bits().to_be_bytes());
        expected.extend([0x98, 0x75, 0x00]);
        assert_eq!(encode(&[5_000, 20_000], &[1.5, 1.5]), expected);
    }

    #[test]
    fn every_size_of_step_is_read_back() {
        let mut time_ms = -5i64;
        let mut delta = 15_000i64;
        let mut samples = Vec::new();
        for (position, change) in [
            0,
            1,
            -1,
            8_191,
            8_192,
            -8_191,
            -8_192,
            65_536,
            65_537,
            524_288,
            524_289,
            1 << 40,
        ]
        .into_iter()
        .enumerate()
        {
            samples.push((time_ms, (position as f64 * 0.1).to_bits()));
            delta += change;
            time_ms += delta.abs() + 1;
        }
        check(&samples);
        check(&[
            (0, 0x7ff0_0000_0000_0002),
            (1, 0),
            (2, u64::MAX),
            (3, 1),
            (4, 1 << 63),
        ]);
    }

    proptest! {
        #[test]
        fn any_samples_are_read_back(
            start in -1_000_000_000_000i64..2_000_000_000_000,
            steps in proptest::collection::vec((1i64..100_000_000, any::<u64>()), 0..200),
        ) {
            let mut time_ms = start;
            let samples: Vec<(i64, u64)> = steps
                .into_iter()
                .map(|(step, bits)| {
                    time_ms += step;
                    (time_ms, bits)
                })
                .collect();
            check(&samples);
        }
    }
}
