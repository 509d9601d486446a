//! Measures the cost of a sample, by sending the same loads to a Quorate cluster of three nodes and to single servers
//! of other products.

mod args;
mod disk;
pub(super) mod files;
mod idle;
mod mixed;
mod paced;
mod report;
mod runs;
mod saturated;
mod scrape;
mod sender;
mod server;
mod usage;
mod viewer;

use anyhow::{Result, ensure};

pub(super) use self::args::Args;
use self::args::Kind;

pub(super) fn run(args: &Args) -> Result<()> {
    if let Some(version) = args.peer.version()? {
        println!("VictoriaMetrics: {version}\n");
    }
    let mut failed = Vec::new();
    for &kind in &args.loads {
        let outcome = match kind {
            Kind::Paced | Kind::PacedMany => paced::run(args, kind),
            Kind::Mixed => mixed::run(args),
            Kind::Sender => sender::run(args),
            Kind::Scrape => scrape::run(args),
            Kind::Idle => idle::run(args),
            Kind::Disk => disk::run(args),
            Kind::Steady | Kind::Stamps | Kind::Many | Kind::Churn => saturated::run(args, kind),
        };
        if let Err(error) = outcome {
            eprintln!("FAILED {kind:?}: {error:#}");
            failed.push(kind);
        }
    }
    ensure!(failed.is_empty(), "these loads failed, as said above: {failed:?}");
    Ok(())
}
