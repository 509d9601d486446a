//! The roles of a person who signs in, or why there are none.

use quorate_api::{Scope, Session};
use quorate_config::OidcConfig;
use serde_json::{Map, Value};

use super::claims;

/// The maximum number of roles that a person can have. A token has the same limit.
const MAX_SCOPES: usize = 64;
/// The maximum number of a person's groups that an error message lists.
const NAMED_GROUPS: usize = 20;

/// The reason why a person gets no session, although the provider has authenticated them.
#[derive(Debug, thiserror::Error)]
#[error("{why}")]
pub struct NoRoles {
    /// The provider's id of the person.
    pub subject: String,
    /// The person's name in the audit log.
    pub who: String,
    /// Whether the person's existing sessions must end. They stay if the provider has merely left the groups out of the
    /// token.
    pub ends_sessions: bool,
    /// A message that says which groups or roles the provider has sent, and what to do.
    why: String,
}

pub(super) fn of_person(
    claims: &Map<String, Value>,
    config: &OidcConfig,
    subject: &str,
) -> Result<Vec<Scope>, NoRoles> {
    let scopes = claims::scopes_of_person(claims, config);
    if (1..=MAX_SCOPES).contains(&scopes.len()) {
        return Ok(scopes);
    }
    let name = claims::name(claims);
    let needs_groups = scopes.is_empty() && !config.group_roles.0.is_empty();
    let is_overage = needs_groups && claims::has_too_many_groups(claims, config);
    let why = if is_overage {
        format!(
            "{name} is in too many groups, so the identity provider has sent none. At Entra ID, an administrator can limit \
             the claim to the groups that are assigned to the application, or use app roles"
        )
    } else if scopes.is_empty() {
        format!("{name} has no role here: {}", cause(claims, config))
    } else {
        format!(
            "{name} has {} roles, and a session can have {MAX_SCOPES}; an administrator can give a role for all tenants instead",
            scopes.len()
        )
    };
    Err(NoRoles {
        subject: subject.to_owned(),
        who: Session::who_of(&name),
        ends_sessions: !is_overage,
        why,
    })
}

/// Why the claims give no role, and what to do.
fn cause(claims: &Map<String, Value>, config: &OidcConfig) -> String {
    if claims::has_unverified_address(claims, config) {
        return "the identity provider doesn't say that it has verified the address".to_owned();
    }
    let groups = claims::groups(claims, config);
    let named = groups[..groups.len().min(NAMED_GROUPS)].join(", ");
    let found = match groups.len() {
        0 => format!("no groups in the claim `{}`", config.groups_claim),
        1..=NAMED_GROUPS => format!("the groups {named:.1000}"),
        all => format!("the groups {named:.1000}, and {} more", all - NAMED_GROUPS),
    };
    let by_groups = format!(
        "the identity provider names {found}; an administrator can give a group a role in oidc.group_roles"
    );
    if !config.group_roles.0.is_empty() {
        return by_groups;
    }
    format!(
        "neither the ID token nor the user info has a role of Quorate in the claim `{}`. Keycloak puts roles there only if \
         their mapper has \"Add to ID token\". Besides, {by_groups}",
        config.roles_claim
    )
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_refusal_names_its_cause() {
        let by_roles = OidcConfig {
            roles_claim: "realm_access.roles".into(),
            ..OidcConfig::default()
        };
        let mut by_groups = OidcConfig::default();
        by_groups.group_roles.0.push(("team".into(), Scope::ADMIN));
        let many = Vec::from_iter((0..25).map(|number| format!("g{number}")));
        for (config, claims, cause, ends_sessions) in [
            (
                &by_groups,
                json!({"_claim_names": {"groups": "src1"}}),
                "too many groups",
                false,
            ),
            (&by_groups, json!({"hasgroups": true}), "too many groups", false),
            (&by_groups, json!({}), "no groups in the claim `groups`", true),
            (&by_groups, json!({"groups": many}), "g19, and 5 more", true),
            (&by_roles, json!({"hasgroups": true}), "has no role here", true),
            (&by_roles, json!({}), "in the claim `realm_access.roles`", true),
        ] {
            let refusal = of_person(claims.as_object().unwrap(), config, "7").unwrap_err();
            assert!(refusal.why.contains(cause), "{refusal}");
            assert_eq!(refusal.ends_sessions, ends_sessions, "{refusal}");
        }
    }
}
