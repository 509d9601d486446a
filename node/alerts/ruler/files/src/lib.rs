//! Reads rule files and Alertmanager's configuration from disk. Both the commands that apply such files and the server,
//! which seeds a new cluster from them, use this crate, so they read the files in the same way.

mod notify_file;
mod rule_files;
mod seed;

pub use notify_file::{NotifyFile, read_notify_file};
pub use rule_files::{Namespace, Naming, RuleSet};
pub use seed::{read_seed, seed};
