//! The address of a target.

use quorate_outgoing::MaskedUrl;

/// The label with a target's host and port.
pub const ADDRESS: &str = "__address__";

/// An address that is not a host with an optional port.
#[derive(Debug, thiserror::Error)]
#[error("the target \"{address}\" is no host:port; scheme, path and login have keys of their own")]
pub struct AddressError {
    address: MaskedUrl,
}

/// Fails unless `address` is a host with an optional port.
pub fn check_address(address: &str) -> Result<(), AddressError> {
    if address.parse::<http::uri::Authority>().is_ok() && !address.contains('@') {
        return Ok(());
    }
    Err(AddressError {
        address: MaskedUrl::new(address),
    })
}
