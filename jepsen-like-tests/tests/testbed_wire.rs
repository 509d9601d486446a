//! Tests a testbed's network without nodes: cuts, closed ports and the switch.

use std::fs::File;
use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsFd as _;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use quorate_jepsen_like_tests::report::{say, skip};
use quorate_jepsen_like_tests::testbed::{Disturbance, Peer, Refusal, Testbed, TestbedOptions, Wire};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

const PORT: u16 = 9;
/// Without an injected delay, a packet arrives within this time even on a busy machine.
const SOON: Duration = Duration::from_secs(2);
/// How long to wait for a packet that should be dropped.
const NEVER: Duration = Duration::from_millis(150);
/// A stream has ended once nothing arrives for this long.
const SILENCE: Duration = Duration::from_millis(300);

/// Creates a testbed without starting its nodes. If this machine can't run one, it reports the test as skipped and
/// returns `None`.
pub(crate) fn testbed(test: &str, options: &TestbedOptions) -> Result<Option<Testbed>> {
    if let Some(missing) = Testbed::missing() {
        skip(test, missing);
        return Ok(None);
    }
    // No node is started, so any program that exists will do as the nodes' binary.
    let binary = "/bin/true".into();
    Testbed::prepare(&TestbedOptions {
        binary,
        ..options.clone()
    })
    .map(Some)
}

/// Runs `act` in the peer's network namespace. Sockets that it opens stay in that namespace.
fn inside<T: Send>(testbed: &Testbed, peer: Peer, act: impl FnOnce() -> Result<T> + Send) -> Result<T> {
    let Peer::Node(id) = peer else {
        return act();
    };
    let namespace = File::open(testbed.namespace(id)?)?;
    std::thread::scope(|scope| {
        let thread = scope.spawn(|| {
            move_into_link_name_space(namespace.as_fd(), Some(LinkNameSpaceType::Network))?;
            act()
        });
        thread
            .join()
            .map_err(|_| anyhow::anyhow!("the thread panicked"))?
    })
}

fn address(testbed: &Testbed, peer: Peer) -> Result<SocketAddr> {
    let nodes = testbed.nodes();
    let first = nodes.first().context("no node")?;
    let (host, _) = first.http.rsplit_once(':').context("no port")?;
    let (network, _) = host.rsplit_once('.').context("no address")?;
    let last = match peer {
        Peer::Node(id) => id,
        Peer::Clients => 254,
    };
    Ok(format!("{network}.{last}:{PORT}").parse()?)
}

/// A datagram socket for each peer.
struct Ends(Vec<(Peer, SocketAddr, UdpSocket)>);

impl Ends {
    fn of(testbed: &Testbed) -> Result<Ends> {
        let peers = testbed.ids().into_iter().map(Peer::Node).chain([Peer::Clients]);
        let ends = peers.map(|peer| {
            let address = address(testbed, peer)?;
            let socket = inside(testbed, peer, || Ok(UdpSocket::bind(address)?))?;
            Ok((peer, address, socket))
        });
        Ok(Ends(ends.collect::<Result<_>>()?))
    }

    fn of_peer(&self, peer: Peer) -> Result<&(Peer, SocketAddr, UdpSocket)> {
        let end = self.0.iter().find(|(other, _, _)| *other == peer);
        end.with_context(|| format!("no {peer:?}"))
    }

    fn send(&self, from: Peer, to: Peer, number: u32) -> Result<()> {
        let address = self.of_peer(to)?.1;
        let socket = &self.of_peer(from)?.2;
        socket.send_to(&number.to_le_bytes(), address)?;
        Ok(())
    }

    /// Receives numbers until `enough` have arrived or `limit` has passed.
    fn receive(&self, at: Peer, enough: usize, limit: Duration) -> Result<Vec<u32>> {
        let socket = &self.of_peer(at)?.2;
        let deadline = Instant::now() + limit;
        let mut numbers = Vec::new();
        while numbers.len() < enough && Instant::now() < deadline {
            socket.set_read_timeout(Some((deadline - Instant::now()).max(Duration::from_millis(1))))?;
            let mut bytes = [0; 4];
            match socket.recv(&mut bytes) {
                Ok(_) => numbers.push(u32::from_le_bytes(bytes)),
                Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(numbers)
    }

    /// Whether `number` arrives within `limit`. Late datagrams of earlier checks are skipped.
    fn receives(&self, at: Peer, number: u32, limit: Duration) -> Result<bool> {
        let deadline = Instant::now() + limit;
        while let Some(left) = deadline.checked_duration_since(Instant::now()) {
            if self.receive(at, 1, left)?.contains(&number) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns all ordered pairs of peers for which a datagram gets from the first peer to the second. It waits longer
    /// for the pairs in `expected`.
    fn connected(&self, expected: &[(Peer, Peer)]) -> Result<Vec<(Peer, Peer)>> {
        static NUMBER: AtomicU64 = AtomicU64::new(0);
        let mut connected = Vec::new();
        for pair @ (from, to) in self.pairs() {
            let number = NUMBER.fetch_add(1, Relaxed) as u32;
            self.send(from, to, number)?;
            let limit = if expected.contains(&pair) { SOON } else { NEVER };
            if self.receives(to, number, limit)? {
                connected.push(pair);
            }
        }
        Ok(connected)
    }

    fn pairs(&self) -> Vec<(Peer, Peer)> {
        let peers = || self.0.iter().map(|(peer, _, _)| *peer);
        let all = peers().flat_map(|from| peers().map(move |to| (from, to)));
        all.filter(|(from, to)| from != to).collect()
    }

    fn assert_cut(&self, cut: &[(Peer, Peer)]) -> Result<()> {
        let mut expected = self.pairs();
        expected.retain(|pair| !cut.contains(pair));
        let connected = self.connected(&expected)?;
        ensure!(
            connected == expected,
            "{connected:?} are connected, with {cut:?} cut"
        );
        Ok(())
    }

    /// Sends `count` consecutive numbers at an even pace, starting with 0. Returns the numbers that arrive before the
    /// link falls silent.
    fn stream(&self, from: Peer, to: Peer, count: u32) -> Result<Vec<u32>> {
        std::thread::scope(|scope| {
            let receiver = scope.spawn(|| {
                let mut arrived = Vec::new();
                loop {
                    match self.receive(to, 1, SILENCE)?.first() {
                        Some(number) => arrived.push(*number),
                        None => return Ok(arrived),
                    }
                }
            });
            for number in 0..count {
                self.send(from, to, number)?;
                std::thread::sleep(Duration::from_micros(100));
            }
            receiver
                .join()
                .map_err(|_| anyhow::anyhow!("the receiver panicked"))?
        })
    }
}

const A: Peer = Peer::Node(1);
const B: Peer = Peer::Node(2);
const C: Peer = Peer::Node(3);

fn check_cuts(network: Wire) -> Result<()> {
    let options = TestbedOptions {
        network,
        ..TestbedOptions::default()
    };
    let Some(testbed) = testbed("testbed_wire", &options)? else {
        return Ok(());
    };
    let ends = Ends::of(&testbed)?;
    ends.assert_cut(&[])?;
    testbed.cut(&[(A, B)])?;
    ends.assert_cut(&[(A, B)])?;
    // Cuts add up, and are healed one by one.
    let more = [(B, A), (Peer::Clients, C), (B, Peer::Clients)];
    testbed.cut(&more)?;
    ends.assert_cut(&[(A, B), (B, A), (Peer::Clients, C), (B, Peer::Clients)])?;
    testbed.heal(&[(A, B), (Peer::Clients, C), (A, C)])?;
    ends.assert_cut(&[(B, A), (B, Peer::Clients)])?;
    testbed.heal_network()?;
    ends.assert_cut(&[])?;
    testbed.link_down(1)?;
    let unplugged: Vec<_> = ends
        .pairs()
        .into_iter()
        .filter(|(from, to)| *from == A || *to == A)
        .collect();
    ends.assert_cut(&unplugged)?;
    testbed.link_up(1)?;
    ends.assert_cut(&[])?;
    check_established(&testbed)
}

/// Checks that a cut silently stalls existing connections, and that they continue after the healing.
fn check_established(testbed: &Testbed) -> Result<()> {
    let listener = inside(testbed, A, || Ok(TcpListener::bind(address(testbed, A)?)?))?;
    let mut from = inside(testbed, B, || Ok(TcpStream::connect(address(testbed, A)?)?))?;
    let (mut to, _) = listener.accept()?;
    let mut bytes = [0; 1];
    from.write_all(b"1")?;
    to.read_exact(&mut bytes)?;
    testbed.cut(&[(B, A)])?;
    from.write_all(b"2")?;
    to.set_read_timeout(Some(NEVER))?;
    let error = to
        .read_exact(&mut bytes)
        .err()
        .context("a byte came through the cut")?;
    ensure!(error.kind() == ErrorKind::WouldBlock, "{error}");
    testbed.heal_network()?;
    // The read timeout is long, because TCP retransmits the byte only after a timeout that doubles with each attempt.
    to.set_read_timeout(Some(Duration::from_secs(10)))?;
    to.read_exact(&mut bytes)?;
    ensure!(&bytes == b"2", "{bytes:?}");
    Ok(())
}

#[test]
#[ignore = "long: make test-long"]
fn a_bridge_is_cut_one_way_or_both_and_healed() -> Result<()> {
    check_cuts(Wire::Bridge)
}

#[test]
#[ignore = "long: make test-long"]
fn a_switch_is_cut_one_way_or_both_and_healed() -> Result<()> {
    check_cuts(Wire::Switch)
}

/// Checks that a slow link delays only the chosen peers, and that a reset ends a connection.
fn check_sending(network: Wire) -> Result<()> {
    const BYTES: usize = 400_000;
    let options = TestbedOptions {
        network,
        ..TestbedOptions::default()
    };
    let Some(testbed) = testbed("testbed_wire", &options)? else {
        return Ok(());
    };
    let connect = |to: Peer| -> Result<(TcpStream, TcpStream)> {
        let listener = inside(&testbed, to, || Ok(TcpListener::bind(address(&testbed, to)?)?))?;
        let from = inside(&testbed, A, || Ok(TcpStream::connect(address(&testbed, to)?)?))?;
        Ok((from, listener.accept()?.0))
    };
    let time = |to: Peer| -> Result<Duration> {
        let (mut from, mut end) = connect(to)?;
        let began = Instant::now();
        let sending = std::thread::spawn(move || from.write_all(&vec![1; BYTES]));
        end.set_read_timeout(Some(Duration::from_secs(30)))?;
        end.read_exact(&mut vec![0; BYTES])?;
        sending
            .join()
            .map_err(|_| anyhow::anyhow!("the sender panicked"))??;
        Ok(began.elapsed())
    };
    testbed.cap_rate(1, &[B], 2_000)?;
    let slow = time(B)?;
    let other = time(C)?;
    let waited = testbed.uncap_rate(1)?;
    let after = time(B)?;
    say(format_args!(
        "testbed_wire: {network:?}, {BYTES} bytes took {slow:.0?} at 2 Mbit/s, {other:.0?} to another, {after:.0?} after"
    ));
    // The 400,000 bytes are 3.2 Mbit. The bound allows for an initial burst of 16 kB, which is sent without delay.
    ensure!(
        slow >= Duration::from_millis(1_400) && waited > 0,
        "the link was not slow"
    );
    ensure!(other < slow / 2 && after < slow / 2, "others were slow as well");
    ensure!(testbed.uncap_rate(1)? == 0, "nothing is left to end");

    let (mut reset, _end) = connect(B)?;
    let (mut kept, mut other) = connect(C)?;
    testbed.reset_connections(1, &[B])?;
    reset.write_all(b"1")?;
    let error = reset.read_exact(&mut [0]).err().context("it is alive")?;
    ensure!(error.kind() == ErrorKind::ConnectionReset, "{error}");
    ensure!(testbed.allow_connections(1)? > 0, "nothing was counted");
    kept.write_all(b"1")?;
    other.read_exact(&mut [0])?;
    connect(B)?;
    ensure!(testbed.allow_connections(1)? == 0, "nothing is left to end");
    Ok(())
}

#[test]
#[ignore = "long: make test-long"]
fn a_bridged_node_sends_slowly_or_is_reset() -> Result<()> {
    check_sending(Wire::Bridge)
}

#[test]
#[ignore = "long: make test-long"]
fn a_switched_node_sends_slowly_or_is_reset() -> Result<()> {
    check_sending(Wire::Switch)
}

#[test]
#[ignore = "long: make test-long"]
fn a_port_is_closed_for_one_node_in_one_direction() -> Result<()> {
    const GRPC_PORT: u16 = 7401;
    let Some(testbed) = testbed("testbed_wire", &TestbedOptions::default())? else {
        return Ok(());
    };
    let port_of = |peer| anyhow::Ok(SocketAddr::new(address(&testbed, peer)?.ip(), GRPC_PORT));
    let listen = |peer| inside(&testbed, peer, || Ok(TcpListener::bind(port_of(peer)?)?));
    let dial = |from, to| {
        inside(&testbed, from, || {
            Ok(TcpStream::connect_timeout(&port_of(to)?, SOON))
        })
    };
    let is_refused = |from, to| {
        anyhow::Ok(dial(from, to)?.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused))
    };
    let _at_a = listen(A)?;
    let at_b = listen(B)?;
    let _at_clients = listen(Peer::Clients)?;
    let mut open = dial(A, B)??;
    let mut accepted = at_b.accept()?.0;
    open.set_read_timeout(Some(SOON))?;
    accepted.set_read_timeout(Some(SOON))?;

    testbed.refuse(1, 2, Refusal::Dials)?;
    ensure!(is_refused(A, B)?, "the port is open");
    open.write_all(b"1")?;
    accepted.read_exact(&mut [0])?;

    testbed.refuse(1, 2, Refusal::DialsAndConnections)?;
    open.write_all(b"2")?;
    let error = open
        .read_exact(&mut [0])
        .err()
        .context("the connection is alive")?;
    ensure!(error.kind() == ErrorKind::ConnectionReset, "{error}");
    dial(B, A)??;
    dial(C, B)??;
    testbed.open_ports(2)?;
    dial(A, B)??;

    testbed.refuse_server(1, GRPC_PORT)?;
    ensure!(is_refused(A, Peer::Clients)?, "the server's port is open");
    dial(B, Peer::Clients)??;
    testbed.open_ports(1)?;
    dial(A, Peer::Clients)??;
    Ok(())
}

fn switched_testbed(seed: u64) -> Result<Option<Testbed>> {
    let options = TestbedOptions {
        network: Wire::Switch,
        seed,
        ..TestbedOptions::default()
    };
    testbed("testbed_wire", &options)
}

#[test]
#[ignore = "long: make test-long"]
fn a_switch_delays_by_link_and_direction() -> Result<()> {
    let Some(testbed) = switched_testbed(1)? else {
        return Ok(());
    };
    let ends = Ends::of(&testbed)?;
    let round_trip = |at: Peer| {
        let mut times_ms = Vec::new();
        for number in 0..11 {
            let began = Instant::now();
            ends.send(A, at, number)?;
            ensure!(ends.receive(at, 1, SOON)? == [number], "lost");
            ends.send(at, A, number)?;
            ensure!(ends.receive(A, 1, SOON)? == [number], "lost");
            times_ms.push(began.elapsed().as_secs_f64() * 1e3);
        }
        // Take the fastest round trip, because on a busy machine the slower ones include waiting for a processor.
        Ok(times_ms.into_iter().fold(f64::INFINITY, f64::min))
    };
    let calm_ms = round_trip(B)?;
    let delay = |delay_ms, only| Disturbance {
        delay_ms,
        only,
        ..Disturbance::default()
    };
    testbed.disturb(delay(30, Some((A, B))))?;
    let one_way_ms = round_trip(B)?;
    let other_ms = round_trip(C)?;
    testbed.disturb(delay(30, None))?;
    let both_ms = round_trip(B)?;
    testbed.calm()?;
    let after_ms = round_trip(B)?;
    say(format_args!(
        "testbed_wire: round trips of {calm_ms:.2} ms; {one_way_ms:.1} ms with 30 ms one way, {both_ms:.1} ms both ways, {after_ms:.2} ms after"
    ));
    ensure!(
        calm_ms < 10.0 && other_ms < 10.0 && after_ms < 10.0,
        "undisturbed links are slow"
    );
    ensure!(
        (30.0..45.0).contains(&one_way_ms) && (60.0..80.0).contains(&both_ms),
        "wrong delays"
    );
    ensure!(testbed.switched().delayed >= 33, "{:?}", testbed.switched());
    Ok(())
}

#[test]
#[ignore = "long: make test-long"]
fn a_switch_loses_duplicates_and_reorders_by_its_seed() -> Result<()> {
    const COUNT: u32 = 1_000;
    let lossy = |seed| -> Result<Option<Vec<u32>>> {
        let Some(testbed) = switched_testbed(seed)? else {
            return Ok(None);
        };
        let ends = Ends::of(&testbed)?;
        let only = Some((A, B));
        let calm = Disturbance {
            only,
            ..Disturbance::default()
        };
        testbed.disturb(Disturbance {
            loss_percent: 20.0,
            ..calm
        })?;
        let arrived = ends.stream(A, B, COUNT)?;
        ensure!(
            (740..860).contains(&arrived.len()),
            "{} of {COUNT} arrived",
            arrived.len()
        );
        ensure!(
            u64::from(COUNT) - arrived.len() as u64 == testbed.switched().lost,
            "{:?}",
            testbed.switched()
        );
        testbed.disturb(Disturbance {
            duplicate_percent: 10.0,
            ..calm
        })?;
        let twice = ends.stream(A, B, COUNT)?;
        ensure!((1_060..1_140).contains(&twice.len()), "{} arrived", twice.len());
        ensure!(twice.is_sorted(), "duplicates are out of order");
        testbed.disturb(Disturbance {
            delay_ms: 5,
            jitter_ms: 5,
            ..calm
        })?;
        let jittered = ends.stream(A, B, COUNT)?;
        ensure!(
            jittered == Vec::from_iter(0..COUNT),
            "jitter lost or reordered something"
        );
        testbed.disturb(Disturbance {
            reorder_percent: 10.0,
            ..calm
        })?;
        let mut reordered = ends.stream(A, B, COUNT)?;
        let overtaken = reordered.windows(2).filter(|pair| pair[0] > pair[1]).count();
        ensure!((40..150).contains(&overtaken), "{overtaken} were overtaken");
        reordered.sort_unstable();
        ensure!(reordered == Vec::from_iter(0..COUNT), "reordering lost something");
        say(format_args!(
            "testbed_wire: {} of {COUNT} arrived with 20% loss, {} with 10% duplicates; {overtaken} late with 10% reordered",
            arrived.len(),
            twice.len()
        ));
        Ok(Some(arrived))
    };
    let first = lossy(7)?;
    let again = lossy(7)?;
    let other = lossy(8)?;
    ensure!(first == again, "the same seed, other losses");
    ensure!(first.is_none() || first != other, "another seed, the same losses");
    Ok(())
}
