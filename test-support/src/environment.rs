//! Settings of tests that come from the environment.

/// Returns the number in an environment variable, or `default` if the variable isn't set.
///
/// # Panics
/// If the variable is set to something other than a whole number.
pub fn number_from_env(name: &str, default: u64) -> u64 {
    match std::env::var(name) {
        Ok(text) => text
            .parse()
            .unwrap_or_else(|_| panic!("{name} must be a whole number, found {text:?}")),
        Err(_) => default,
    }
}
