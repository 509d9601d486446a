//! Finds and reads rule files, and assigns each a namespace.
//!
//! A file's namespace depends only on the file and on the path argument through which it was found. It never depends on
//! the command's other paths.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use quorate_alerting::rules::slo::Slo;
use quorate_alerting::rules::{MAX_RULE_BYTES, Reading, RuleGroup, read_rule_file};
use quorate_config::file_errors;
use quorate_config::patterns::{MAX_FILES, fixed_part, is_pattern, matching, names_in};
use quorate_config::text_input::read_text;

use crate::notify_file::name_of;

/// The extensions of rule files in a directory.
const EXTENSIONS: [&str; 3] = ["yml", "yaml", "rules"];

/// The command-line flags that determine the namespaces of rule files.
#[derive(Debug, Default)]
pub struct Naming {
    /// If set, all rules go into this namespace.
    pub namespace: Option<String>,
    /// If set, a file's namespace defaults to its path relative to this folder.
    pub root: Option<PathBuf>,
}

/// The rules of one namespace.
#[derive(Debug)]
pub struct Namespace {
    /// The file that defines the namespace.
    pub file: PathBuf,
    /// The rule groups of the namespace.
    pub groups: Vec<RuleGroup>,
    /// The text of the file, if a node would get the same groups by parsing that text unchanged. Sending the text makes
    /// the line numbers in the node's errors match the file.
    pub text: Option<String>,
}

/// The rules that a list of paths contains.
#[derive(Debug, Default)]
pub struct RuleSet {
    /// Each file without errors, with its groups, in the order of the paths.
    pub files: Vec<(PathBuf, Vec<RuleGroup>)>,
    /// The SLOs that some of these groups were generated from, each with its file.
    pub slos: Vec<(PathBuf, Slo)>,
    /// The namespaces, by name.
    pub namespaces: BTreeMap<String, Namespace>,
    /// Warnings about what was skipped or has no effect.
    pub warnings: Vec<String>,
    /// The errors in the files.
    pub diagnostics: Vec<String>,
    /// A message for each file whose namespace is already used by another file. The rules of two such files would
    /// replace each other.
    pub conflicts: Vec<String>,
    /// A message for each path, such as a folder or a pattern, in which no rule file was found.
    pub empty: Vec<String>,
    /// The files that have been read, each with the name that it was read under.
    seen: BTreeSet<(PathBuf, String)>,
}

/// A file to be read.
struct RuleFilePath {
    path: PathBuf,
    /// The file's namespace, unless the file names one itself.
    name: String,
    /// Whether the file was found by searching a directory. If so, it may turn out not to be a rule file.
    is_in_folder: bool,
}

impl RuleSet {
    /// Reads files, directories and patterns, and continues after errors.
    pub fn read(paths: &[PathBuf], naming: &Naming, reading: Reading) -> RuleSet {
        let mut set = RuleSet::default();
        for path in paths {
            let mut search = Search::default();
            if let Err(error) = search.add_path(path) {
                set.diagnostics.push(format!("{error:#}"));
                continue;
            }
            set.warnings.extend(search.warning());
            let mut has_rules = false;
            for found in search.files {
                match set.add(found, naming, reading) {
                    Ok(is_rule_file) => has_rules |= is_rule_file,
                    Err(error) => {
                        has_rules = true;
                        set.diagnostics.push(format!("{error:#}"));
                    }
                }
            }
            if !has_rules {
                set.empty.push(format!("{} names no rule file", path.display()));
            }
        }
        set.warn_of_repeated_slos();
        set
    }

    /// Warns about an SLO that is defined in two files, or whose generated rule groups also appear in another file. In
    /// both cases each of the SLO's series would be written twice.
    fn warn_of_repeated_slos(&mut self) {
        let mut first_files = BTreeMap::new();
        let mut files_by_group: BTreeMap<&str, Vec<&PathBuf>> = BTreeMap::new();
        for (file, groups) in &self.files {
            for group in groups {
                files_by_group.entry(&group.name).or_default().push(file);
            }
        }
        let mut pairs = BTreeMap::new();
        for (file, slo) in &self.slos {
            let first = *first_files.entry(&slo.id).or_insert(file);
            let of_groups = slo
                .groups
                .iter()
                .filter_map(|name| files_by_group.get(name.as_str()));
            let mut files = of_groups.flatten().copied().chain([first]);
            if let Some(other) = files.find(|other| *other != file) {
                pairs.entry((file.min(other), file.max(other))).or_insert(&slo.id);
            }
        }
        self.warnings.extend(pairs.into_iter().map(|((one, other), id)| {
            let one = one.display();
            let other = other.display();
            format!("{one} and {other} both have the rules of the SLO {id}; give a tenant only one of them")
        }));
    }

    /// Fails if a file has an error, or if rules would replace each other.
    pub fn checked(self) -> anyhow::Result<RuleSet> {
        let mut lines = [self.diagnostics.as_slice(), &self.conflicts].concat();
        if !self.conflicts.is_empty() {
            lines.push(
                "name the folder above these files, or give it as --root: a file's namespace is then its path in there"
                    .to_owned(),
            );
        }
        ensure!(lines.is_empty(), lines.join("\n"));
        Ok(self)
    }

    /// Returns all groups, for commands that ignore namespaces. Fails on an error or a path without rules.
    pub fn into_groups(self) -> anyhow::Result<Vec<RuleGroup>> {
        let lines = [self.diagnostics, self.empty].concat();
        ensure!(lines.is_empty(), lines.join("\n"));
        Ok(self.files.into_iter().flat_map(|(_, groups)| groups).collect())
    }

    /// Reads a file. Returns whether it is a rule file.
    fn add(&mut self, found: RuleFilePath, naming: &Naming, reading: Reading) -> anyhow::Result<bool> {
        let path = &found.path;
        let text = read(path)?;
        let name = match &naming.root {
            Some(root) => below(root, path)?,
            None => found.name,
        };
        if !self.seen.insert((std::path::absolute(path)?, name.clone())) {
            return Ok(true);
        }
        let file = read_rule_file(&text, reading).map_err(|diagnostics| file_errors(path, &diagnostics))?;
        if file.documents.is_empty() && !file.skipped.is_empty() && !found.is_in_folder {
            return Err(file_errors(path, &file.skipped));
        }
        let shown = path.display();
        let skipped = file.skipped.iter().map(|what| format!("{shown}:{what}; skipped"));
        let unused = file.warnings.iter().map(|what| format!("{shown}:{what}"));
        self.warnings.extend(skipped.chain(unused));
        if file.documents.is_empty() {
            return Ok(false);
        }
        self.slos
            .extend(file.slos.into_iter().map(|slo| (path.clone(), slo)));
        let mut own: BTreeMap<String, Vec<RuleGroup>> = BTreeMap::new();
        let mut all = Vec::new();
        for document in file.documents {
            let namespace = naming.namespace.clone().or(document.namespace);
            all.extend(document.groups.iter().cloned());
            own.entry(namespace.unwrap_or_else(|| name.clone()))
                .or_default()
                .extend(document.groups);
        }
        let mut text = file.is_plain.then_some(text);
        for (name, groups) in own {
            let file = path.clone();
            let text = text.take();
            self.add_namespace(name, Namespace { file, groups, text });
        }
        self.files.push((found.path, all));
        Ok(true)
    }

    fn add_namespace(&mut self, name: String, namespace: Namespace) {
        let file = namespace.file.display();
        let mut names = BTreeSet::new();
        for group in namespace.groups.iter().filter(|group| !names.insert(&group.name)) {
            self.diagnostics.push(format!(
                "{file}: namespace {name} has two groups named {:?}",
                group.name
            ));
        }
        if let Some(first) = self.namespaces.get(&name) {
            let first = first.file.display();
            self.conflicts
                .push(format!("{first} and {file} would both be the namespace {name}"));
        } else {
            self.namespaces.insert(name, namespace);
        }
    }
}

fn read(path: &Path) -> anyhow::Result<String> {
    let text = File::open(path).and_then(|file| read_text(file, MAX_RULE_BYTES as u64));
    text.with_context(|| format!("can't read the rule file {}", path.display()))
}

/// The path of `file` relative to `root`. Symlinks are resolved only if the paths don't match as written.
fn below(root: &Path, file: &Path) -> anyhow::Result<String> {
    let strip = |root: PathBuf, file: PathBuf| Some(file.strip_prefix(root).ok()?.to_owned());
    let as_written = strip(std::path::absolute(root)?, std::path::absolute(file)?);
    let as_written = as_written.filter(|path| path.iter().all(|part| part != ".."));
    let resolved = || strip(root.canonicalize().ok()?, file.canonicalize().ok()?);
    match as_written.or_else(resolved) {
        Some(path) if !path.as_os_str().is_empty() => Ok(path.display().to_string()),
        _ => bail!(
            "{} is not in the folder {} (--root)",
            file.display(),
            root.display()
        ),
    }
}

/// The search for the rule files of one path argument.
#[derive(Default)]
struct Search {
    files: Vec<RuleFilePath>,
    /// The files that were found in directories but don't have one of the `EXTENSIONS`.
    others: Vec<PathBuf>,
    /// The directories that have been visited, because symlinks can form cycles.
    folders: BTreeSet<PathBuf>,
}

impl Search {
    fn add_path(&mut self, path: &Path) -> anyhow::Result<()> {
        let here = Path::new("");
        let base = if is_pattern(here, path) {
            fixed_part(path)
        } else if path.is_dir() {
            path.to_owned()
        } else {
            path.parent().unwrap_or(here).to_owned()
        };
        for path in matching(here, path)? {
            if path.is_dir() {
                self.add_folder(&base, &path)?;
            } else {
                self.add_file(&base, path, false);
            }
        }
        Ok(())
    }

    fn add_folder(&mut self, base: &Path, folder: &Path) -> anyhow::Result<()> {
        let real = folder.canonicalize();
        if !self
            .folders
            .insert(real.with_context(|| format!("can't list {}", folder.display()))?)
        {
            return Ok(());
        }
        for name in names_in(folder)? {
            // Hidden entries are skipped. They include `.git`, editors' temporary files, and `..data`, in which
            // Kubernetes keeps a second copy of the files.
            if name.to_string_lossy().starts_with('.') {
                continue;
            }
            let path = folder.join(&name);
            let extension = name.extension().unwrap_or_default();
            if path.is_dir() {
                self.add_folder(base, &path)?;
            } else if EXTENSIONS
                .iter()
                .any(|known| extension.eq_ignore_ascii_case(known))
            {
                self.add_file(base, path, true);
            } else {
                self.others.push(path);
            }
            let seen = self.files.len() + self.others.len() + self.folders.len();
            ensure!(
                seen <= MAX_FILES,
                "{} holds more than {MAX_FILES} files",
                base.display()
            );
        }
        Ok(())
    }

    fn add_file(&mut self, base: &Path, path: PathBuf, is_in_folder: bool) {
        let name = path
            .strip_prefix(base)
            .map_or_else(|_| name_of(&path), |name| name.display().to_string());
        self.files.push(RuleFilePath {
            path,
            name,
            is_in_folder,
        });
    }

    fn warning(&self) -> Option<String> {
        let first = self.others.first()?.display();
        let more = match self.others.len() - 1 {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        Some(format!(
            "skipped {first}{more}: rule files in a folder end in .yml, .yaml or .rules"
        ))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;

    use quorate_promql::Features;

    use super::*;

    const READING: Reading = Reading {
        features: Features::ALL,
        ignores_unknown_keys: false,
        language: None,
    };
    const RULES: &str = "groups: [{name: g, rules: [{alert: A, expr: up == 0}]}]";

    fn folder(files: &[(&str, &str)]) -> tempfile::TempDir {
        let tmp = tempfile::tempdir().unwrap();
        for (name, text) in files {
            let path = tmp.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            std::fs::write(path, text).unwrap();
        }
        tmp
    }

    fn namespaces(folder: &Path, paths: &[&str], naming: &Naming) -> Result<String, String> {
        let paths: Vec<PathBuf> = paths.iter().map(|path| folder.join(path)).collect();
        let set = RuleSet::read(&paths, naming, READING).checked();
        let names: Vec<String> = set
            .map_err(|error| error.to_string())?
            .namespaces
            .into_keys()
            .collect();
        Ok(names.join(" "))
    }

    #[test]
    fn a_namespace_follows_from_the_path_that_found_the_file() {
        let tmp = folder(&[
            ("db/alerts.yml", RULES),
            ("web/alerts.yml", RULES),
            ("top.rules", RULES),
        ]);
        let plain = |paths: &[&str]| namespaces(tmp.path(), paths, &Naming::default());
        assert_eq!(
            plain(&["db/alerts.yml", "top.rules"]).unwrap(),
            "alerts.yml top.rules"
        );
        assert_eq!(plain(&["db/alerts.yml", "db/alerts.yml"]).unwrap(), "alerts.yml");
        assert_eq!(plain(&["."]).unwrap(), "db/alerts.yml top.rules web/alerts.yml");
        assert_eq!(plain(&["*/alerts.yml"]).unwrap(), "db/alerts.yml web/alerts.yml");
        assert_eq!(plain(&["db/*.yml"]).unwrap(), "alerts.yml");
        for paths in [["db/alerts.yml", "web/alerts.yml"], ["db", "web"]] {
            assert!(
                plain(&paths)
                    .unwrap_err()
                    .contains("would both be the namespace alerts.yml")
            );
        }
        let naming = Naming {
            root: Some(tmp.path().to_owned()),
            ..Naming::default()
        };
        let rooted = namespaces(tmp.path(), &["db/alerts.yml", "db/../web"], &naming);
        assert_eq!(rooted.unwrap(), "db/alerts.yml web/alerts.yml");
    }

    #[test]
    fn a_mounted_config_map_is_read_once_and_circles_end() {
        let tmp = folder(&[("..2026_01_01/a.yml", RULES), ("..2026_01_01/team/b.yml", RULES)]);
        for (target, link) in [
            ("..2026_01_01", "..data"),
            ("..data/a.yml", "a.yml"),
            ("..data/team", "team"),
            (".", "self"),
        ] {
            symlink(target, tmp.path().join(link)).unwrap();
        }
        assert_eq!(
            namespaces(tmp.path(), &[""], &Naming::default()).unwrap(),
            "a.yml team/b.yml"
        );
    }

    #[test]
    fn what_else_lies_in_a_folder_is_named() {
        let tmp = folder(&[
            ("a.yml", RULES),
            ("a_test.yml", "tests: []"),
            ("app.yaml", "kind: Pod"),
            ("README.md", ""),
        ]);
        let set = RuleSet::read(&[tmp.path().to_owned()], &Naming::default(), READING);
        assert_eq!((set.namespaces.len(), set.warnings.len()), (1, 3), "{set:?}");
        let named = namespaces(tmp.path(), &["app.yaml"], &Naming::default());
        assert!(named.unwrap_err().contains("a Pod is no PrometheusRule"));
    }

    #[test]
    fn an_slo_in_two_files_is_named() {
        let slo = "slos: [{name: shop, errors: a_total, total: b_total, target: 99}]";
        let generated = RULES.replace("name: g", "name: slo-burn-shop");
        for (other, count) in [(slo, 1), (&generated, 1), (RULES, 0)] {
            let tmp = folder(&[("a.yml", slo), ("b.yml", other)]);
            let set = RuleSet::read(&[tmp.path().to_owned()], &Naming::default(), READING);
            assert_eq!(set.warnings.len(), count, "{:?}", set.warnings);
            assert!(
                set.warnings
                    .iter()
                    .all(|warning| warning.contains("the SLO shop"))
            );
        }
    }

    #[test]
    fn a_file_that_is_not_read_says_why() {
        let tmp = folder(&[("large.yml", &" ".repeat(MAX_RULE_BYTES + 1))]);
        std::fs::write(tmp.path().join("latin.yml"), b"# caf\xe9\n").unwrap();
        for (name, cause) in [
            ("large.yml", "more than 16777216 bytes"),
            ("latin.yml", "UTF-8"),
            ("none.yml", "No such file"),
        ] {
            let error = namespaces(tmp.path(), &[name], &Naming::default()).unwrap_err();
            assert!(error.contains(cause) && error.contains(name), "{error}");
        }
    }
}
