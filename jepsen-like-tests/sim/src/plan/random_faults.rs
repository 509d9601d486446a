//! Chooses the faults of a plan at random.

use std::time::Duration;

use super::faults::{Crash, Fault, MoveCrash, MoveStep, Party, Point, Victim};
use crate::network::{Address, Conditions};
use crate::random::Random;

/// Adds moves to two out of five runs. It also removes `Fault::Wipe` from those runs, because the harness can track
/// only one membership change at a time.
pub(super) fn add_moves(faults: &mut Vec<(Duration, Fault)>, seed: u64, nodes: u64, lasts: Duration) {
    let r = &mut Random::new(seed).fork("moves", 0);
    if !r.permille(400) {
        return;
    }
    faults.retain(|(_, fault)| !matches!(fault, Fault::Wipe { .. }));
    for _ in 0..r.between(1, 3) {
        let at = millis(r, 800, lasts.as_millis() as u64 * 2 / 3);
        let source = victim(r, nodes);
        let mut crashes: Vec<MoveCrash> = (0..r.between(0, 4)).map(|_| move_crash(r)).collect();
        if r.permille(200) {
            // The target stays down after its promotion, so that the move is reverted.
            let step = MoveStep::Promote;
            let party = Party::Target;
            let down = millis(r, 1_500, 4_000);
            crashes = vec![
                MoveCrash {
                    step,
                    party,
                    down,
                    ..move_crash(r)
                },
                MoveCrash {
                    step: MoveStep::Revert,
                    ..move_crash(r)
                },
            ];
        }
        let cancel_after = r.permille(100).then(|| millis(r, 0, 400));
        faults.push((
            at,
            Fault::Move {
                source,
                crashes,
                cancel_after,
            },
        ));
    }
    faults.sort_by_key(|(at, _)| *at);
}

fn move_crash(r: &mut Random) -> MoveCrash {
    let within_us = *r.pick(&[1, 1_000, 10_000]);
    MoveCrash {
        step: *r.pick(&MoveStep::ALL),
        party: *r.pick(&Party::ALL),
        after: Duration::from_micros(r.below(within_us)),
        crash: crash(r),
        down: millis(r, 0, 1_500),
    }
}

fn victim(r: &mut Random, nodes: u64) -> Victim {
    if r.permille(450) {
        Victim::Leader
    } else {
        Victim::Node(r.between(1, nodes))
    }
}

pub(crate) fn crash(r: &mut Random) -> Crash {
    *r.pick(&[Crash::Kill, Crash::Power, Crash::Power])
}

pub(crate) fn millis(r: &mut Random, low: u64, high: u64) -> Duration {
    Duration::from_millis(r.between(low, high))
}

pub(super) fn fault(r: &mut Random, nodes: u64, calm: Conditions) -> Fault {
    let polls = if r.permille(500) {
        r.below(40)
    } else {
        r.below(2_000)
    };
    match r.below(100) {
        0..16 => Fault::CrashAt {
            victim: victim(r, nodes),
            crash: crash(r),
            polls,
            down: millis(r, 0, 3_000),
        },
        16..26 => {
            let mut all: Vec<Address> = (1..=nodes).collect();
            r.shuffle(&mut all);
            let several = r.between(nodes / 2 + 1, nodes) as usize;
            Fault::CrashTogether {
                nodes: all[..several].to_vec(),
                crash: crash(r),
                down: millis(r, 0, 1_500),
            }
        }
        26..38 => Fault::CutLeader {
            lasts: millis(r, 200, 4_000),
            one_way: r.permille(300),
            clients: r.permille(400),
        },
        38..46 => Fault::Cut {
            links: links(r, nodes),
            lasts: millis(r, 200, 4_000),
        },
        46..51 => Fault::BadLinks {
            conditions: Conditions {
                delay_min: calm.delay_min,
                delay_max: millis(r, 20, 150),
                loss_permille: r.between(0, 250),
                duplicate_permille: r.between(0, 300),
            },
            lasts: millis(r, 500, 4_000),
        },
        51..56 => Fault::SlowDisk {
            victim: victim(r, nodes),
            sync: millis(r, 50, 2_500),
            lasts: millis(r, 300, 3_000),
        },
        56..62 => Fault::FailSync {
            victim: victim(r, nodes),
            down: millis(r, 0, 1_500),
        },
        62..68 => Fault::Pause {
            victim: victim(r, nodes),
            lasts: millis(r, 300, 3_000),
        },
        68..71 => Fault::Clock {
            node: r.between(1, nodes),
            offset_ms: r.between(0, 100_000) as i64 - 50_000,
        },
        71..75 => Fault::Transfers {
            times: r.between(1, 6),
        },
        75..78 => Fault::RollingRestart,
        78..83 => Fault::CrashInSnapshot {
            node: r.between(1, nodes),
            down: millis(r, 1_500, 4_000),
            frame: r.below(4),
            polls: r.below(30),
        },
        83..88 => Fault::LeaseTrap {
            first: millis(r, 600, 1_600),
        },
        88..97 => Fault::CrashNear {
            victim: victim(r, nodes),
            point: *r.pick(&[
                Point::Flush,
                Point::Flush,
                Point::Purge,
                Point::Vote,
                Point::Truncate,
                Point::Install,
            ]),
            polls: r.below(8),
            crash: crash(r),
            down: millis(r, 0, 1_500),
        },
        _ => Fault::Wipe {
            node: r.between(1, nodes),
        },
    }
}

/// Returns links to cut, in one of four patterns: a minority is isolated, two sides are connected only by a bridge
/// node, the clients are cut off from one node, or a few random links are cut.
fn links(r: &mut Random, nodes: u64) -> Vec<(Address, Address)> {
    let mut all: Vec<Address> = (1..=nodes).collect();
    r.shuffle(&mut all);
    let both = |a: &[Address], b: &[Address]| -> Vec<(Address, Address)> {
        let pairs = a.iter().flat_map(|a| b.iter().map(move |b| (*a, *b)));
        pairs.flat_map(|(a, b)| [(a, b), (b, a)]).collect()
    };
    match r.below(4) {
        0 => {
            let (few, rest) = all.split_at(nodes as usize / 2);
            both(few, rest)
        }
        // Two sides that can't reach each other, although both reach the bridge node.
        1 => {
            let (left, right) = all[1..].split_at(nodes as usize / 2);
            both(left, right)
        }
        2 => both(&[crate::network::CLIENTS], &all[..1]),
        _ => (0..r.between(1, 4))
            .map(|_| (r.between(1, nodes), r.between(1, nodes)))
            .filter(|(from, to)| from != to)
            .collect(),
    }
}
