use proptest::prelude::*;

use super::*;

const MIB: usize = 1 << 20;

/// Returns pools in which the pool for silences has 24 MiB. Of these, 18 MiB are shared, and each tenant is assured of
/// 96 KiB.
fn pools() -> Pools {
    Pools::new(32 * 24 * MIB)
}

fn account(pools: &Pools, tenant: &str) -> Account {
    pools.account(Kind::Silences, &tenant.into())
}

fn fill(account: &Account) {
    account
        .grow(account.limit_bytes().saturating_sub(account.used_bytes()))
        .unwrap();
    assert!(account.grow(1).is_err());
}

#[test]
fn each_greedy_tenant_leaves_room_for_the_next() {
    let pools = pools();
    let accounts: Vec<Account> = (0..64)
        .map(|number| account(&pools, &number.to_string()))
        .collect();
    accounts.iter().for_each(fill);
    let held: Vec<usize> = accounts.iter().map(Account::used_bytes).collect();
    assert_eq!((held[0], held[1], held[63]), (12 * MIB, 4 * MIB, 96 << 10));
    let report = &pools.report()[0];
    assert!(report.used_bytes <= report.total_bytes);
    assert_eq!(
        (report.holders.len(), report.holders[0].tenant.as_str()),
        (MAX_HOLDERS, "0")
    );
    drop(accounts);
    assert_eq!(pools.report(), []);
}

#[test]
fn a_tenant_above_its_limit_keeps_what_it_has_and_may_shrink() {
    let pools = pools();
    let large = account(&pools, "large");
    large.set_used(30 * MIB);
    assert_eq!(pools.share(Kind::Silences, "large").held_bytes, 30 * MIB);
    assert_eq!(large.grow(0), Ok(()));
    let refusal = large.grow(1).unwrap_err().message;
    assert!(
        refusal.contains("tenant large would take 30721 KiB of memory, and may take 12288 KiB"),
        "{refusal}"
    );
    assert_eq!(account(&pools, "small").grow(96 << 10), Ok(()));
    assert_eq!(pools.account(Kind::Alerts, &"large".into()).grow(MIB), Ok(()));
}

#[test]
fn reservations_count_until_they_are_dropped() {
    let pools = pools();
    let account = Arc::new(account(&pools, "a").at_most(MIB));
    let mut first = account.reservation();
    let mut second = account.reservation();
    assert!(first.grow_to(MIB) && !second.grow_to(1));
    assert!(second.grow_beyond_limit_to(1) && !second.grow_beyond_limit_to(12 * MIB));
    drop(first);
    assert!(second.grow_to(MIB));
}

#[test]
fn small_things_fit_beside_a_tenants_storm_but_not_without_end() {
    let pools = pools();
    let stormy = Arc::new(account(&pools, "stormy"));
    stormy.set_used(30 * MIB);
    assert!(stormy.reservation().grow_beyond_limit_to(96 << 10));
    stormy.set_used(30 * MIB + (96 << 10));
    assert!(!stormy.reservation().grow_beyond_limit_to(1));
}

#[test]
fn steady_alerts_grow_a_little_after_another_tenant_has_lowered_their_limit() {
    let pools = pools();
    let steady = Arc::new(account(&pools, "steady").at_most(11 * MIB + 1_000));
    steady.set_used(11 * MIB);
    let stormy = account(&pools, "stormy");
    fill(&stormy);
    assert!(!steady.reservation().grow_to(1));
    assert!(steady.reservation().grow_beyond_share_to(1_000));
    assert!(!steady.reservation().grow_beyond_share_to(1_001));
}

proptest! {
    #[test]
    fn no_order_of_changes_exceeds_the_pool(
        changes in prop::collection::vec((0..100usize, 0..8 * MIB, 0..8u32, any::<bool>()), 0..400),
    ) {
        let pools = pools();
        let accounts: Vec<Account> = (0..100).map(|number| account(&pools, &number.to_string())).collect();
        for (tenant, bytes, shift, grows) in changes {
            let account = &accounts[tenant];
            let bytes = bytes >> shift;
            if grows {
                let _ = account.grow(bytes);
            } else {
                account.set_used(account.used_bytes().saturating_sub(bytes));
            }
            let sum: usize = accounts.iter().map(Account::used_bytes).sum();
            prop_assert!(sum <= 24 * MIB);
            prop_assert_eq!(pools.report().first().map_or(0, |pool| pool.used_bytes), sum as u64);
        }
    }
}
