//! Checks that the files of a crate don't import each other in a cycle. Tests are exempt.
//!
//! A module may use the items that its ancestors define, even though the ancestors also use the module. An item that an
//! ancestor only re-exports counts as an import from the module that defines it.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::modules::Modules;
use crate::repository::{packages, shown};

/// For each file, the files that it imports, and the names that it takes from them.
type Imports = BTreeMap<String, BTreeMap<String, BTreeSet<String>>>;

fn imports(root: &Path) -> Imports {
    let modules = Modules::of(root);
    let mut imports = Imports::new();
    for (own, module) in modules
        .0
        .iter()
        .enumerate()
        .filter(|(_, module)| !module.is_for_tests)
    {
        for path in &module.paths {
            let Some((home, item)) = modules.source(own, path) else {
                continue;
            };
            let file = &modules.0[home].file;
            if *file != module.file && !modules.is_within(own, home) {
                let of_file = imports.entry(shown(&module.file)).or_default();
                of_file.entry(shown(file)).or_default().extend(item);
            }
        }
    }
    imports
}

fn reachable<'a>(imports: &'a Imports, start: &'a str) -> BTreeSet<&'a str> {
    let mut seen = BTreeSet::new();
    let mut todo = vec![start];
    while let Some(file) = todo.pop() {
        let next = imports.get(file).into_iter().flat_map(BTreeMap::keys);
        todo.extend(next.map(String::as_str).filter(|next| seen.insert(*next)));
    }
    seen
}

/// Returns a line of text for each import that is part of a cycle.
fn cyclic_imports(root: &Path) -> Vec<String> {
    let imports = imports(root);
    let mut lines = Vec::new();
    for (file, imported) in &imports {
        for (other, names) in imported {
            if reachable(&imports, other).contains(file.as_str()) {
                lines.push(format!("{file} -> {other}: {names:?}"));
            }
        }
    }
    lines
}

#[test]
fn no_files_import_each_other_in_a_cycle() {
    let targets = packages().into_iter().flat_map(|package| package.targets);
    let lines: Vec<String> = targets
        .filter(|target| target.kind != "test")
        .flat_map(|target| cyclic_imports(&target.root))
        .collect();
    assert!(
        lines.is_empty(),
        "these imports form cycles; move what both sides need into a file of its own:\n{}",
        lines.join("\n")
    );
}

#[test]
fn a_cycle_is_found_however_its_imports_are_written() {
    for (in_b, is_cycle) in [
        ("use crate::a::A;", true),
        ("use super::{Root, a::{self, A as Other}};", true),
        ("use crate::A;", true),
        ("use crate::a::*;", true),
        ("fn f() { crate::a::A::new(); }", true),
        ("mod inner { use super::super::Root; }", false),
        ("use crate::Root;", false),
        ("use other::a::A; // crate::a::A", false),
        ("#[cfg(test)] use crate::a::A;", false),
        ("#[cfg(test)] mod tests { use crate::a::A; }", false),
        ("#[cfg(test)] fn f() {} use crate::a::A;", true),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
        write("lib.rs", "mod a; mod b; pub use a::A; pub struct Root(b::B);");
        write("a.rs", "use crate::b::B; pub struct A(B);");
        write("b.rs", &format!("{in_b}\npub struct B;"));
        let lines = cyclic_imports(&folder.path().join("lib.rs"));
        assert_eq!(lines.len(), if is_cycle { 2 } else { 0 }, "{in_b}: {lines:?}");
    }
}
