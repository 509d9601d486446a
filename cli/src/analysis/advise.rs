//! PLACEHOLDER

/// PLACEHOLDER
#[derive(Debug, clap::Args)]
pub struct AdviseArgs {}

/// PLACEHOLDER
pub async fn run(_: AdviseArgs) -> anyhow::Result<()> {
    Ok(())
}
