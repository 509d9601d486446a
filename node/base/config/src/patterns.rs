//! Patterns of file names, as Prometheus and Alertmanager read them: `*`, `?` and `[a-z]` in any part of a path.

use std::io::ErrorKind;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, ensure};
use glob::Pattern;
use quorate_sorting::Order as _;

/// The maximum number of files that a pattern or a folder may expand to.
pub const MAX_FILES: usize = 100_000;

fn has_wildcard(part: Component<'_>) -> bool {
    part.as_os_str().to_string_lossy().contains(['*', '?', '['])
}

/// Whether a path has a wildcard, and is not literally the name of a file in `folder`.
pub fn is_pattern(folder: &Path, path: &Path) -> bool {
    path.components().any(has_wildcard) && !folder.join(path).exists()
}

/// Returns the leading components of a pattern that have no wildcard.
pub fn fixed_part(pattern: &Path) -> PathBuf {
    pattern
        .components()
        .take_while(|part| !has_wildcard(*part))
        .collect()
}

/// Returns the paths that match a pattern, sorted. A relative pattern is resolved against `folder`, whose own name is
/// taken literally. A path without wildcards is returned whether it exists or not.
pub fn matching(folder: &Path, pattern: &Path) -> anyhow::Result<Vec<PathBuf>> {
    if !is_pattern(folder, pattern) {
        return Ok(vec![folder.join(pattern)]);
    }
    let mut found = vec![folder.to_owned()];
    for part in pattern.components() {
        if !has_wildcard(part) {
            found.iter_mut().for_each(|path| path.push(part));
            continue;
        }
        let name = compile(&part.as_os_str().to_string_lossy())
            .with_context(|| format!("{} is no pattern", pattern.display()))?;
        for above in std::mem::take(&mut found) {
            // Names that begin with `..` are skipped, because Kubernetes keeps a second copy of a volume's files in
            // folders such as `..data`.
            let is_like = |own: &str| name.matches(own) && !own.starts_with("..");
            let entries = names_in(&above)?.into_iter();
            found.extend(
                entries
                    .filter(|own| is_like(&own.to_string_lossy()))
                    .map(|own| above.join(own)),
            );
            ensure!(
                found.len() <= MAX_FILES,
                "{} matches more than {MAX_FILES} files",
                pattern.display()
            );
        }
    }
    found.retain(|path| path.symlink_metadata().is_ok());
    Ok(found)
}

/// Returns the names in a folder, sorted. The list is empty if the path isn't a folder.
pub fn names_in(folder: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let context = || format!("can't list {}", folder.display());
    let entries = match std::fs::read_dir(Path::new(".").join(folder)) {
        Err(error) if matches!(error.kind(), ErrorKind::NotFound | ErrorKind::NotADirectory) => {
            return Ok(Vec::new());
        }
        entries => entries.with_context(context)?,
    };
    let names = entries.map(|entry| entry.map(|entry| PathBuf::from(entry.file_name())));
    let mut names: Vec<PathBuf> = names.collect::<Result<_, _>>().with_context(context)?;
    names.order();
    Ok(names)
}

/// Compiles one component of a path pattern in Go's syntax. Unlike the `glob` crate, Go writes `[^a]` for `[!a]`,
/// escapes with a backslash, and treats `**` as `*`.
fn compile(part: &str) -> Result<Pattern, glob::PatternError> {
    let mut translated = String::new();
    let mut characters = part.chars().peekable();
    let mut in_class = false;
    while let Some(character) = characters.next() {
        match character {
            '\\' if in_class => translated.extend(characters.next()),
            '\\' => translated.push_str(&Pattern::escape(&characters.next().unwrap_or('\\').to_string())),
            '*' if characters.peek() == Some(&'*') => {}
            '[' if !in_class => {
                in_class = true;
                translated.push('[');
                translated.extend(characters.next_if_eq(&'^').map(|_| '!'));
            }
            _ => {
                in_class &= character != ']';
                translated.push(character);
            }
        }
    }
    Pattern::new(&translated)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_match_as_in_go() {
        let tmp = tempfile::tempdir().unwrap();
        let folder = tmp.path().join("odd [name]");
        for file in [
            "a/x.tmpl",
            "a/y.txt",
            "b/z.tmpl",
            "b/c/deep.tmpl",
            "..data/x.tmpl",
            "top",
            "[1]",
            "*",
        ] {
            let path = folder.join(file);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, "").unwrap();
        }
        for (pattern, expected) in [
            ("*/*.tmpl", "a/x.tmpl b/z.tmpl"),
            ("**/*.tmpl", "a/x.tmpl b/z.tmpl"),
            ("[a-b]/?.t*", "a/x.tmpl a/y.txt b/z.tmpl"),
            ("[^a]/z.tmpl", "b/z.tmpl"),
            ("*/y.txt", "a/y.txt"),
            ("[1]", "[1]"),
            ("\\*", "*"),
            ("missing/*", ""),
        ] {
            let found = matching(&folder, Path::new(pattern)).unwrap();
            let found: Vec<_> = found
                .iter()
                .map(|path| path.strip_prefix(&folder).unwrap().to_string_lossy())
                .collect();
            assert_eq!(found.join(" "), expected, "{pattern}");
        }
        let error = matching(&folder, Path::new("[a")).unwrap_err();
        assert_eq!(error.to_string(), "[a is no pattern");
    }
}
