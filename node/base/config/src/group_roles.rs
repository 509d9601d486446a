//! The roles that the members of an identity provider's groups have.

use quorate_api::{Role, Scope};
use quorate_yaml::{Node, Value};

use crate::setting::{Problem, Setting, leaf, wrong};

/// Pairs of a group and a role. Each pair is written as `GROUP=ROLE@TENANT`. A group may have several roles.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct GroupRoles(pub Vec<(String, Scope)>);

leaf!(GroupRoles);

const EXPECTED: &str = "a list of GROUP=ROLE@TENANT, such as operators=admin@*";

fn read(text: &str) -> Result<(String, Scope), String> {
    let (group, scope) = text.trim().rsplit_once('=').unwrap_or_default();
    let scope = scope.parse().ok().filter(|_| !group.is_empty());
    Ok((group.to_owned(), scope.ok_or_else(|| wrong(EXPECTED, text))?))
}

impl Setting for GroupRoles {
    fn set(&mut self, text: &str) -> Result<(), String> {
        // An LDAP group name such as `cn=ops,dc=example` contains commas itself. So a comma that follows `NAME=VALUE`
        // is a separator only if the value looks like a role.
        let is_role = |value: &str| value.contains('@') || Role::ALL.iter().any(|role| role.name() == value);
        let mut all = Vec::new();
        let mut item = String::new();
        for piece in text.split_inclusive(',') {
            item.push_str(piece);
            let whole = item.trim_end_matches(',');
            if piece
                .trim_end_matches(',')
                .rsplit_once('=')
                .is_none_or(|(_, value)| is_role(value))
            {
                all.push(read(whole)?);
                item.clear();
            }
        }
        if !item.is_empty() {
            all.push(read(&item)?);
        }
        self.0 = all;
        Ok(())
    }

    fn show(&self) -> String {
        let items = self.0.iter().map(|(group, scope)| format!("{group}={scope}"));
        items.collect::<Vec<_>>().join(",")
    }

    fn expected(&self) -> &'static str {
        EXPECTED
    }

    fn set_node(&mut self, node: &Node, problems: &mut Vec<Problem>) {
        let not_text = |node: &Node| format!("expected {EXPECTED}, found {}", node.kind());
        let Value::Sequence(items) = &node.value else {
            let set = node
                .text()
                .ok_or_else(|| not_text(node))
                .and_then(|text| self.set(text));
            return problems.extend(set.err().map(|message| Problem::at(node, message)));
        };
        self.0.clear();
        for item in items {
            match item.text().ok_or_else(|| not_text(item)).and_then(read) {
                Ok(one) => self.0.push(one),
                Err(message) => problems.push(Problem::at(item, message)),
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_may_have_commas_and_a_mistyped_role_is_refused() {
        let mut roles = GroupRoles::default();
        let text = "CN=Ops,OU=Groups=admin@*,Domain Users=read@a";
        roles.set(text).unwrap();
        assert_eq!(
            (roles.0[0].0.as_str(), roles.show().as_str()),
            ("CN=Ops,OU=Groups", text)
        );
        for wrong in [
            "ops",
            "ops,dev=read@a",
            "ops=raed@a,dev=read@a",
            "ops=read,dev=read@a",
            "=read@a",
        ] {
            assert!(roles.set(wrong).is_err(), "{wrong}");
        }
        roles.set("").unwrap();
        assert!(roles.0.is_empty());
    }
}
