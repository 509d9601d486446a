//! Tracks which variables are in scope during parsing.

use std::collections::HashMap;

/// The variables that are in scope, in the order of their declarations.
#[derive(Default)]
pub(crate) struct Scope {
    names: Vec<String>,
    /// The index at which each name first occurs, so that a template with many variables is parsed in linear time.
    first: HashMap<String, usize>,
}

impl Scope {
    pub(crate) fn of(variables: &[&str]) -> Scope {
        let mut scope = Scope::default();
        ["$"].iter().chain(variables).for_each(|name| scope.declare(name));
        scope
    }

    pub(crate) fn contains(&self, name: &str) -> bool {
        self.first.contains_key(name)
    }

    pub(crate) fn len(&self) -> usize {
        self.names.len()
    }

    pub(crate) fn declare(&mut self, name: &str) {
        self.first.entry(name.to_owned()).or_insert(self.names.len());
        self.names.push(name.to_owned());
    }

    pub(crate) fn truncate(&mut self, length: usize) {
        for name in self.names.drain(length..) {
            if self.first.get(&name).is_some_and(|at| *at >= length) {
                self.first.remove(&name);
            }
        }
    }
}
