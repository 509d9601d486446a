//! Finds and reads dashboard files.

use std::collections::{BTreeSet, HashMap};
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, anyhow, bail, ensure};
use quorate_dashboard_format::{Dashboard, Error, MAX_BYTES, Report};
use quorate_dashboards_api::as_text;
use quorate_proto::with_causes;

use crate::print::{self, counted};

/// The maximum number of directory entries that one command looks at.
const MAX_ENTRIES: usize = 100_000;

/// A valid file.
pub(super) struct DashboardFile {
    pub(super) path: PathBuf,
    pub(super) json: String,
    pub(super) report: Report,
}

/// Calls `visit` with each valid file at or below `paths`, and prints the errors of invalid files. Fails at the end if
/// any file is invalid, or if two files have the same uid.
pub(super) fn read_all(
    paths: &[PathBuf],
    mut visit: impl FnMut(DashboardFile) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let mut by_uid = HashMap::<String, PathBuf>::new();
    let mut errors = Vec::new();
    for path in find(paths)? {
        let shown = path.display();
        match read(&path) {
            Ok(file) => {
                let uid = &file.report.uid;
                if let Some(other) = by_uid.insert(uid.clone(), path.clone()) {
                    let other = other.display();
                    errors.push(format!(
                        "{other} and {shown} both have the uid {uid}; change the `uid` of one"
                    ));
                }
                visit(file)?;
            }
            Err(error) => errors.push(format!("{shown}: {}", with_causes(error.as_ref()))),
        }
    }
    if let [error] = &errors[..] {
        bail!("{}", print::one_line(error));
    }
    for error in &errors {
        print::note(print::one_line(error));
    }
    ensure!(
        errors.is_empty(),
        "the files have {}",
        counted(errors.len() as u64, "error")
    );
    Ok(())
}

fn read(path: &Path) -> anyhow::Result<DashboardFile> {
    let file = File::open(path).context("can't read it")?;
    let mut bytes = Vec::new();
    let read = (&file).take(MAX_BYTES as u64 + 1).read_to_end(&mut bytes);
    if read.context("can't read it")? > MAX_BYTES {
        // A pipe has no length, so for it the error reports the number of bytes that were read.
        let length = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
        bail!(Error::TooLarge(length.max(bytes.len())));
    }
    let json = as_text(&bytes).map_err(|error| anyhow!(error.message))?;
    // Keep only the error's text. It already includes the cause, which would otherwise be printed twice.
    let dashboard = Dashboard::parse(json).map_err(|error| anyhow!("{error}"))?;
    Ok(DashboardFile {
        path: path.to_owned(),
        json: json.to_owned(),
        report: dashboard.report(),
    })
}

/// Returns the files that `paths` name, and the `.json` files below any directories among them. Each file is returned
/// once.
fn find(paths: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
    let mut pending: Vec<PathBuf> = paths.iter().rev().cloned().collect();
    let mut files = Vec::new();
    let mut seen = BTreeSet::new();
    let mut entries = 0;
    while let Some(path) = pending.pop() {
        // Skip paths that were already visited, because symbolic links can form cycles.
        if !seen.insert(path.canonicalize().unwrap_or_else(|_| path.clone())) {
            continue;
        }
        if !path.is_dir() {
            files.push(path);
            continue;
        }
        let unlisted = || format!("can't list {}", path.display());
        let mut below = BTreeSet::new();
        for entry in path.read_dir().with_context(unlisted)? {
            entries += 1;
            ensure!(
                entries <= MAX_ENTRIES,
                "the directories hold more than {MAX_ENTRIES} files"
            );
            let entry = entry.with_context(unlisted)?;
            // Hidden entries are skipped. They include `.git`, the files of editors, and `..data`, where Kubernetes
            // keeps the files a second time.
            let is_hidden = entry.file_name().as_encoded_bytes().starts_with(b".");
            let path = entry.path();
            let is_json = path
                .extension()
                .is_some_and(|ending| ending.eq_ignore_ascii_case("json"));
            if !is_hidden && (is_json || path.is_dir()) {
                below.insert(path);
            }
        }
        pending.extend(below.into_iter().rev());
    }
    ensure!(
        !files.is_empty(),
        "no file in the given directories ends in .json"
    );
    Ok(files)
}

#[cfg(test)]
mod tests {
    use std::fs::{create_dir, write};

    use super::*;

    fn dashboard(uid: &str) -> String {
        format!(r#"{{"uid": "{uid}", "title": "T", "panels": []}}"#)
    }

    fn uids(paths: &[PathBuf]) -> Result<Vec<String>, String> {
        let mut uids = Vec::new();
        let read = read_all(paths, |file| {
            uids.push(file.report.uid);
            Ok(())
        });
        read.map(|()| uids).map_err(|error| error.to_string())
    }

    #[test]
    fn directories_give_each_json_file_once_and_in_order() {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        assert!(uids(&[at("")]).unwrap_err().contains("ends in .json"));
        for name in ["a", "..data"] {
            create_dir(at(name)).unwrap();
        }
        for (name, uid) in [
            ("b.JSON", "b"),
            ("a/z.json", "a"),
            ("..data/b.json", "b"),
            ("c.txt", "c"),
        ] {
            write(at(name), dashboard(uid)).unwrap();
        }
        std::os::unix::fs::symlink(at(""), at("a/cycle")).unwrap();
        assert_eq!(
            uids(&[at(""), at("b.JSON"), at("c.txt")]).unwrap(),
            ["a", "b", "c"]
        );
        assert!(
            uids(&[at(""), at("..data")])
                .unwrap_err()
                .contains("both have the uid b")
        );
    }

    #[test]
    fn a_file_is_taken_up_to_the_limit_and_only_in_utf_8() {
        let folder = tempfile::tempdir().unwrap();
        let file = [folder.path().join("a.json")];
        let with = |bytes: &[u8]| {
            write(&file[0], bytes).unwrap();
            uids(&file)
        };
        let mut text = format!("\u{feff}{}\r\n", dashboard("a")).into_bytes();
        text.resize(MAX_BYTES, b' ');
        assert_eq!(with(&text).unwrap(), ["a"]);
        text.extend(b"  ");
        assert!(
            with(&text)
                .unwrap_err()
                .contains("a.json: the dashboard has 2097154 bytes")
        );
        assert!(
            with(b"\xff\xfe{\0}\0")
                .unwrap_err()
                .contains("a.json: the dashboard is in UTF-16")
        );
    }
}
