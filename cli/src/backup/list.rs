//! `quorate backup list`.

use clap::Args;
use quorate_backup_store::{BackupId, Manifest, StoreError};
use quorate_series::show_time_ms;
use serde_json::{Value, json};

use super::store::StoreArgs;
use crate::membership::show_bytes;
use crate::print;
use crate::table::{counted, table};

/// Flags of `quorate backup list`.
#[derive(Debug, Args)]
pub struct ListArgs {
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    store: StoreArgs,
}

pub(super) async fn run(args: ListArgs) -> anyhow::Result<()> {
    let (store, _) = args.store.open().await?;
    let manifests = store.manifests().await?;
    if args.json {
        print::line(Value::from_iter(manifests.iter().map(as_json)))?;
    } else {
        let mut rows = table(
            ["backup", "finished", "samples", "size", "uploaded", "reason"],
            &[2, 3, 4],
        );
        for manifest in manifests
            .iter()
            .filter_map(|(_, manifest)| manifest.as_ref().ok())
        {
            rows.add_row([
                manifest.id.to_string(),
                show_time_ms(manifest.finished_ms),
                samples(manifest).to_string(),
                show_bytes(manifest.bytes()),
                show_bytes(manifest.uploaded_bytes()),
                print::one_line(&manifest.reason.to_string()),
            ]);
        }
        print::line(rows)?;
    }
    let errors = manifests
        .iter()
        .filter_map(|(_, manifest)| manifest.as_ref().err());
    let errors: Vec<String> = errors.map(ToString::to_string).collect();
    print::warnings(&errors);
    anyhow::ensure!(
        errors.is_empty(),
        "{} can't be read",
        counted(errors.len() as u64, "backup")
    );
    Ok(())
}

fn samples(manifest: &Manifest) -> u64 {
    manifest
        .groups
        .iter()
        .filter_map(|entry| entry.samples)
        .map(|samples| samples.count)
        .sum()
}

fn as_json((id, manifest): &(BackupId, Result<Manifest, StoreError>)) -> Value {
    match manifest {
        Err(error) => json!({"backup": id.to_string(), "error": error.to_string()}),
        Ok(manifest) => json!({
            "backup": id.to_string(),
            "started": show_time_ms(id.0),
            "finished": show_time_ms(manifest.finished_ms),
            "cluster": manifest.cluster,
            "reason": manifest.reason.to_string(),
            "samples": samples(manifest),
            "bytes": manifest.bytes(),
            "uploadedBytes": manifest.uploaded_bytes(),
        }),
    }
}
