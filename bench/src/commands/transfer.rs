//! Measures the bytes, the memory and the rate of a shard's move, whose receiver is killed halfway.

use anyhow::Result;

use crate::servers::{DataArgs, Product};
use crate::{table, transfer};

/// Measure a transfer that is interrupted.
#[derive(Debug, clap::Args)]
pub(super) struct Args {
    /// The size of the shard. The disk needs about three times as much.
    #[arg(long, default_value_t = 2_000)]
    megabytes: u32,
    /// The cluster's limit for transfers.
    #[arg(long, default_value_t = 50)]
    megabytes_per_second: u32,
    /// Also measure the delay of writes to the shard, before the move and during its first half.
    #[arg(long)]
    writes: bool,
    #[command(flatten)]
    data: DataArgs,
}

pub(super) fn run(args: &Args) -> Result<()> {
    let program = Product::Quorate.program()?;
    let directory = args.data.directory()?;
    let [bytes, rate] = [args.megabytes, args.megabytes_per_second].map(|mb| u64::from(mb) * 1_000_000);
    eprintln!("writing and moving a shard of {} MB ...", args.megabytes);
    let run = transfer::measure(&program, directory.path(), bytes, rate, args.writes)?;
    let columns = [
        ("size MB", format!("{:.0}", run.size_bytes / 1e6)),
        ("generations", run.generations.to_string()),
        ("sent / size", format!("{:.3}", run.sent_bytes / run.size_bytes)),
        ("skipped MB", format!("{:.0}", run.skipped_bytes / 1e6)),
        ("sender +MiB", (run.sender_extra_bytes >> 20).to_string()),
        ("receiver +MiB", (run.receiver_extra_bytes >> 20).to_string()),
        (
            "rate / limit",
            format!("{:.2}", run.bytes_per_second / rate as f64),
        ),
    ];
    let (head, row) = columns
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value))
        .unzip();
    println!("{}", table::render(&[head, row]));
    if let Some([before, during]) = run.writes {
        println!("writes before the move: {before}\nwrites during the move: {during}");
    }
    Ok(())
}
