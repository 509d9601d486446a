//! PLACEHOLDER

/// PLACEHOLDER
#[derive(Debug, clap::Args)]
pub struct ExplainArgs {}

/// PLACEHOLDER
pub async fn run(_: ExplainArgs) -> anyhow::Result<()> {
    Ok(())
}
