//! Limits the memory that responses hold while they are being sent. This covers spans, lines, and lists of rules and
//! alerts. A client that doesn't read its response holds that memory until it times out.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::{ApiError, BytesInFlight, Charge};

/// The responses of one tenant may take `1 / BUDGET_PER_TENANT_BYTE` of the node's memory budget, up to
/// [`MAX_TENANT_BYTES`].
const BUDGET_PER_TENANT_BYTE: u64 = 16;
const MAX_TENANT_BYTES: u64 = 256 << 20;
/// The ratio between the budget for the responses of all tenants together and the budget of one tenant.
const SHARES: u64 = 2;
/// The size up to which a response isn't charged. A response of this size mostly fits into the buffers of its socket,
/// so its memory isn't held for long.
const SMALL_RESPONSE_BYTES: usize = 256 << 10;

/// The memory of the responses that are being sent. Clones share it.
#[derive(Debug, Clone)]
pub struct ResponseBudget {
    node: BytesInFlight,
    tenants: Arc<Mutex<HashMap<String, Weak<BytesInFlight>>>>,
}

/// The memory of one response, which is given back on drop.
#[derive(Debug)]
pub struct ResponseCharge {
    bytes: u64,
    share: Arc<BytesInFlight>,
    of_tenant: Charge,
    of_node: Charge,
}

/// A body that keeps its charge until the connection has written all of it.
struct ChargedBody {
    body: Bytes,
    _charge: ResponseCharge,
}

impl AsRef<[u8]> for ChargedBody {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl ResponseBudget {
    /// Creates the budget for a node with this much memory. 0 means that the memory is not known.
    pub fn new(memory_bytes: u64) -> ResponseBudget {
        let tenant_bytes = match memory_bytes {
            0 => MAX_TENANT_BYTES,
            bytes => MAX_TENANT_BYTES.min(bytes / BUDGET_PER_TENANT_BYTE),
        };
        ResponseBudget {
            node: BytesInFlight::new(SHARES * tenant_bytes),
            tenants: Arc::default(),
        }
    }

    fn share(&self, tenant: &str) -> Arc<BytesInFlight> {
        let mut tenants = self.tenants.lock();
        tenants.get(tenant).and_then(Weak::upgrade).unwrap_or_else(|| {
            let share = Arc::new(BytesInFlight::new(self.node.limit() / SHARES));
            tenants.retain(|_, share| share.strong_count() > 0);
            tenants.insert(tenant.to_owned(), Arc::downgrade(&share));
            share
        })
    }

    /// Creates the charge for one response to `tenant`, starting at `bytes`.
    pub fn charge(&self, tenant: &str, bytes: u64) -> Result<ResponseCharge, ApiError> {
        let share = self.share(tenant);
        let mut charge = ResponseCharge {
            bytes: 0,
            of_tenant: share.charge(0)?,
            of_node: self.node.charge(0)?,
            share,
        };
        charge.grow(bytes).map(|()| charge)
    }

    /// Charges a response whose size is known. A small one needs no charge, so it is never refused.
    pub fn charge_if_large(&self, tenant: &str, bytes: usize) -> Result<Option<ResponseCharge>, ApiError> {
        if bytes <= SMALL_RESPONSE_BYTES {
            return Ok(None);
        }
        self.charge(tenant, bytes as u64).map(Some)
    }

    /// Charges a large body until the returned bytes are dropped.
    pub fn charge_body(&self, tenant: &str, body: impl Into<Bytes>) -> Result<Bytes, ApiError> {
        let body = body.into();
        Ok(match self.charge_if_large(tenant, body.len())? {
            Some(_charge) => Bytes::from_owner(ChargedBody { body, _charge }),
            None => body,
        })
    }
}

impl ResponseCharge {
    /// Adds `bytes` to the charge. The charge is capped, so a response of any size fits if its tenant's other responses
    /// hold little memory.
    pub fn grow(&mut self, bytes: u64) -> Result<(), ApiError> {
        let busy = |whose: &str, limit: u64, mut error: ApiError| {
            error.message = format!(
                "this node is already sending {} MiB of responses to {whose}, which follows from memory.budget_bytes; \
                 retry, or use another node",
                limit >> 20
            );
            error
        };
        let limit = self.share.limit();
        let of_tenant = self.of_tenant.grow_by_held(bytes as usize);
        of_tenant.map_err(|error| busy("clients of this tenant", limit, error))?;
        let of_node = self.of_node.grow(self.of_tenant.bytes() - self.of_node.bytes());
        of_node.map_err(|error| busy("clients", SHARES * limit, error))?;
        self.bytes += bytes;
        Ok(())
    }

    /// Returns the total of the bytes that were added, which can exceed the capped charge.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn a_tenant_gets_half_and_one_response_of_any_size() {
        let budget = ResponseBudget::new(256 * MIB);
        let refusal = |tenant| budget.charge(tenant, 1).unwrap_err().message;
        let first = [100 * MIB, 4 * MIB].map(|bytes| budget.charge("a", bytes).unwrap());
        assert!(refusal("a").contains("16 MiB of responses to clients of this tenant"));
        let _second = [(); 16].map(|()| budget.charge("b", MIB).unwrap());
        assert!(refusal("c").contains("32 MiB of responses to clients,"));
        drop(first);
        assert_eq!(budget.charge("c", 100 * MIB).unwrap().bytes(), 100 * MIB);
        assert!(!budget.tenants.lock().contains_key("a"));
    }

    #[test]
    fn a_large_body_is_charged_until_its_last_part_is_dropped() {
        let budget = ResponseBudget::new(256 * MIB);
        let body = |bytes: usize| budget.charge_body("a", vec![0; bytes]);
        let _first = body(8 << 20).unwrap();
        let end_of_second = body(8 << 20).unwrap().slice(7 << 20..);
        assert!(body(SMALL_RESPONSE_BYTES + 1).is_err());
        assert!(body(SMALL_RESPONSE_BYTES).is_ok());
        drop(end_of_second);
        assert!(body(8 << 20).is_ok());
    }
}
