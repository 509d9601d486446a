//! The namespaces of rules that don't come from files.

/// The prefix of the namespaces that hold copies of PrometheusRules. It is followed by `NAMESPACE/NAME` of the object.
pub const KUBERNETES_PREFIX: &str = "kubernetes:";
/// The prefix of the namespaces that are edited in the web UI.
pub const WEB_UI_PREFIX: &str = "ui:";

/// Whether applying rules with `prune` may delete this namespace.
pub fn is_prunable(namespace: &str) -> bool {
    !namespace.starts_with(KUBERNETES_PREFIX) && !namespace.starts_with(WEB_UI_PREFIX)
}
