//! Reads what the users of one tenant have defined from rows of the rules group, such as those of a backup.

use bytes::Bytes;
use quorate_api::ApiError;
use quorate_proto::ErrorCode;
use quorate_ruler_api::Definitions;

use crate::rows::{self, Kind};

/// Returns the key prefixes of the rows that [`read_definitions`] takes.
pub fn definition_prefixes(tenant: &str) -> Vec<Vec<u8>> {
    rows::prefixes(tenant, &[Kind::Rules, Kind::Source, Kind::Silence])
}

/// Decodes the rows of one tenant.
pub fn read_definitions(rows: Vec<(Bytes, Bytes)>) -> Result<Definitions, ApiError> {
    // Load the rows as of the time `i64::MAX`. Every silence has expired by then, so no matchers have to be compiled.
    let tenant = rows::load(rows, i64::MAX).map_err(|error| {
        let what = format!("the stored rules and silences can't be read by this version ({error})");
        ApiError::new(ErrorCode::Internal, what)
    })?;
    let groups = tenant.rules.iter();
    let silences = tenant.notifications.silences.rows().iter();
    Ok(Definitions {
        groups: groups
            .map(|(name, group)| (name.namespace.clone(), group.clone()))
            .collect(),
        silences: silences
            .map(|(id, silence)| (id.clone(), silence.clone()))
            .collect(),
        config: tenant.source.get(&()).cloned(),
    })
}
