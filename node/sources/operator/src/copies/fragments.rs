//! Copies each AlertmanagerConfig into a fragment of the notification configuration.

use std::collections::BTreeMap;
use std::sync::Arc;

use quorate_alerting::notify::FragmentProblems;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_ruler_api::{RulerApi, RulerRequest, RulerResponse};
use serde_json::Value;

use super::{Contents, Destination, Differences, Problems, differences};
use crate::alertmanager_config;
use crate::entries::{Inputs, Parsed};
use crate::object::{Kind, Name};
use crate::report::Findings;

/// The approximate size of one request, chosen to stay far below the size limit of a message between nodes.
const REQUEST_BYTES: usize = 1 << 20;

pub(crate) struct Fragments(pub Arc<dyn RulerApi>);

impl Destination for Fragments {
    const KIND: Kind = Kind::AlertmanagerConfig;
    type Content = String;

    fn read(name: &Name, spec: Value, inputs: &Inputs<'_>) -> Parsed<String> {
        alertmanager_config::read(name, spec, &inputs.config.operator, inputs.secrets)
    }

    async fn compare(
        &self,
        tenant: &str,
        wanted: &Contents<String>,
    ) -> Result<(Differences<String>, Problems), ApiError> {
        let RulerResponse::Fragments(stored, problems) =
            self.0.ask(tenant.into(), RulerRequest::Fragments).await?
        else {
            return Err(unexpected());
        };
        let copies = by_name(stored.into_iter().map(|fragment| (fragment.name, fragment.text)));
        Ok((
            differences(wanted, &copies, |text, copy| copy == Some(text)),
            findings(problems),
        ))
    }

    async fn apply(&self, tenant: &str, changes: Differences<String>) -> Result<Problems, ApiError> {
        let mut changes = changes.into_iter().peekable();
        let mut problems = Problems::new();
        while changes.peek().is_some() {
            let mut some = BTreeMap::new();
            let mut bytes = 0;
            while let Some((name, text)) = changes.next_if(|_| bytes < REQUEST_BYTES) {
                bytes += text.as_ref().map_or(0, |text| text.len());
                some.insert(name.to_string(), text.as_deref().cloned());
            }
            match self
                .0
                .ask(tenant.into(), RulerRequest::ChangeFragments(some))
                .await?
            {
                RulerResponse::FragmentProblems(some) => problems.extend(findings(some)),
                _ => return Err(unexpected()),
            }
        }
        Ok(problems)
    }
}

fn by_name<T>(all: impl IntoIterator<Item = (String, T)>) -> BTreeMap<Name, T> {
    let all = all.into_iter();
    all.filter_map(|(name, value)| Some((Name::parse(&name)?, value)))
        .collect()
}

fn findings(problems: BTreeMap<String, FragmentProblems>) -> Problems {
    let all = problems.into_iter();
    by_name(all.map(|(name, FragmentProblems { errors, warnings })| (name, Findings { errors, warnings })))
}

fn unexpected() -> ApiError {
    ApiError::new(
        ErrorCode::Internal,
        "an unexpected response about the notification configuration",
    )
}
