//! Everything that is linked has a licence that Apache-2.0 software may use.

use serde_json::Value;

use crate::crates::{IMPORTS, items, members, metadata, text};
use crate::repository::root;

/// Licences that Apache-2.0 software may link, as SPDX ids. `deny.toml` has the same list.
const LICENCES: &[&str] = &[
    "0BSD",
    "Apache-2.0",
    "Apache-2.0 WITH LLVM-exception",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "BSL-1.0",
    "ISC",
    "MIT",
    "Unicode-3.0",
    "Zlib",
];

/// Whether the licences in `LICENCES` satisfy an SPDX expression. `A/B` is an old way to write `A OR B`.
fn allowed_licence(expression: &str) -> bool {
    let expression = expression.replace('/', " OR ").replace(['(', ')'], " ");
    let known = |id: &str| LICENCES.contains(&id.split_whitespace().collect::<Vec<_>>().join(" ").as_str());
    // Every expression in use has the form `(A OR B) AND (C OR D)`, so the brackets can be ignored.
    expression
        .split(" AND ")
        .all(|choice| choice.split(" OR ").any(known))
}

#[test]
fn licences_allow_what_we_do() {
    let metadata = metadata();
    let packages = items(&metadata, "packages");
    assert!(packages.len() > IMPORTS.len());
    for package in packages {
        let name = text(package, "name");
        let licence = package["license"].as_str().unwrap_or("none");
        assert!(allowed_licence(licence), "{name} has the licence {licence}");
    }
    for (folder, package) in members(&metadata) {
        assert_eq!(package["license"], "Apache-2.0", "{folder}");
        assert_eq!(
            package["publish"],
            Value::Array(Vec::new()),
            "{folder} could be published"
        );
    }
}

#[test]
fn licence_expressions_are_understood() {
    for good in [
        "MIT",
        "MIT OR GPL-3.0",
        "GPL-2.0/MIT",
        "(MIT OR Apache-2.0) AND Unicode-3.0",
    ] {
        assert!(allowed_licence(good), "{good}");
    }
    for good in ["Apache-2.0 WITH LLVM-exception OR MIT", "Apache-2.0 / MIT"] {
        assert!(allowed_licence(good), "{good}");
    }
    for bad in [
        "",
        "none",
        "GPL-3.0",
        "MIT AND GPL-3.0",
        "(MIT OR Apache-2.0) AND AGPL-3.0",
        "MITX",
    ] {
        assert!(!allowed_licence(bad), "{bad}");
    }
}

#[test]
fn deny_toml_has_the_same_licences() {
    let deny = std::fs::read_to_string(root().join("deny.toml")).unwrap();
    let list = deny
        .split_once("[licenses]\nallow = [")
        .unwrap()
        .1
        .split_once(']')
        .unwrap()
        .0;
    let listed: Vec<&str> = list
        .split(',')
        .map(|item| item.trim().trim_matches('"'))
        .collect();
    let listed: Vec<&str> = listed.into_iter().filter(|item| !item.is_empty()).collect();
    assert_eq!(listed, LICENCES);
}
