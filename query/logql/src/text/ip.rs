//! `ip("…")`: finds addresses in a text.

use std::net::IpAddr;
use std::ops::RangeInclusive;

/// An inclusive range of IPv4 or of IPv6 addresses.
#[derive(Debug, Clone)]
pub(crate) struct IpRange {
    is_v4: bool,
    numbers: RangeInclusive<u128>,
}

/// Parses an address. Returns whether it is IPv4, and its numeric value.
fn address(text: &str) -> Option<(bool, u128)> {
    Some(match text.parse().ok()? {
        IpAddr::V4(address) => (true, address.to_bits().into()),
        IpAddr::V6(address) => (false, address.to_bits()),
    })
}

impl IpRange {
    /// Reads an address, `FIRST-LAST`, or `ADDRESS/BITS`.
    pub(crate) fn parse(text: &str) -> Option<IpRange> {
        if let Some((network, bits)) = text.split_once('/') {
            let (is_v4, number) = address(network)?;
            let free_bits = if is_v4 { 32_u32 } else { 128 }.checked_sub(bits.parse().ok()?)?;
            let free = u128::MAX.checked_shr(128 - free_bits).unwrap_or(0);
            let numbers = number & !free..=number | free;
            return Some(IpRange { is_v4, numbers });
        }
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        let (is_v4, first) = address(first)?;
        let (last_is_v4, last) = address(last)?;
        let numbers = first..=last;
        (is_v4 == last_is_v4 && first <= last).then_some(IpRange { is_v4, numbers })
    }

    /// Whether an address of the range occurs in `text`.
    pub(crate) fn occurs_in(&self, text: &str) -> bool {
        let belongs = |next: char| {
            next.is_ascii_digit() || next == '.' || !self.is_v4 && (next.is_ascii_hexdigit() || next == ':')
        };
        let words = text.split(|next| !belongs(next));
        let mut found = words.filter_map(|word| address(word.trim_start_matches('.')));
        found.any(|(is_v4, number)| is_v4 == self.is_v4 && self.numbers.contains(&number))
    }
}
