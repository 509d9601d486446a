//! The modules of a library or a program: their files, and the paths that each of them names.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::repository::read;
use crate::tokens::{bracketed, is_name, tokens};

/// The keywords that come before the name of a new item.
const DEFINERS: &[&str] = &["struct", "enum", "trait", "type", "fn", "const", "static"];
/// The maximum length of a chain of imports that is followed. The limit ends the search if two modules import `*` from
/// each other.
const MAX_HOPS: usize = 8;

/// The segments of a path like `crate::a::B`.
type Segments = Vec<String>;

#[derive(Default)]
pub(crate) struct Module {
    pub(crate) file: PathBuf,
    /// Whether the module is compiled only for tests.
    pub(crate) is_for_tests: bool,
    pub(crate) has_tests: bool,
    /// Every path in the module's imports and code, except in items that are only for tests.
    pub(crate) paths: Vec<Segments>,
    parent: Option<usize>,
    children: BTreeMap<String, usize>,
    defined: BTreeSet<String>,
    imported: BTreeMap<String, Segments>,
    globs: Vec<Segments>,
}

/// A tree of modules, which refer to each other by index. The root is the first.
pub(crate) struct Modules(pub(crate) Vec<Module>);

impl Modules {
    pub(crate) fn of(root: &Path) -> Self {
        let mut modules = Self(vec![Module {
            file: root.to_path_buf(),
            ..Module::default()
        }]);
        modules.parse(0, &tokens(&read(root)), root.parent().unwrap());
        modules
    }

    /// Parses `rest`, the tokens of the module with the index `own`. The files of the module's children are in
    /// `folder`.
    fn parse(&mut self, own: usize, mut rest: &[&str], folder: &Path) {
        let mut is_for_tests = false;
        let mut file = None;
        while !rest.is_empty() {
            let module = &mut self.0[own];
            let (length, ends_item) = match *rest {
                ["#", "[", ..] => {
                    match rest[2..] {
                        ["cfg", "(", "test", ..] | ["cfg", "(", "all", "(", "test", ..] => {
                            is_for_tests = true
                        }
                        ["path", "=", path, ..] => {
                            file = Some(module.file.with_file_name(path.trim_matches('"')))
                        }
                        ["test", ..] | ["tokio", "::", "test", ..] => module.has_tests = true,
                        _ => {}
                    }
                    (1 + bracketed(&rest[1..]), false)
                }
                ["pub", "(", ..] => (1 + bracketed(&rest[1..]), false),
                ["pub", ..] => (1, false),
                ["mod", name, ";" | "{", ..] => {
                    let length = 2 + bracketed(&rest[2..]);
                    let child = self.add(own, name, is_for_tests);
                    match &rest[2..length] {
                        ["{", body @ .., "}"] => self.parse(child, body, &folder.join(name)),
                        _ => self.load(child, file.take(), &folder.join(name)),
                    }
                    (length, true)
                }
                _ if is_for_tests => (item_length(rest), true),
                ["use", next, ..] if next != "<" => (1 + module.import(Vec::new(), &rest[1..]), true),
                [definer, name, ..] if DEFINERS.contains(&definer) && is_name(name) && name != "fn" => {
                    module.defined.insert(name.to_owned());
                    (2, true)
                }
                [first, "::", ..] if is_name(first) => {
                    let path = leading_path(rest);
                    let length = 2 * path.len() - 1;
                    module.paths.push(path);
                    (length, true)
                }
                _ => (1, true),
            };
            is_for_tests &= !ends_item;
            rest = &rest[length..];
        }
    }

    fn add(&mut self, parent: usize, name: &str, is_for_tests: bool) -> usize {
        let child = self.0.len();
        self.0.push(Module {
            file: self.0[parent].file.clone(),
            is_for_tests: is_for_tests || self.0[parent].is_for_tests,
            parent: Some(parent),
            ..Module::default()
        });
        self.0[parent].children.insert(name.to_owned(), child);
        child
    }

    /// Reads a module from the file that its `#[path]` attribute names. Without that attribute, reads `<folder>.rs` if
    /// it exists, and `<folder>/mod.rs` otherwise.
    fn load(&mut self, own: usize, named: Option<PathBuf>, folder: &Path) {
        let folder = named
            .as_deref()
            .and_then(Path::parent)
            .unwrap_or(folder)
            .to_path_buf();
        let beside = Some(folder.with_extension("rs")).filter(|file| file.exists());
        let file = named.or(beside).unwrap_or_else(|| folder.join("mod.rs"));
        let source = read(&file);
        self.0[own].file = file.canonicalize().unwrap();
        self.parse(own, &tokens(&source), &folder);
    }

    /// Returns the module on which the module `user` depends by using `path`, and the item that `user` takes from
    /// there. This is usually the last module in the path. But if the path goes through an import in `user` or in one
    /// of its ancestors, the import is followed to its source. Returns `None` if the path can't be resolved within the
    /// crate.
    pub(crate) fn source(&self, user: usize, path: &[String]) -> Option<(usize, Option<String>)> {
        self.follow(user, user, path, MAX_HOPS)
    }

    fn follow(
        &self,
        user: usize,
        at: usize,
        path: &[String],
        hops: usize,
    ) -> Option<(usize, Option<String>)> {
        let Some((name, rest)) = path.split_first() else {
            return Some((at, None));
        };
        let module = &self.0[at];
        let next = match name.as_str() {
            "crate" => Some(0),
            "self" => Some(at),
            "super" => module.parent,
            // A function may have the same name as a module. So a name is certain to mean the module only if more
            // segments follow it.
            _ if rest.is_empty() && module.defined.contains(name) => None,
            _ => module.children.get(name).copied(),
        };
        if let Some(next) = next {
            return self.follow(user, next, rest, hops);
        }
        let hops = hops.checked_sub(1)?;
        let imported = module.imported.get(name);
        match imported {
            Some(source) if self.is_within(user, at) => self.follow(user, at, &[source, rest].concat(), hops),
            _ if imported.is_some() || module.defined.contains(name) => Some((at, Some(name.clone()))),
            _ => {
                let mut globs = module.globs.iter().filter(|glob| glob[0] != *name);
                globs.find_map(|glob| self.follow(user, at, &[glob, path].concat(), hops))
            }
        }
    }

    /// Whether `inner` is `outer`, or one of its descendants.
    pub(crate) fn is_within(&self, inner: usize, outer: usize) -> bool {
        std::iter::successors(Some(inner), |module| self.0[*module].parent).any(|module| module == outer)
    }
}

impl Module {
    /// Parses the import tree of a `use` at the start of `tokens`, and returns how many tokens it has. `prefix` is the
    /// part of the path that comes before the tree.
    fn import(&mut self, mut prefix: Segments, tokens: &[&str]) -> usize {
        match *tokens {
            ["::", ..] => 1 + self.import(prefix, &tokens[1..]),
            ["*", ..] => {
                self.paths.push(prefix.clone());
                self.globs.push(prefix);
                1
            }
            ["{", ..] => {
                let mut at = 1;
                while tokens[at] != "}" {
                    at += self.import(prefix.clone(), &tokens[at..]);
                    at += usize::from(tokens[at] == ",");
                }
                at + 1
            }
            [name, "::", ..] => {
                prefix.push(name.to_owned());
                2 + self.import(prefix, &tokens[2..])
            }
            _ => {
                if tokens[0] != "self" {
                    prefix.push(tokens[0].to_owned());
                }
                let (name, length) = match tokens[1..] {
                    ["as", alias, ..] => (alias.to_owned(), 3),
                    _ => (prefix.last().unwrap().clone(), 1),
                };
                self.paths.push(prefix.clone());
                self.imported.insert(name, prefix);
                length
            }
        }
    }
}

fn leading_path(tokens: &[&str]) -> Segments {
    let (pairs, _) = tokens[1..].as_chunks::<2>();
    let further = pairs
        .iter()
        .take_while(|pair| pair[0] == "::" && is_name(pair[1]));
    let names = std::iter::once(tokens[0]).chain(further.map(|pair| pair[1]));
    names.map(str::to_owned).collect()
}

/// Returns the number of tokens of the item, field or statement with which `tokens` begins.
fn item_length(tokens: &[&str]) -> usize {
    let is_field = tokens.get(1).is_some_and(|second| [":", ","].contains(second));
    let mut at = 0;
    while let Some(&token) = tokens.get(at).filter(|token| **token != "}") {
        at += if ["(", "[", "{"].contains(&token) {
            bracketed(&tokens[at..])
        } else {
            1
        };
        if token == "{" || token == ";" || (token == "," && is_field) {
            break;
        }
    }
    at
}
