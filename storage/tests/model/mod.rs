//! Tests random operations on a real RocksDB against a map. The store's content and decisions must follow the rules,
//! regardless of flushes, crashes and copies to another store.

#![allow(unreachable_pub, reason = "modules of one test")]

mod ops;
mod rules;
mod value;
mod world;

use std::collections::BTreeMap;

use proptest::prelude::*;
use quorate_storage::Limits;

use crate::support::{BASE_MS, Disk};
use ops::{Op, op};
use world::{World, apply};

const TENANTS: [&str; 2] = ["acme", "zoo"];

proptest! {
    #![proptest_config(ProptestConfig { cases: 96, ..ProptestConfig::default() })]

    #[test]
    fn the_store_does_what_the_rules_say(ops in proptest::collection::vec(op(), 1..40)) {
        let mut world = World::new();
        let retention_ms = 3_000_000;
        world.step(Op::Limits(BASE_MS, Limits { retention_ms, ..Limits::default() }));
        for op in ops {
            world.step(op);
            world.check_reads();
        }
        // A store that never flushed or crashed must make the same decisions and have the same content.
        let disk = Disk::new();
        let fresh = disk.open();
        for (index, (logged, outcome)) in world.log.iter().enumerate() {
            prop_assert_eq!(&apply(&fresh.shard, index as u64 + 1, logged), outcome);
        }
        let checksum = fresh.shard.checksum().unwrap();
        prop_assert_eq!(world.node.shard.checksum().unwrap(), checksum);
        let samples: usize = world.model.series.values().map(BTreeMap::len).sum();
        prop_assert_eq!(checksum.samples, samples as u64);
        prop_assert_eq!(fresh.shard.membership(), world.node.shard.membership());
    }
}
