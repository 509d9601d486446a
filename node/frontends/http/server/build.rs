//! Joins the runbooks and the other pages of `docs/operate` into one file, which the web UI shows.
//!
//! Each page begins with a form feed and a line with its name.

use std::path::{Path, PathBuf};
use std::{env, fs, io};

const PAGES: &str = "../../../../docs/operate";

fn main() -> io::Result<()> {
    println!("cargo::rerun-if-changed={PAGES}");
    let mut joined = String::new();
    for folder in [PathBuf::from(PAGES), Path::new(PAGES).join("runbooks")] {
        for path in pages_in(&folder)? {
            let name = path.file_stem().unwrap_or_default().to_string_lossy();
            joined += &format!("\x0c{name}\n{}", fs::read_to_string(&path)?);
        }
    }
    let out = env::var_os("OUT_DIR").ok_or_else(|| io::Error::other("Cargo has not set OUT_DIR"))?;
    fs::write(Path::new(&out).join("runbooks.txt"), joined)
}

fn pages_in(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(folder)? {
        paths.push(entry?.path());
    }
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "md"));
    paths.sort();
    Ok(paths)
}
