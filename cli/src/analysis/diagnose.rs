//! PLACEHOLDER

/// PLACEHOLDER
#[derive(Debug, clap::Args)]
pub struct DiagnoseArgs {}

/// PLACEHOLDER
pub async fn run(_: DiagnoseArgs) -> anyhow::Result<()> {
    Ok(())
}
