//! Makes a build of a few crates use the same features of dependencies as the build of the whole program.
//!
//! Cargo chooses features by the packages that a command names, and compiles a dependency again for each choice. This
//! crate depends on the program and has no tests. So `cargo test --package quorate-storage --package quorate-features`
//! reuses the program's build, and compiles and runs only the tests of `storage`.

use quorate_node as _;
