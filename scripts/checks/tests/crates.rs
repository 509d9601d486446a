//! Lists our crates, with their imports and their Cargo metadata.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use serde_json::Value;

use crate::repository::cargo_metadata;

const PREFIX: &str = "quorate-";

/// Maps each of our crates to the crates of ours that its code, its tests and its build script import.
pub(crate) static IMPORTS: LazyLock<BTreeMap<String, BTreeSet<String>>> = LazyLock::new(|| {
    let imports_of = |package| {
        let dependencies = items(package, "dependencies").iter();
        dependencies
            .filter_map(|dependency| text(dependency, "name").strip_prefix(PREFIX))
            .map(str::to_owned)
            .collect()
    };
    let metadata = cargo_metadata(&["--no-deps"]);
    let members = members(&metadata).into_iter();
    members
        .map(|(name, package)| (name.to_owned(), imports_of(package)))
        .collect()
});

/// The folder of the crate with this name.
pub(crate) fn folder_of(name: &str) -> PathBuf {
    static FOLDERS: LazyLock<BTreeMap<String, PathBuf>> = LazyLock::new(|| {
        let metadata = cargo_metadata(&["--no-deps"]);
        let folder = |package| Path::new(text(package, "manifest_path")).with_file_name("");
        let members = members(&metadata).into_iter();
        members
            .map(|(name, package)| (name.to_owned(), folder(package)))
            .collect()
    });
    let folder = FOLDERS.get(name);
    folder
        .unwrap_or_else(|| panic!("there is no crate {name}"))
        .clone()
}

/// The platform that the compiler builds for.
pub(crate) fn host() -> String {
    let rustc = std::env::var("RUSTC").unwrap_or_else(|_| "rustc".into());
    let output = Command::new(rustc)
        .args(["--print", "host-tuple"])
        .output()
        .unwrap();
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// What `cargo metadata` says of the workspace and everything it depends on, on this platform.
pub(crate) fn metadata() -> Value {
    cargo_metadata(&["--filter-platform", &host()])
}

pub(crate) fn items<'a>(value: &'a Value, key: &str) -> &'a [Value] {
    value[key]
        .as_array()
        .unwrap_or_else(|| panic!("cargo metadata has no list `{key}`"))
}

pub(crate) fn text<'a>(value: &'a Value, key: &str) -> &'a str {
    value[key]
        .as_str()
        .unwrap_or_else(|| panic!("cargo metadata has no `{key}`: {value}"))
}

/// Our packages by name, without [`PREFIX`].
pub(crate) fn members(metadata: &Value) -> BTreeMap<&str, &Value> {
    let ids: BTreeSet<&str> = items(metadata, "workspace_members")
        .iter()
        .filter_map(Value::as_str)
        .collect();
    let ours = items(metadata, "packages")
        .iter()
        .filter(|package| ids.contains(text(package, "id")));
    ours.map(|package| {
        let name = text(package, "name");
        let short = name
            .strip_prefix(PREFIX)
            .unwrap_or_else(|| panic!("{name} doesn't start with {PREFIX}"));
        (short, package)
    })
    .collect()
}
