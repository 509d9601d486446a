//! Nodes restart with a clock that differs from the clock that they last had (CLK-3).

use crate::backup::{samples, value, write};
use crate::support::nodes::Nodes;
use crate::support::wait_until;

#[test]
fn a_node_whose_clock_was_ahead_shows_its_samples_as_soon_as_it_is_ready() {
    let mut nodes = Nodes::new(&[]).bootstrapped(1, 1);
    write(&nodes, 1, "api", 10);
    nodes.stop(1);
    nodes.set_clock(3_650);
    nodes.restart(1);
    wait_until("the wrong time to hide the samples", || {
        value(&nodes, 1, "count(count_over_time(noise[1d] offset 3649d12h))") == 0.0
    });
    nodes.stop(1);
    nodes.set_clock(0);
    nodes.restart(1);
    assert_eq!(samples(&nodes, 1, "api"), 10.0);
}

#[test]
#[ignore = "long: make test-long"]
fn a_node_that_alone_has_a_slow_clock_becomes_ready() {
    let mut nodes = Nodes::bootstrap(3);
    write(&nodes, 1, "api", 10);
    nodes.stop(3);
    nodes.set_clock_minutes(-30);
    nodes.restart(3);
    assert_eq!(samples(&nodes, 1, "api"), 10.0);
}
