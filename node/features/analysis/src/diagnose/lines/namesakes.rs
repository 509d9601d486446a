//! Keeps the lines of the subject's namesakes out of a diagnosis. A namesake is a service of the same name in another
//! namespace, cluster or environment.

use quorate_line::SERVICE_NAME;
use quorate_series::Labels;
use quorate_series::quote::quote;

use crate::related::filter_of_scopes;
use crate::related::identity::services;

#[derive(Debug, Clone, Default)]
pub(in crate::diagnose) struct Namesakes {
    /// The names that the subject's service may have. This is empty if the subject names no namespace, cluster or
    /// environment.
    services: Vec<String>,
    /// The label filter that passes only the lines of the subject's namespace, cluster and environment (its *scopes*).
    in_scopes: String,
}

impl Namesakes {
    pub(in crate::diagnose) fn of(subject: &Labels) -> Namesakes {
        let with_scopes = |in_scopes: String| Namesakes {
            services: services(subject),
            in_scopes,
        };
        filter_of_scopes(subject).map(with_scopes).unwrap_or_default()
    }

    /// Returns the LogQL stage that drops the namesakes' lines from a query over all services.
    pub(super) fn stage(&self) -> String {
        if self.services.is_empty() {
            return String::new();
        }
        let is_not = |service: &String| format!("{SERVICE_NAME}!={}", quote(service.as_bytes()));
        let of_other_service = Vec::from_iter(self.services.iter().map(is_not)).join(" and ");
        format!(" | ({of_other_service}) or ({})", self.in_scopes)
    }

    /// Returns the LogQL stage that drops the namesakes' lines from a query over the one service `service`.
    pub(super) fn stage_for(&self, service: &str) -> String {
        if self.services.iter().any(|own| own == service) {
            format!(" | {}", self.in_scopes)
        } else {
            String::new()
        }
    }
}
