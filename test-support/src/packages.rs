//! Installs the packages that tests need, once for each list of packages. They are kept next to the running program.

use std::hash::{DefaultHasher, Hasher as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, Result};

use crate::command;

/// A directory for `PYTHONPATH`, with the packages of a requirements file.
pub fn python(requirements: &Path) -> Result<PathBuf> {
    fill_once(directory_for(requirements)?, |directory| {
        let mut pip = Command::new("python3");
        pip.args(["-m", "pip", "install", "--quiet", "--no-deps", "--no-compile"]);
        pip.arg("--target").arg(directory);
        pip.arg("--requirement").arg(requirements);
        command::output(&mut pip)?;
        Ok(())
    })
}

/// A directory with the `node_modules` of a project.
pub fn javascript(project: &Path) -> Result<PathBuf> {
    fill_once(directory_for(&project.join("package-lock.json"))?, |directory| {
        for file in ["package.json", "package-lock.json"] {
            std::fs::copy(project.join(file), directory.join(file))?;
        }
        let mut npm = Command::new("npm");
        npm.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund"]);
        command::output(npm.current_dir(directory))?;
        Ok(())
    })
}

/// A path that changes with the content of a list of packages.
fn directory_for(list: &Path) -> Result<PathBuf> {
    let content = std::fs::read(list).with_context(|| format!("can't read {}", list.display()))?;
    let mut hasher = DefaultHasher::new();
    hasher.write(&content);
    let name = format!("packages-{:016x}", hasher.finish());
    Ok(crate::process::programs_directory()?.join(name))
}

/// Creates `directory` with what `fill` writes, unless it exists. Other processes never see it half filled.
fn fill_once(directory: PathBuf, fill: impl FnOnce(&Path) -> Result<()>) -> Result<PathBuf> {
    if directory.exists() {
        return Ok(directory);
    }
    let unfinished = tempfile::tempdir_in(directory.with_file_name(""))?;
    fill(unfinished.path())?;
    let renamed = std::fs::rename(unfinished.path(), &directory);
    // Ignore a failed rename if the directory exists now, because another process may have installed the same packages
    // meanwhile.
    if !directory.exists() {
        renamed.with_context(|| format!("can't create {}", directory.display()))?;
    }
    Ok(directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(directory: &Path, text: &str) -> Result<()> {
        Ok(std::fs::write(directory.join("package"), text)?)
    }

    #[test]
    fn of_two_installations_at_once_the_faster_one_serves_both() {
        let dir = tempfile::tempdir().unwrap();
        let directory = dir.path().join("packages");
        let slower = fill_once(directory.clone(), |unfinished| {
            fill_once(directory.clone(), |other| write(other, "faster"))?;
            write(unfinished, "slower")
        });
        let installed = std::fs::read_to_string(slower.unwrap().join("package")).unwrap();
        assert_eq!(installed, "faster");
        assert_eq!(dir.path().read_dir().unwrap().count(), 1);
    }

    #[test]
    fn a_failed_installation_leaves_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let failed = fill_once(dir.path().join("packages"), |unfinished| {
            write(unfinished, "half")?;
            anyhow::bail!("no network")
        });
        assert_eq!(failed.unwrap_err().to_string(), "no network");
        assert_eq!(dir.path().read_dir().unwrap().count(), 0);
    }
}
