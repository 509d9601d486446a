//! `quorate labels`: label names, or the values of one.

use clap::Args;

use super::listing::ListingArgs;
use super::{json, table};
use crate::print;

/// List label names, or the values of a label.
#[derive(Debug, Args)]
pub struct LabelsArgs {
    /// List the values of this label instead of the label names.
    name: Option<String>,
    /// Consider only series that match this selector. Can be repeated.
    #[arg(long = "match", value_name = "SELECTOR")]
    matches: Vec<String>,
    /// The maximum number of names or values to list. Default: no limit.
    #[arg(long, default_value_t = 0, hide_default_value = true)]
    limit: u64,
    #[command(flatten)]
    listing: ListingArgs,
}

/// Runs `quorate labels`.
pub async fn run(args: LabelsArgs) -> anyhow::Result<()> {
    let options = args.listing.options(args.matches, args.limit);
    let client = args.listing.connect.client().await?;
    let found = match &args.name {
        Some(name) => client.label_values(name, &options).await?,
        None => client.label_names(&options).await?,
    };
    if args.listing.json {
        return print::line(json::success(
            found.strings.into(),
            &found.warnings,
            &[],
            &found.report,
        ));
    }
    table::show_notes(&found.warnings, &[]);
    print::text(
        found
            .strings
            .iter()
            .map(|text| format!("{text}\n"))
            .collect::<String>(),
    )?;
    // The summary goes to stderr, so that the list can be piped.
    let what = match &args.name {
        // Name the label in the summary, because the user may have meant it as a subcommand, as in `quorate labels
        // list`.
        Some(name) if found.strings.is_empty() => format!("values of the label {name:?}"),
        Some(_) => "values".to_owned(),
        None => "names".to_owned(),
    };
    print::note(format_args!(
        "{} {what}; {}",
        found.strings.len(),
        table::show_report(&found.report)
    ));
    Ok(())
}
