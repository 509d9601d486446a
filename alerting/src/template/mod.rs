//! Go's text templates, for the labels and annotations of alerts and for notifications.
//!
//! The language is that of Go's `text/template` with the values that alerts have. Steps, output and nesting are
//! bounded, since users write templates and the node runs them.

mod builtin;
mod html;
mod lexer;
mod methods;
mod parser;
mod printf;
mod run;
mod tree;
mod url;
mod value;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

pub(crate) use builtin::escape_query;
use html::HtmlOut;
use parser::Parser;
use run::{Out, Run, TextOut};
use tree::Block;
pub use value::{List, ListKind, Map, MapKind, Value};

/// Why a template can't be read or run.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("template: {name}:{line}: {what}")]
pub struct TemplateError {
    name: String,
    line: u32,
    what: String,
    over_budget: bool,
}

impl TemplateError {
    pub(crate) fn at(name: &str, line: u32, what: impl fmt::Display) -> TemplateError {
        TemplateError {
            name: name.to_owned(),
            line,
            what: what.to_string(),
            over_budget: false,
        }
    }

    /// Whether steps, bytes or output ran out. The template may be right, and fit with less data or wider [`Bounds`].
    pub fn is_over_budget(&self) -> bool {
        self.over_budget
    }
}

/// What a template may call besides Go's own functions.
pub trait Functions {
    /// Whether there is a function of this name.
    fn knows(&self, name: &str) -> bool;

    /// Calls it.
    fn call(&self, name: &str, arguments: &[Value]) -> Result<Value, String>;
}

/// Bounds of one run.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Pieces of templates that are run, each time.
    pub steps: u32,
    /// Bytes that are written.
    pub output_bytes: usize,
}

impl Default for Bounds {
    fn default() -> Self {
        Bounds {
            steps: 100_000,
            output_bytes: 1 << 20,
        }
    }
}

/// Templates by name.
#[derive(Clone, Debug, Default)]
pub struct Templates(BTreeMap<String, Block>);

impl Templates {
    fn insert(&mut self, name: String, block: Block) {
        self.0.insert(name, block);
    }

    /// Adds all templates that `text` defines. What is there already under a name is replaced.
    pub fn define(&mut self, file: &str, text: &str, functions: &dyn Functions) -> Result<(), TemplateError> {
        let is_function = |name: &str| builtin::is_builtin(name) || functions.knows(name);
        let mut defined = Templates::default();
        Parser::parse(file, text, &[], &is_function, &mut defined)?;
        self.0.extend(defined.0);
        Ok(())
    }
}

/// A parsed template.
#[derive(Clone, Debug)]
pub struct Template {
    name: Arc<str>,
    block: Block,
    /// What it defines itself.
    defined: Templates,
}

impl Template {
    /// Reads a template that may use `variables`.
    pub fn parse(
        name: &str,
        text: &str,
        variables: &[&str],
        functions: &dyn Functions,
    ) -> Result<Template, TemplateError> {
        let is_function = |name: &str| builtin::is_builtin(name) || functions.knows(name);
        let mut defined = Templates::default();
        let block = Parser::parse(name, text, variables, &is_function, &mut defined)?;
        Ok(Template {
            name: Arc::from(name),
            block,
            defined,
        })
    }

    /// Writes text. `variables` are the values of those that it was parsed with.
    pub fn text(
        &self,
        templates: &Templates,
        data: &Value,
        variables: &[(&str, Value)],
        functions: &dyn Functions,
        bounds: Bounds,
    ) -> Result<String, TemplateError> {
        let mut out = TextOut::default();
        self.run(templates, data, variables, functions, bounds, &mut out)?;
        Ok(out.0)
    }

    /// Writes HTML: what comes from data is escaped as its place needs.
    pub fn html(
        &self,
        templates: &Templates,
        data: &Value,
        functions: &dyn Functions,
        bounds: Bounds,
    ) -> Result<String, TemplateError> {
        let mut out = HtmlOut::default();
        self.run(templates, data, &[], functions, bounds, &mut out)?;
        Ok(out.finish())
    }

    fn run(
        &self,
        templates: &Templates,
        data: &Value,
        variables: &[(&str, Value)],
        functions: &dyn Functions,
        bounds: Bounds,
        out: &mut dyn Out,
    ) -> Result<(), TemplateError> {
        let mut run = Run::new(&self.name, [&self.defined, templates], functions, bounds, out);
        run.start(&self.block, data, variables)
    }
}

#[cfg(test)]
mod tests;
