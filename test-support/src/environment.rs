//! Settings of tests that come from the environment.

/// A number from an environment variable, or `default`.
///
/// # Panics
/// When the variable is set to something else.
pub fn number_from_env(name: &str, default: u64) -> u64 {
    match std::env::var(name) {
        Ok(text) => text
            .parse()
            .unwrap_or_else(|_| panic!("{name} must be a whole number, found {text:?}")),
        Err(_) => default,
    }
}
