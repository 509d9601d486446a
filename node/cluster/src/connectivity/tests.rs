use std::collections::BTreeMap;
use std::time::Duration;

use quorate_raft_log::MAX_ROUND_TRIP;

use super::*;

const fn ms(millis: u64) -> Duration {
    Duration::from_millis(millis)
}

/// Nodes that probe each other and exchange their reports once a second.
struct Cluster {
    now: Duration,
    nodes: Vec<u64>,
    voters: Voters,
    tables: BTreeMap<u64, Connectivity>,
    choices: BTreeMap<u64, LeaderChoice>,
    /// The round trips of the links that differ from the default of 1 ms. `None` stands for a link that is cut.
    links: BTreeMap<(u64, u64), Option<Duration>>,
    /// A node that sends no reports.
    old_release: Option<u64>,
    /// A node that doesn't even respond to heartbeats.
    silent: Option<u64>,
    /// A node that runs release 0.7.0, which chooses leaders by other rules.
    other_rules: Option<u64>,
    /// The delay that a node's busy CPUs add to each probe that it sends or answers.
    cpu_delays: BTreeMap<u64, Duration>,
}

impl Cluster {
    fn new(size: u64) -> Cluster {
        Cluster::with_voters(size, size)
    }

    /// Creates a cluster of `size` nodes, of which only the first `voters` vote.
    fn with_voters(size: u64, voters: u64) -> Cluster {
        let nodes: Vec<u64> = (1..=size).collect();
        let mut cluster = Cluster {
            now: Duration::from_secs(1 << 30),
            tables: nodes
                .iter()
                .map(|node| (*node, Connectivity::new(*node)))
                .collect(),
            choices: (1..=voters).map(|node| (node, LeaderChoice::default())).collect(),
            links: BTreeMap::new(),
            old_release: None,
            silent: None,
            other_rules: None,
            cpu_delays: BTreeMap::new(),
            voters: Voters {
                nodes: (1..=voters).collect(),
                max_round_trip: MAX_ROUND_TRIP,
            },
            nodes,
        };
        cluster.run(10);
        cluster
    }

    fn table(&mut self, node: u64) -> &mut Connectivity {
        self.tables.get_mut(&node).unwrap()
    }

    fn set_relay(&mut self, from: u64, to: u64, relay: Option<u64>) {
        self.table(from).set_relay(to, relay);
    }

    /// Cuts the link between nodes 1 and 2, and has node 3 relay for it.
    fn bridge(&mut self) {
        self.links.extend([((1, 2), None), ((2, 1), None)]);
        self.run(3);
        self.set_relay(1, 2, Some(3));
        self.set_relay(2, 1, Some(3));
    }

    /// Cuts and heals the link between nodes 1 and 2 repeatedly, so that afterwards the nodes wait for more than a
    /// minute before they trust the link again.
    fn flap_and_bridge(&mut self) {
        for _ in 0..5 {
            self.bridge();
            self.run(5);
            self.links.clear();
            self.seconds_until(|now| !now.tables[&1].is_down(2));
        }
        self.bridge();
        self.run(5);
        self.links.clear();
    }

    /// Sets the round trip of all links to and from `node`. `None` cuts them.
    fn set_all(&mut self, node: u64, round_trip: Option<Duration>) {
        for other in self.nodes.clone() {
            self.links
                .extend([((node, other), round_trip), ((other, node), round_trip)]);
        }
    }

    fn probe(&mut self, from: u64, to: u64) {
        let now = self.now;
        let link = self.links.get(&(from, to)).copied();
        let Some(round_trip) = link.unwrap_or(Some(ms(1))) else {
            return self.table(from).checked(to, Reach::Nothing, now, now);
        };
        let cpu_delay: Duration = [from, to]
            .iter()
            .filter_map(|node| self.cpu_delays.get(node))
            .sum();
        self.table(from).checked(to, Reach::NewConnections, now, now);
        self.table(from).responded(to, now, now + round_trip + cpu_delay);
        for (sender, receiver) in [(from, to), (to, from)] {
            if self.old_release == Some(sender) {
                continue;
            }
            let mut report = self.table(sender).report(1, now);
            if self.other_rules == Some(sender) {
                report.cpu_delay_us = None;
            }
            self.table(receiver).reported(sender, &report, now);
        }
    }

    fn choose(&mut self) {
        for (node, choice) in &mut self.choices {
            let may_lead = |other| Some(other) != self.silent;
            choice.update(&self.tables[node], &self.voters, may_lead, self.now);
        }
    }

    fn run(&mut self, seconds: u64) {
        for _ in 0..seconds {
            self.now += ms(1_000);
            for from in self.nodes.clone() {
                let others = self.nodes.clone().into_iter().filter(|to| *to != from);
                others.for_each(|to| self.probe(from, to));
                if let Some(delay) = self
                    .cpu_delays
                    .get(&from)
                    .copied()
                    .filter(|_| !self.tables[&from].is_settled())
                {
                    let now = self.now;
                    self.table(from).responded_to_itself(now, now + 2 * delay);
                }
            }
            self.choose();
        }
    }

    fn handover(&self, leader: u64, preferred: u64) -> Option<Handover> {
        self.choices[&leader].choose(&Candidates {
            group: 0,
            has_quorum: true,
            last_resorts: &[],
            preferred: Some(preferred),
        })
    }

    fn seconds_until(&mut self, holds: impl Fn(&Cluster) -> bool) -> u64 {
        let found = (1..1_000).find(|_| {
            self.run(1);
            holds(self)
        });
        found.unwrap()
    }
}

#[test]
fn only_the_round_trip_to_a_majority_of_its_own_voters_counts_against_a_leader() {
    for round_trip in [100, 400] {
        let mut cluster = Cluster::with_voters(5, 3);
        for (near, far) in [1, 2]
            .into_iter()
            .flat_map(|near| [(near, 3), (near, 4), (near, 5)])
        {
            let link = Some(ms(round_trip));
            cluster.links.extend([((near, far), link), ((far, near), link)]);
        }
        cluster.run(10);
        assert_eq!(cluster.handover(1, 3), None);
        assert_eq!(
            cluster.handover(3, 3),
            Some(Handover::GiveWay(1, Drawback::SlowLinks))
        );
    }
}

#[test]
fn a_busy_node_has_no_slow_links_and_keeps_its_groups() {
    let mut cluster = Cluster::new(3);
    cluster.cpu_delays.insert(1, ms(150));
    for _ in 0..60 {
        cluster.run(1);
        let links = cluster.tables[&2].links(cluster.now);
        assert!(links.iter().all(|link| link.state == LinkState::Up), "{links:?}");
        assert_eq!(cluster.handover(1, 1), None);
    }
    // Timeouts still have to allow for the CPU delay.
    assert_eq!(cluster.tables[&2].round_trip(1, cluster.now), Some(ms(151)));
    cluster.set_all(1, Some(ms(600)));
    cluster.run(6);
    assert_eq!(
        cluster.handover(1, 1),
        Some(Handover::GiveWay(2, Drawback::SlowLinks))
    );
}

#[test]
fn a_node_that_is_busy_from_its_start_has_no_slow_links() {
    let mut cluster = Cluster::new(3);
    cluster.tables = (1..=3).map(|node| (node, Connectivity::new(node))).collect();
    cluster.cpu_delays.insert(1, ms(300));
    for _ in 0..60 {
        cluster.run(1);
        let links = cluster.tables[&2].links(cluster.now);
        assert!(links.iter().all(|link| link.state == LinkState::Up), "{links:?}");
        assert_eq!(cluster.handover(1, 1), None);
    }
}

#[test]
fn a_spike_of_cpu_delay_changes_neither_the_round_trip_nor_the_state_of_a_long_link() {
    let mut cluster = Cluster::new(2);
    cluster.tables = (1..=2).map(|node| (node, Connectivity::new(node))).collect();
    cluster.set_all(1, Some(ms(70)));
    cluster.run(10);
    let now = cluster.now;
    cluster.table(1).responded_to_itself(now, now + ms(200));
    for _ in 0..20 {
        cluster.run(1);
        let link = cluster.tables[&1].links(cluster.now)[0];
        assert_eq!((link.state, link.round_trip), (LinkState::Up, Some(ms(70))));
    }
}

#[test]
fn a_node_of_the_last_release_gets_no_group_for_speed_or_balance() {
    let mut cluster = Cluster::new(3);
    cluster.other_rules = Some(2);
    cluster.run(20);
    assert_eq!(cluster.handover(1, 2), None);
    assert_eq!(cluster.handover(1, 3), Some(Handover::Preferred(3)));
    cluster.set_all(1, Some(ms(100)));
    cluster.run(20);
    assert_eq!(
        cluster.handover(1, 2),
        Some(Handover::GiveWay(3, Drawback::SlowLinks))
    );
}

#[test]
fn only_an_idle_link_that_works_both_ways_gets_small_probes() {
    let mut cluster = Cluster::new(3);
    let is_padded =
        |cluster: &Cluster| [2, 3].map(|node| cluster.tables[&1].take_need_for_padding(node, cluster.now));
    assert_eq!(is_padded(&cluster), [false, false]);
    cluster.table(1).note_traffic(2);
    assert_eq!(is_padded(&cluster), [true, false]);
    cluster.table(1).note_entries();
    assert_eq!(is_padded(&cluster), [true, true]);
    assert_eq!(is_padded(&cluster), [false, false]);
    cluster.links.insert((3, 1), None);
    cluster.run(2);
    assert_eq!(is_padded(&cluster), [false, true]);
}

#[test]
fn a_leader_that_nobody_can_dial_gives_way() {
    let mut cluster = Cluster::new(3);
    cluster.links.extend([((2, 1), None), ((3, 1), None)]);
    cluster.run(4);
    assert_eq!(
        cluster.handover(1, 1),
        Some(Handover::GiveWay(2, Drawback::CutOff))
    );
    assert_eq!((cluster.handover(2, 1), cluster.handover(3, 1)), (None, None));
    assert_eq!(
        [1, 3].map(|node| cluster.choices[&2].would_give_back(node)),
        [true, false]
    );
}

#[test]
fn a_leader_that_all_voters_reach_stays_although_more_nodes_reach_another() {
    let mut cluster = Cluster::with_voters(6, 3);
    for (a, b) in [(1, 5), (1, 6), (2, 5), (2, 6), (2, 3)] {
        cluster.links.extend([((a, b), None), ((b, a), None)]);
    }
    cluster.run(10);
    assert_eq!(cluster.handover(1, 1), None);
    assert_eq!(
        cluster.handover(3, 3),
        Some(Handover::GiveWay(1, Drawback::CutOff))
    );
}

#[test]
fn a_link_with_a_relay_moves_no_leader() {
    let mut cluster = Cluster::new(3);
    cluster.bridge();
    assert_eq!(cluster.tables[&1].relay_candidates(2, cluster.now), [3]);
    cluster.run(4);
    assert!((1..=3).all(|leader| cluster.handover(leader, leader).is_none()));
    assert_eq!(cluster.tables[&1].round_trip(2, cluster.now), Some(ms(2)));
    // After the relay's report has expired, the relayed round trip still includes the leg from this node to the relay.
    let own = cluster.tables[&1].links(cluster.now + ms(60_000))[0];
    assert_eq!((own.to, own.relayed_round_trip), (2, Some(ms(1))));
    let down: Vec<_> = cluster.tables[&3]
        .links(cluster.now)
        .into_iter()
        .filter(|l| l.state == LinkState::Down)
        .collect();
    assert!(
        down.iter().all(|link| link.relayed_round_trip == Some(ms(2))),
        "{down:?}"
    );
    let down: Vec<_> = down
        .iter()
        .map(|link| (link.from, link.to, link.relay, link.age))
        .collect();
    assert_eq!(down, [(1, 2, Some(3), ms(6_000)), (2, 1, Some(3), ms(6_000))]);
}

#[test]
fn a_crash_and_a_restart_move_no_leader_although_nodes_notice_them_at_different_times() {
    let mut cluster = Cluster::new(3);
    cluster.set_all(3, None);
    for _ in 0..2 {
        cluster.now += ms(1_000);
        cluster.probe(1, 3);
        cluster.probe(1, 2);
        cluster.choose();
        assert_eq!(cluster.handover(1, 1), None);
    }
    cluster.run(20);
    cluster.links.clear();
    for _ in 0..2 {
        cluster.now += ms(1_000);
        cluster.probe(2, 3);
        cluster.probe(1, 2);
        cluster.choose();
        assert_eq!(cluster.handover(1, 1), None);
    }
}

#[test]
fn a_slow_node_gives_way_and_waits_longer_after_each_relapse() {
    let mut cluster = Cluster::new(3);
    let mut waits = Vec::new();
    for _ in 0..4 {
        cluster.set_all(1, Some(ms(100)));
        let gives_way = Some(Handover::GiveWay(2, Drawback::SlowLinks));
        assert_eq!(cluster.seconds_until(|now| now.handover(1, 1) == gives_way), 4);
        cluster.run(300);
        assert_eq!(cluster.handover(2, 1), None, "it is still slow");
        assert!(cluster.tables[&2].is_distant(1) && !cluster.tables[&2].is_distant(3));
        cluster.links.clear();
        waits.push(cluster.seconds_until(|now| now.handover(2, 1) == Some(Handover::Preferred(1))));
    }
    assert_eq!(waits, [6, 11, 21, 41]);
}

#[test]
fn three_regions_are_equally_good_and_single_late_probes_change_nothing() {
    let mut cluster = Cluster::new(3);
    for (a, b, round_trip) in [(1, 2, 70), (1, 3, 140), (2, 3, 190)] {
        cluster
            .links
            .extend([((a, b), Some(ms(round_trip))), ((b, a), Some(ms(round_trip)))]);
    }
    cluster.run(2 * 3_600);
    let usual = cluster.links.clone();
    cluster.set_all(3, Some(ms(900)));
    cluster.run(2);
    assert!(!cluster.tables[&3].is_settled());
    cluster.links = usual;
    cluster.run(1);
    assert!((1..=3).all(|node| cluster.handover(node, node).is_none()));
    let links = cluster.tables[&1].links(cluster.now);
    assert!(
        links.len() == 6 && links.iter().all(|link| link.state == LinkState::Up),
        "{links:?}"
    );
}

#[test]
fn only_a_node_with_more_failing_sources_than_others_gives_way() {
    let mut cluster = Cluster::new(3);
    for node in 1..=3 {
        cluster.table(node).set_failing_sources("discovery", 1);
        cluster.run(1);
        assert_eq!(cluster.handover(1, 1), None);
    }
    cluster.run(60);
    cluster.table(1).set_failing_sources("kafka", 1);
    let gives_way = Some(Handover::GiveWay(2, Drawback::FailingSources));
    assert_eq!(cluster.seconds_until(|now| now.handover(1, 1) == gives_way), 4);
    assert_eq!(cluster.handover(2, 1), None);
    assert_eq!(cluster.tables[&3].failing_sources(1, cluster.now), Some(2));
}

#[test]
fn a_node_that_would_have_no_quorum_gets_no_group() {
    let handovers = [3, 4].map(|voters| {
        let mut cluster = Cluster::with_voters(5, voters);
        cluster.set_all(1, Some(ms(100)));
        cluster.set_all(4, None);
        // With four voters, the link between nodes 2 and 3 is cut too. Node 4 is already cut off, so only node 1 still
        // reaches a majority of three.
        cluster.links.extend(
            [((2, 3), None), ((3, 2), None)]
                .into_iter()
                .filter(|_| voters == 4),
        );
        cluster.run(10);
        cluster.handover(1, 2)
    });
    assert_eq!(handovers, [Some(Handover::GiveWay(2, Drawback::SlowLinks)), None]);
}

#[test]
fn a_link_that_flaps_keeps_its_relay() {
    let mut cluster = Cluster::new(3);
    let mut waits = Vec::new();
    for _ in 0..3 {
        cluster.links.insert((1, 2), None);
        cluster.run(1);
        cluster.set_relay(1, 2, Some(3));
        cluster.links.clear();
        waits.push(cluster.seconds_until(|now| now.tables[&1].relay(2).is_none()));
    }
    assert_eq!(waits, [6, 11, 21]);
    cluster.links.insert((1, 2), None);
    cluster.run(1);
    cluster.links.clear();
    assert_eq!(
        cluster.seconds_until(|now| now.tables[&1].is_usable(2)),
        1,
        "it has no relay"
    );
}

#[test]
fn a_link_is_up_for_as_long_as_its_open_connection_works() {
    let mut cluster = Cluster::new(2);
    let now = cluster.now;
    let table = cluster.table(1);
    let steps = [
        (Reach::OpenConnection, LinkState::Up, true),
        (Reach::NewConnections, LinkState::Up, false),
        (Reach::Nothing, LinkState::Down, false),
    ];
    for (reach, state, refuses_connections) in steps {
        table.checked(2, reach, now, now);
        let link = table.links(now)[0];
        assert_eq!(
            (link.state, link.refuses_connections),
            (state, refuses_connections)
        );
    }
    table.responded(2, now, now + PING_TIMEOUT + ms(1));
    assert!(table.is_down(2), "the next check would fail again");
    table.responded(2, now, now + PING_TIMEOUT);
    assert!(!table.is_down(2));
}

#[test]
fn a_slow_node_gives_way_also_to_nodes_that_it_has_often_lost() {
    let mut cluster = Cluster::new(3);
    for _ in 0..6 {
        cluster.set_all(1, None);
        cluster.run(2);
        cluster.links.clear();
        cluster.seconds_until(|now| now.handover(1, 2) == Some(Handover::Preferred(2)));
    }
    cluster.set_all(1, None);
    cluster.run(2);
    cluster.set_all(1, Some(ms(100)));
    let gives_way = Some(Handover::GiveWay(2, Drawback::SlowLinks));
    assert_eq!(cluster.seconds_until(|now| now.handover(1, 1) == gives_way), 4);
}

#[test]
fn nodes_that_recover_from_a_shared_outage_at_different_times_keep_their_groups() {
    let mut cluster = Cluster::new(3);
    (1..=3).for_each(|node| cluster.table(node).set_failing_sources("discovery", 1));
    cluster.run(60);
    cluster.table(2).set_failing_sources("discovery", 0);
    let gives_way = Some(Handover::GiveWay(2, Drawback::FailingSources));
    assert_eq!(cluster.seconds_until(|now| now.handover(1, 1) == gives_way), 36);
}

#[test]
fn a_slow_node_gives_way_to_no_release_that_would_give_the_group_back() {
    let mut cluster = Cluster::new(3);
    cluster.old_release = Some(2);
    cluster.tables = (1..=3).map(|node| (node, Connectivity::new(node))).collect();
    cluster.set_all(1, Some(ms(100)));
    cluster.run(20);
    assert_eq!(
        cluster.handover(1, 1),
        Some(Handover::GiveWay(3, Drawback::SlowLinks))
    );
}

#[test]
fn a_link_that_works_again_leaves_a_relay_that_has_become_slow() {
    let waits = [1, 100, 400].map(|round_trip| {
        let mut cluster = Cluster::new(3);
        cluster.flap_and_bridge();
        cluster.set_all(3, Some(ms(round_trip)));
        cluster.seconds_until(|now| !now.tables[&1].is_down(2))
    });
    assert_eq!(waits, [161, 4, 4]);
}

#[test]
fn a_node_that_is_too_far_gives_way_to_nodes_whose_link_has_flapped() {
    let mut cluster = Cluster::new(3);
    cluster.flap_and_bridge();
    cluster.set_all(3, Some(ms(400)));
    let gives_way = Some(Handover::GiveWay(1, Drawback::SlowLinks));
    assert!(cluster.seconds_until(|now| now.handover(3, 1) == gives_way) <= 8);
    cluster.run(60);
    assert_eq!(cluster.handover(1, 3), None);
}

#[test]
fn a_node_without_its_sources_gives_way_to_nodes_that_need_a_relay() {
    let mut cluster = Cluster::new(3);
    cluster.bridge();
    cluster.run(60);
    cluster.table(3).set_failing_sources("kafka", 1);
    let gives_way = Some(Handover::GiveWay(1, Drawback::FailingSources));
    assert_eq!(cluster.seconds_until(|now| now.handover(3, 1) == gives_way), 4);
    cluster.run(60);
    assert_eq!(cluster.handover(1, 3), None);
}

#[test]
fn a_leader_whose_majority_gets_only_its_heartbeats_gives_way() {
    let mut cluster = Cluster::new(3);
    cluster
        .links
        .extend([((1, 2), None), ((2, 1), None), ((2, 3), None), ((3, 2), None)]);
    cluster.run(20);
    assert_eq!(cluster.handover(1, 1), None, "it commits with node 3");
    cluster.links.clear();
    cluster.set_all(1, None);
    // The last report of node 3 says that it reaches a majority, and node 2 has sent none.
    let gives_way = Some(Handover::GiveWay(3, Drawback::CannotCommit));
    assert_eq!(cluster.seconds_until(|now| now.handover(1, 1) == gives_way), 3);
    assert_eq!(cluster.handover(2, 1), None);
    let without_quorum = Candidates {
        group: 0,
        has_quorum: false,
        last_resorts: &[],
        preferred: None,
    };
    assert_eq!(cluster.choices[&1].choose(&without_quorum), None);
}

#[test]
fn a_leader_gives_way_if_one_voter_gets_only_its_heartbeats_and_the_other_nothing() {
    let mut cluster = Cluster::new(3);
    cluster.silent = Some(2);
    cluster.set_all(2, None);
    cluster.run(20);
    assert_eq!(cluster.handover(1, 1), None);

    cluster.links.clear();
    cluster.set_all(1, None);
    cluster.run(3);
    let gives_way = Some(Handover::GiveWay(3, Drawback::CannotCommit));
    assert_eq!(cluster.handover(1, 1), gives_way);
}

#[test]
fn the_only_node_with_a_source_waits_longer_each_time_that_it_was_too_far() {
    let mut cluster = Cluster::new(3);
    cluster.table(2).set_failing_sources("kafka", 1);
    cluster.table(3).set_failing_sources("kafka", 1);
    let waits = [(); 3].map(|()| {
        cluster.set_all(1, Some(ms(400)));
        cluster.run(20);
        assert_eq!(cluster.handover(2, 2), None);
        cluster.links.clear();
        cluster.seconds_until(|now| now.handover(2, 2).is_some())
    });
    assert_eq!(waits, [6, 11, 21]);
}

#[test]
fn a_leader_stays_if_the_only_other_node_is_too_far_for_an_election() {
    let mut cluster = Cluster::new(3);
    cluster.set_all(3, Some(ms(300)));
    cluster.run(10);
    cluster.set_all(2, None);
    cluster.run(120);
    assert_eq!(cluster.handover(1, 3), None);
    cluster.voters.max_round_trip = ms(400);
    cluster.run(20);
    assert_eq!(cluster.handover(1, 3), Some(Handover::Preferred(3)));

    cluster.table(1).set_failing_sources("kafka", 1);
    cluster.run(10);
    let gives_way = Some(Handover::GiveWay(3, Drawback::FailingSources));
    assert_eq!(cluster.handover(1, 1), gives_way);
    cluster.voters.max_round_trip = MAX_ROUND_TRIP;
    cluster.run(1);
    assert_eq!(cluster.handover(1, 1), None);
}
