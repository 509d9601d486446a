//! Go's text templates, for the labels and annotations of alerts and for notifications.
//!
//! The language is that of Go's `text/template` with the values that alerts have. Users write templates and the node
//! runs them, so each run has a [`Budget`]. `docs/reference/templates.md` is the manual.

mod budget;
mod builtin;
mod html;
mod json;
mod lexer;
mod library;
mod methods;
mod parser;
mod printf;
mod regex;
mod run;
mod scope;
mod times;
mod tree;
mod url;
mod value;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

pub use budget::{Budget, Failure};
pub(crate) use builtin::escape_query;
use html::Html;
pub(crate) use lexer::words_before_fields;
use parser::Parser;
use run::{Format, Run};
use tree::Block;
pub use value::{List, ListKind, Map, MapKind, Value};

/// Errors quote users' texts, which may have any length. They are cut at so many characters.
const LONGEST_ERROR: usize = 500;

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
            what: cut(&what.to_string(), LONGEST_ERROR),
            over_budget: false,
        }
    }

    /// Whether steps, bytes or output ran out. The template may be right, and fit with less data or wider [`Bounds`].
    pub fn is_over_budget(&self) -> bool {
        self.over_budget
    }
}

/// At most so many characters; the last one of a longer text says that something is missing.
pub(crate) fn cut(text: &str, longest: usize) -> String {
    if text.chars().count() <= longest {
        return text.to_owned();
    }
    let kept = text.chars().take(longest.saturating_sub(1));
    kept.chain(['…']).collect()
}

/// What a template may call besides Go's own functions.
///
/// This module runs `append`, `date`, `dict`, `join`, `list`, `match`, `reReplaceAll`, `stringSlice`, `toJson` and `tz`
/// itself; a set offers them by knowing their names.
pub trait Functions {
    /// Whether there is a function of this name.
    fn knows(&self, name: &str) -> bool;

    /// Calls it.
    fn call(&self, name: &str, arguments: &[Value]) -> Result<Value, String>;

    /// Calls it in a run, which counts the result afterwards. This is right for functions that read their texts once
    /// and make at most three bytes of each; others need their own.
    fn call_within(&self, name: &str, arguments: &[Value], budget: &mut Budget) -> Result<Value, Failure> {
        count_texts(arguments, budget)?;
        Ok(self.call(name, arguments)?)
    }
}

/// What [`Functions::call_within`] counts unless it is replaced.
pub(crate) fn count_texts(arguments: &[Value], budget: &mut Budget) -> Result<(), Failure> {
    let bytes: usize = arguments.iter().filter_map(Value::as_text).map(str::len).sum();
    budget.work(bytes)?;
    budget.room_for(3 * bytes)
}

/// Bounds of one run.
#[derive(Clone, Copy, Debug)]
pub struct Bounds {
    /// Pieces of templates that are run, each time. Functions count a step for about 64 bytes or 8 items.
    pub steps: u32,
    /// Bytes that are written.
    pub output_bytes: usize,
    /// Bytes of the values that the run has made and still holds. The data that it is given doesn't count.
    pub value_bytes: usize,
}

impl Default for Bounds {
    fn default() -> Self {
        Bounds {
            steps: 200_000,
            output_bytes: 1 << 20,
            value_bytes: 32 << 20,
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
        let run = Run::new([&self.defined, templates], functions, bounds, Format::Text);
        self.finish(run, data, variables)
    }

    /// Writes HTML: what comes from data is escaped as its place needs.
    pub fn html(
        &self,
        templates: &Templates,
        data: &Value,
        functions: &dyn Functions,
        bounds: Bounds,
    ) -> Result<String, TemplateError> {
        let run = Run::new(
            [&self.defined, templates],
            functions,
            bounds,
            Format::Html(Html::default()),
        );
        self.finish(run, data, &[])
    }

    fn finish<'a>(
        &'a self,
        mut run: Run<'a>,
        data: &Value,
        variables: &[(&'a str, Value)],
    ) -> Result<String, TemplateError> {
        match run.start(&self.block, data, variables) {
            Ok(()) => Ok(run.written),
            Err(failure) => Err(TemplateError {
                over_budget: matches!(failure, Failure::OverBudget(_)),
                ..TemplateError::at(
                    &self.name,
                    run.line,
                    format!("executing {:?}: {failure}", self.name),
                )
            }),
        }
    }
}

#[cfg(test)]
mod tests;
