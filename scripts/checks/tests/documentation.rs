//! Checks that everything the documents name exists: files and folders, links and their anchors, and Makefile targets.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use crate::repository::{files, packages, read, root, shown};

/// All Markdown files at the top level and under `docs` and `deploy`, and the README of the fault tests.
fn documents() -> Vec<(PathBuf, String)> {
    let top = std::fs::read_dir(root())
        .unwrap()
        .map(|entry| entry.unwrap().path());
    let top = top.filter(|path| path.extension().is_some_and(|extension| extension == "md"));
    let below = ["docs", "deploy"].map(|folder| files(&root().join(folder), "md"));
    let paths = top
        .chain(below.into_iter().flatten())
        .chain([root().join("jepsen-like-tests/README.md")]);
    paths.map(|path| (path.clone(), read(&path))).collect()
}

/// The lines outside of fenced blocks.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    let mut is_code = false;
    text.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        is_code ^= is_fence;
        !is_code && !is_fence
    })
}

/// Returns the texts between backticks, outside of fenced blocks.
fn code_spans(text: &str) -> impl Iterator<Item = &str> {
    let prose = text.split("```").step_by(2);
    prose.flat_map(|part| part.split('`').skip(1).step_by(2))
}

/// Whether a code span is a path in the repository, which means that it begins with one of the repository's folders.
fn is_path(span: &str, folders: &BTreeSet<String>) -> bool {
    let plain = |c: char| c.is_ascii_alphanumeric() || "/._-".contains(c);
    span.split_once('/')
        .is_some_and(|(first, _)| folders.contains(first))
        && span.chars().all(plain)
}

fn folders() -> BTreeSet<String> {
    let entries = std::fs::read_dir(root()).unwrap().map(|entry| entry.unwrap());
    let folders = entries.filter(|entry| entry.path().is_dir());
    // Leave out data and build output, which are not part of the repository.
    folders
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .filter(|name| name != "target" && name != "data" && name != ".git")
        .collect()
}

#[test]
fn named_paths_exist() {
    let folders = folders();
    let mut checked = 0;
    let mut missing = Vec::new();
    for (document, text) in documents() {
        for span in code_spans(&text).filter(|span| is_path(span, &folders)) {
            if !root().join(span).exists() {
                missing.push(format!("{}: {span}", shown(&document)));
            }
            checked += 1;
        }
    }
    assert!(missing.is_empty(), "these paths don't exist: {missing:#?}");
    assert!(checked > 20, "only {checked} paths were found");
}

/// The anchors that GitHub gives to the headings of a page, and those that the page sets with `<a id="…">`.
fn anchors(text: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut repeats: BTreeMap<String, usize> = BTreeMap::new();
    for line in prose(text) {
        let explicit = line
            .split("<a id=\"")
            .skip(1)
            .filter_map(|rest| rest.split('"').next());
        found.extend(explicit.map(str::to_owned));
        let Some(title) = line
            .strip_prefix('#')
            .and_then(|rest| rest.trim_start_matches('#').strip_prefix(' '))
        else {
            continue;
        };
        let mut anchor = title.trim().to_lowercase().replace(' ', "-");
        anchor.retain(|c| c.is_alphanumeric() || c == '-' || c == '_');
        let earlier = repeats.entry(anchor.clone()).or_default();
        found.insert(if *earlier == 0 {
            anchor
        } else {
            format!("{anchor}-{earlier}")
        });
        *earlier += 1;
    }
    found
}

#[test]
fn headings_get_the_anchors_that_github_gives_them() {
    let page = "# A node's `data_dir`\n```sh\n# comment\n```\n## Limits\n### Limits\n<a id=\"own\"></a>";
    let expected = ["a-nodes-data_dir", "limits", "limits-1", "own"];
    assert_eq!(anchors(page), expected.map(str::to_owned).into());
}

#[test]
fn links_lead_to_files_and_anchors_that_exist() {
    let mut checked = 0;
    let mut broken = Vec::new();
    for (document, text) in documents() {
        let links = prose(&text).flat_map(|line| line.split("](").skip(1));
        for link in links.filter_map(|rest| rest.split(')').next()) {
            if link.contains("://") || link.starts_with("mailto:") {
                continue;
            }
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let path = if file.is_empty() {
                document.clone()
            } else {
                document.with_file_name(file)
            };
            let has_anchor =
                !anchor.is_empty() && path.extension().is_some_and(|extension| extension == "md");
            if !path.exists() || (has_anchor && !anchors(&read(&path)).contains(anchor)) {
                broken.push(format!("{}: {link}", shown(&document)));
            }
            checked += 1;
        }
    }
    assert!(broken.is_empty(), "these links lead nowhere: {broken:#?}");
    assert!(checked > 5, "only {checked} links were found");
}

/// `make test-senders` runs the recipe files, so the documents have to show the same text.
#[test]
fn documents_show_each_recipe_for_a_log_shipper_as_it_is() {
    let documents = documents();
    let folder = root().join("examples/logs");
    let recipes = ["conf", "yaml", "yml", "alloy"].map(|extension| files(&folder, extension));
    let recipes = Vec::from_iter(recipes.into_iter().flatten());
    assert!(recipes.len() > 10, "only {} recipes were found", recipes.len());
    for recipe in recipes {
        let block = format!("\n{}```", read(&recipe));
        let is_shown = documents.iter().any(|(_, text)| text.contains(&block));
        assert!(
            is_shown,
            "no document has a block with the text of {}",
            shown(&recipe)
        );
    }
}

/// Returns the names in the first column of all tables. A cell may have several names in backticks, separated by
/// commas.
fn first_columns(text: &str) -> BTreeSet<&str> {
    let cells = text
        .lines()
        .filter_map(|line| line.strip_prefix("| `")?.split(" | ").next());
    cells
        .flat_map(|cell| cell.split(", ").map(|name| name.trim_matches('`')))
        .collect()
}

#[test]
fn every_dependency_is_explained() {
    let manifest = std::fs::read_to_string(root().join("Cargo.toml")).unwrap();
    let section = manifest
        .split_once("[workspace.dependencies]")
        .unwrap()
        .1
        .split("\n[")
        .next()
        .unwrap();
    let named = section
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter_map(|line| line.split_once(" = "));
    let named: BTreeSet<&str> = named
        .map(|(name, _)| name)
        .filter(|name| !name.starts_with("quorate-"))
        .collect();
    let text = std::fs::read_to_string(root().join("docs/internals/dependencies.md")).unwrap();
    assert!(named.contains("openraft"));
    assert_eq!(first_columns(&text), named);
}

/// The text of all our Rust files, except for these checks.
fn code() -> String {
    let sources = packages()
        .into_iter()
        .flat_map(|package| files(&package.folder, "rs"));
    let sources: BTreeSet<PathBuf> = sources
        .filter(|path| !path.starts_with(env!("CARGO_MANIFEST_DIR")))
        .collect();
    sources.iter().map(|path| read(path)).collect()
}

/// Returns the invariant ids in a text, such as `RFT-4`.
fn invariant_ids(text: &str) -> BTreeSet<&str> {
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '-'));
    let known = [
        "ACK", "REP", "RDS", "IDS", "MOV", "RNG", "RFT", "STO", "ALR", "ACC",
    ];
    words
        .filter(|word| {
            word.split_once('-').is_some_and(|(family, number)| {
                known.contains(&family) && !number.is_empty() && number.chars().all(|c| c.is_ascii_digit())
            })
        })
        .collect()
}

#[test]
fn invariants_that_code_names_are_listed() {
    let code = code();
    let text = std::fs::read_to_string(root().join("docs/internals/invariants.md")).unwrap();
    let named = invariant_ids(&code);
    let listed = invariant_ids(&text);
    let unlisted: Vec<_> = named.difference(&listed).collect();
    assert!(
        !named.is_empty() && unlisted.is_empty(),
        "not in docs/internals/invariants.md: {unlisted:?}"
    );
}

#[test]
fn named_make_targets_exist() {
    let makefile = std::fs::read_to_string(root().join("Makefile")).unwrap();
    let targets: BTreeSet<&str> = makefile
        .lines()
        .filter_map(|line| line.split_once(':'))
        .map(|(target, _)| target)
        .collect();
    let mut checked = 0;
    for (document, text) in documents() {
        for line in text.lines() {
            for part in line.split("make ").skip(1) {
                // Skip lines in which "make" is an ordinary word. A line with a command begins with `make`, or has it
                // directly after a backtick.
                let command = line.starts_with("make ") || line.contains("`make ");
                let target = part
                    .split(|c: char| !(c.is_ascii_alphanumeric() || c == '-'))
                    .next()
                    .unwrap_or("");
                if !command || target.is_empty() {
                    continue;
                }
                let known = targets.contains(target) || target.starts_with("test-");
                assert!(known, "{} names make {target}", document.display());
                checked += 1;
            }
        }
    }
    assert!(checked > 3, "only {checked} targets were found");
}
