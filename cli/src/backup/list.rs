//! `quorate backup list`.

use std::fmt::Display;

use clap::Args;
use comfy_table::Table;
use quorate_backup_store::{Listed, Manifest, State};
use quorate_series::show_time_ms;
use serde_json::{Value, json};

use super::store::StoreArgs;
use crate::membership::show_bytes;
use crate::print::{self, counted};
use crate::table::table;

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
    let backups = store.list().await?;
    if args.json {
        print::line(Value::from_iter(backups.iter().map(as_json)))?;
    } else {
        print::line(as_table(&backups))?;
        for note in notes(&backups) {
            print::line(note)?;
        }
    }
    let errors = backups.iter().filter_map(|backup| backup.manifest.as_ref().err());
    let errors: Vec<String> = errors.map(ToString::to_string).collect();
    print::warnings(&errors);
    anyhow::ensure!(
        errors.is_empty(),
        "{} can't be read",
        counted(errors.len() as u64, "backup")
    );
    Ok(())
}

pub(super) fn as_table(backups: &[Listed]) -> Table {
    let header = [
        "backup", "finished", "samples", "size", "uploaded", "state", "reason", "label",
    ];
    let mut rows = table(header, &[2, 3, 4]);
    for backup in backups {
        let shown =
            |show: fn(&Manifest) -> String| backup.manifest.as_ref().map_or_else(|_| "?".into(), show);
        rows.add_row([
            backup.id.to_string(),
            shown(|manifest| show_time_ms(manifest.finished_ms)),
            shown(|manifest| samples(manifest).to_string()),
            shown(|manifest| show_bytes(manifest.bytes())),
            shown(|manifest| show_bytes(manifest.uploaded_bytes())),
            name_of(backup.state).to_owned(),
            shown(|manifest| print::one_line(&manifest.reason.to_string())),
            print::one_line(&backup.label),
        ]);
    }
    rows
}

fn name_of(state: State) -> &'static str {
    match state {
        State::Kept => "kept",
        State::Held | State::EndOfHistory => "held",
        State::Thinned { .. } => "thinned",
        State::Deleted => "deleted",
    }
}

/// Returns notes that explain the states in the table.
fn notes(backups: &[Listed]) -> Vec<String> {
    let ends = backups
        .iter()
        .filter(|backup| backup.state == State::EndOfHistory);
    let mut notes: Vec<String> = ends.map(|backup| end_of_history(backup.id)).collect();
    if backups
        .iter()
        .any(|backup| matches!(backup.state, State::Thinned { .. }))
    {
        notes.push(
            "A thinned backup is removed after a day. Until then, `quorate backup hold BACKUP` brings it back."
                .into(),
        );
    }
    notes
}

/// Explains why a backup is held although nobody has asked to hold it.
pub(super) fn end_of_history(backup: impl Display) -> String {
    format!(
        "Backup {backup} is the last one before a recovery, a restore or a take-over, so it may have data that later ones \
         lack. It is held until `quorate backup release {backup}`."
    )
}

fn samples(manifest: &Manifest) -> u64 {
    manifest
        .groups
        .iter()
        .filter_map(|entry| entry.samples)
        .map(|samples| samples.count)
        .sum()
}

fn as_json(backup: &Listed) -> Value {
    let id = backup.id;
    let mut fields = match &backup.manifest {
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
    };
    fields["state"] = name_of(backup.state).into();
    fields["isHeldAsEndOfHistory"] = (backup.state == State::EndOfHistory).into();
    fields["label"] = backup.label.as_str().into();
    if let State::Thinned { left_ms } = backup.state {
        fields["removedInMs"] = left_ms.into();
    }
    fields
}
