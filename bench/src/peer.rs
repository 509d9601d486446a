//! Which build of VictoriaMetrics is measured.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::servers::{Product, installed};

/// The choice of a build.
#[derive(Debug, clap::Args)]
pub struct PeerArgs {
    /// The program of VictoriaMetrics. Default: Debian's.
    #[arg(long, value_name = "PATH")]
    peer: Option<PathBuf>,
}

impl PeerArgs {
    /// The program of any product, or an error that says how to install it.
    pub fn program(&self, product: Product) -> Result<PathBuf> {
        match &self.peer {
            Some(path) if product == Product::VictoriaMetrics => Ok(path.clone()),
            _ => product.program(),
        }
    }

    /// The `wanted` products without the peers that are not installed.
    pub fn installed(&self, wanted: &[Product]) -> Result<Vec<Product>> {
        installed(wanted, |product| self.program(product))
    }

    /// The version of VictoriaMetrics. `None` if no program was named and Debian's is not installed.
    pub fn version(&self) -> Result<Option<String>> {
        let program = self.program(Product::VictoriaMetrics).ok();
        program.as_deref().map(version).transpose()
    }
}

/// Returns the version of a VictoriaMetrics program. If the build doesn't report one, returns the version of its
/// package, or else its file name.
pub fn version(program: &Path) -> Result<String> {
    let output = Command::new(program).arg("-version").output();
    let output = output.with_context(|| format!("can't run {}", program.display()))?;
    let mut said = [output.stdout, output.stderr].concat();
    let is_debians = Product::VictoriaMetrics
        .program()
        .is_ok_and(|debians| debians == program);
    if said.trim_ascii().is_empty() && is_debians {
        let package = Command::new("dpkg-query")
            .args(["--show", "--showformat=Debian's ${Version}", "victoria-metrics"])
            .output();
        said = package.map(|output| output.stdout).unwrap_or_default();
    }
    Ok(match said.trim_ascii() {
        [] => program.file_name().unwrap_or_default().display().to_string(),
        version => String::from_utf8_lossy(version).into_owned(),
    })
}
