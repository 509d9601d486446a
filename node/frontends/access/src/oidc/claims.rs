//! The claims of a verified token (RFC 7519), and the roles that they give.

use quorate_api::{Role, Scope};
use quorate_config::OidcConfig;
use quorate_proto::DEFAULT_TENANT;
use serde_json::{Map, Value};

/// The maximum number of characters of a name in the audit log.
const MAX_NAME: usize = 128;
const EMAIL: &str = "email";
const EMAIL_VERIFIED: &str = "email_verified";

/// Reads a claim that is a time in seconds since 1970. Some providers write fractional seconds.
pub(super) fn time_s(claims: &Map<String, Value>, name: &str) -> Option<i64> {
    claims.get(name)?.as_f64().map(|seconds| seconds as i64)
}

fn printable(claims: &Map<String, Value>, name: &str) -> Option<String> {
    let text = claims.get(name)?.as_str()?.chars();
    let text: String = text.filter(|c| !c.is_control()).take(MAX_NAME).collect();
    (!text.is_empty()).then_some(text)
}

/// Returns a name that people recognize, or the `sub` claim if there is no such name.
pub(super) fn name(claims: &Map<String, Value>) -> String {
    let names = ["preferred_username", EMAIL, "sub"].into_iter();
    let is_trusted = |name: &&str| *name != EMAIL || is_email_verified(claims) != Some(false);
    let name = names.filter(is_trusted).find_map(|name| printable(claims, name));
    name.unwrap_or_default()
}

/// Whether the provider has verified the email address; `None` if it doesn't say. Amazon Cognito writes this claim as a
/// string.
fn is_email_verified(claims: &Map<String, Value>) -> Option<bool> {
    let said = claims.get(EMAIL_VERIFIED)?;
    Some(*said == true || *said == "true")
}

/// Whether roles would come from an email address that the provider hasn't verified.
pub(super) fn has_unverified_address(claims: &Map<String, Value>, config: &OidcConfig) -> bool {
    config.groups_claim == EMAIL && is_email_verified(claims) != Some(true)
}

/// Whether the provider has left the groups out because there are too many. Entra ID does that for more than 200
/// groups.
pub(super) fn has_too_many_groups(claims: &Map<String, Value>, config: &OidcConfig) -> bool {
    let is_elsewhere = claims
        .get("_claim_names")
        .and_then(|names| names.get(&config.groups_claim));
    let is_flagged = claims.get("hasgroups").is_some_and(|flag| *flag == true);
    find(claims, &config.groups_claim).is_none() && (is_elsewhere.is_some() || is_flagged)
}

/// Adds the claims from the userinfo endpoint, `info`, that the ID token's `claims` lack. An `email_verified` claim is
/// kept only if it came with the resulting `email`, so that it can't vouch for another address.
pub(super) fn add_missing(claims: &mut Map<String, Value>, mut info: Map<String, Value>) {
    if !claims.contains_key(EMAIL) {
        claims.remove(EMAIL_VERIFIED);
    } else if claims.get(EMAIL) != info.get(EMAIL) {
        info.remove(EMAIL_VERIFIED);
    }
    for (name, value) in info {
        claims.entry(name).or_insert(value);
    }
}

/// The name for the audit log: the subject, which never changes, and a name that people recognize.
pub(super) fn who(claims: &Map<String, Value>) -> String {
    match (printable(claims, "sub").unwrap_or_default(), name(claims)) {
        (subject, name) if name != subject => format!("oidc {subject} ({name})"),
        (subject, _) => format!("oidc {subject}"),
    }
}

/// Returns the groups of a person. A claim that is a single string is one group, because a group's name may have
/// spaces. Zitadel sends an object whose keys are the groups.
pub(super) fn groups(claims: &Map<String, Value>, config: &OidcConfig) -> Vec<String> {
    if has_unverified_address(claims, config) {
        return Vec::new();
    }
    match find(claims, &config.groups_claim) {
        Some(Value::String(group)) => vec![group.clone()],
        Some(Value::Object(groups)) => groups.keys().cloned().collect(),
        _ => words(claims, &config.groups_claim),
    }
}

/// The roles that the claims give. Unknown roles are ignored.
pub(super) fn scopes(claims: &Map<String, Value>, config: &OidcConfig) -> Vec<Scope> {
    let tenants = match config.tenants_claim.as_str() {
        "" => vec![DEFAULT_TENANT.to_owned()],
        name => words(claims, name),
    };
    let mut scopes: Vec<Scope> = Vec::new();
    for word in words(claims, &config.roles_claim) {
        if Role::ALL.iter().any(|role| role.name() == word) {
            let named = tenants.iter().map(|tenant| format!("{word}@{tenant}"));
            scopes.extend(named.filter_map(|scope| scope.parse().ok()));
        } else {
            scopes.extend(word.parse().ok())
        }
    }
    with_groups(scopes, claims, config)
}

/// Returns the roles of a person who signs in. If groups are configured to give roles, the roles claim is ignored,
/// because it may be meant for other applications.
pub(super) fn scopes_of_person(claims: &Map<String, Value>, config: &OidcConfig) -> Vec<Scope> {
    if config.group_roles.0.is_empty() {
        return scopes(claims, config);
    }
    with_groups(Vec::new(), claims, config)
}

fn with_groups(mut scopes: Vec<Scope>, claims: &Map<String, Value>, config: &OidcConfig) -> Vec<Scope> {
    let groups = groups(claims, config);
    for (_, scope) in config
        .group_roles
        .0
        .iter()
        .filter(|(group, _)| groups.contains(group))
    {
        if !scopes.contains(scope) {
            scopes.push(scope.clone());
        }
    }
    scopes
}

/// Reads a claim that is a list of strings, or one string of words separated by spaces.
fn words(claims: &Map<String, Value>, name: &str) -> Vec<String> {
    match find(claims, name) {
        Some(Value::String(text)) => text.split_whitespace().map(str::to_owned).collect(),
        Some(Value::Array(all)) => all.iter().filter_map(Value::as_str).map(str::to_owned).collect(),
        _ => Vec::new(),
    }
}

/// Finds a claim by its name, which may contain dots, or by its path through nested objects, as in
/// `realm_access.roles`.
fn find<'a>(claims: &'a Map<String, Value>, name: &str) -> Option<&'a Value> {
    if let Some(found) = claims.get(name) {
        return Some(found);
    }
    let (first, rest) = name.split_once('.')?;
    find(claims.get(first)?.as_object()?, rest)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_verified_address_gives_roles() {
        let config = OidcConfig {
            groups_claim: EMAIL.into(),
            ..OidcConfig::default()
        };
        let address = "ann@example.com";
        for (token, info, is_verified, expected_name) in [
            (
                json!({"email": address, "email_verified": true}),
                json!({}),
                true,
                address,
            ),
            (
                json!({"email": address}),
                json!({"email": address, "email_verified": "true"}),
                true,
                address,
            ),
            (
                json!({"email": address, "email_verified": false}),
                json!({}),
                false,
                "7",
            ),
            (json!({"email": address}), json!({}), false, address),
            (
                json!({"email": address}),
                json!({"email": "eve@example.com", "email_verified": true}),
                false,
                address,
            ),
            (
                json!({"email_verified": true}),
                json!({"email": address}),
                false,
                address,
            ),
        ] {
            let [mut claims, info] = [token, info].map(|claims| claims.as_object().unwrap().clone());
            claims.insert("sub".into(), json!("7"));
            add_missing(&mut claims, info);
            assert_eq!(groups(&claims, &config) == [address], is_verified, "{claims:?}");
            assert_eq!(name(&claims), expected_name);
        }
    }

    #[test]
    fn where_groups_give_roles_a_person_has_no_others() {
        let mut config = OidcConfig::default();
        let roles = |groups: Value, config: &OidcConfig| {
            let claims = json!({"roles": ["admin"], "groups": groups});
            Vec::from_iter(
                scopes_of_person(claims.as_object().unwrap(), config)
                    .iter()
                    .map(Scope::to_string),
            )
        };
        assert_eq!(roles(json!([]), &config), ["admin@default"]);
        config
            .group_roles
            .0
            .push(("Admins".into(), "read@a".parse().unwrap()));
        for groups in [json!(["a", "Admins"]), json!("Admins"), json!({"Admins": {}})] {
            assert_eq!(roles(groups, &config), ["read@a"]);
        }
        assert!(roles(json!("Other Admins"), &config).is_empty());
    }
}
