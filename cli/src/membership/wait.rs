//! Waits for the moves that a command has caused, and shows their progress on stderr.

use std::io::{self, IsTerminal as _, Write as _};
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail};
use quorate_client::Client;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::MissedTickBehavior;

use super::progress::{Estimate, Goal};
use crate::print;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// The interval between lines of progress if stderr is not a terminal.
const LOG_INTERVAL: Duration = Duration::from_secs(10);

/// Waits until `goal` is reached. Fails on Ctrl-C, if a request fails, or if somebody has cancelled the goal. Responses
/// from nodes that haven't applied the meta group's log up to `meta_index` are ignored.
pub(super) async fn until(client: &Client, goal: &Goal, meta_index: u64) -> anyhow::Result<()> {
    let mut interrupt = signal(SignalKind::interrupt()).context("can't handle Ctrl-C")?;
    let mut display = Display::default();
    let outcome = tokio::select! {
        outcome = poll(client, goal, meta_index, &mut display) => Some(outcome),
        _ = interrupt.recv() => None,
    };
    display.clear();
    match outcome {
        Some(outcome) => outcome.and_then(|()| print::line(goal.result())),
        None => bail!("interrupted; {}", goal.advice()),
    }
}

async fn poll(
    client: &Client,
    goal: &Goal,
    mut meta_index: u64,
    display: &mut Display,
) -> anyhow::Result<()> {
    let started = Instant::now();
    let mut estimate = Estimate::default();
    let mut ticks = tokio::time::interval(POLL_INTERVAL);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let mut responded = started;
    loop {
        ticks.tick().await;
        let status = client.membership().await;
        let status = status.with_context(|| format!("can't follow the moves; {}", goal.advice()))?;
        if status.meta_index < meta_index {
            if responded.elapsed() > LOG_INTERVAL {
                display.obstacles(vec![
                    "Blocked: only nodes that lag behind the cluster respond.".to_owned(),
                ]);
            }
            continue;
        }
        meta_index = status.meta_index;
        responded = Instant::now();
        display.obstacles(goal.obstacles(&status));
        if goal.is_reached(&status)? {
            return Ok(());
        }
        display.progress(&estimate.line(goal, &status, started.elapsed()));
    }
}

/// The progress display. On a terminal it is one line that is rewritten, and elsewhere a new line is printed now and
/// then.
#[derive(Default)]
struct Display {
    shown: Option<Instant>,
    /// The current obstacles, which have been printed.
    obstacles: Vec<String>,
}

impl Display {
    fn progress(&mut self, line: &str) {
        if io::stderr().is_terminal() {
            let _unread = write!(io::stderr(), "\r{line}\x1b[K");
        } else if self.shown.is_none_or(|shown| shown.elapsed() >= LOG_INTERVAL) {
            print::note(line);
        } else {
            return;
        }
        self.shown = Some(Instant::now());
    }

    /// Prints the obstacles in `current` that have not been printed yet.
    fn obstacles(&mut self, current: Vec<String>) {
        for obstacle in current
            .iter()
            .filter(|obstacle| !self.obstacles.contains(obstacle))
        {
            self.clear();
            print::note(obstacle);
        }
        self.obstacles = current;
    }

    fn clear(&self) {
        if self.shown.is_some() && io::stderr().is_terminal() {
            let _unread = write!(io::stderr(), "\r\x1b[K");
        }
    }
}
