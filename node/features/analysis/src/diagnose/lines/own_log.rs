//! Decides whether a diagnosis compares the log lines of Quorate itself. Those lines change with every alert that
//! Quorate handles.

use crate::diagnose::subject::SubjectQuery;
use crate::related::identity::services;

/// The `job` of the nodes' metrics, and the `service_name` of their log.
const OWN_SERVICE: &str = "quorate";
pub(super) const ALL_STREAMS: &str = "{service_name!=\"\"}";
const OTHER_STREAMS: &str = "{service_name!=\"\", service_name!=\"quorate\"}";

#[derive(Debug, Clone, Copy)]
pub(in crate::diagnose) enum OwnLog {
    Compared,
    LeftOut,
}

impl OwnLog {
    /// Decides that Quorate's own log is compared if the subject is about Quorate, or if the diagnosis has only a time
    /// and no subject.
    pub(in crate::diagnose) fn for_subject(wanted: &SubjectQuery) -> OwnLog {
        let is_bare_time = wanted.quantities.is_empty() && wanted.labels.is_none();
        let mut of_alert = wanted.labels.iter().flat_map(|labels| services(&labels.all));
        let selectors = wanted
            .quantities
            .iter()
            .flat_map(|quantity| quantity.expr.selectors());
        let mut reads_own_metric = false;
        for selector in selectors {
            reads_own_metric |= selector
                .name
                .as_ref()
                .is_some_and(|name| name.split('_').next() == Some(OWN_SERVICE));
            reads_own_metric |= selector.matchers.iter().any(|matcher| {
                matcher.name() == "job" && matcher.value() == OWN_SERVICE && !matcher.is_negative()
            });
        }
        if is_bare_time || reads_own_metric || of_alert.any(|service| service == OWN_SERVICE) {
            OwnLog::Compared
        } else {
            OwnLog::LeftOut
        }
    }

    /// The selector of the streams that are compared.
    pub(super) fn streams(self) -> &'static str {
        match self {
            OwnLog::Compared => ALL_STREAMS,
            OwnLog::LeftOut => OTHER_STREAMS,
        }
    }
}
