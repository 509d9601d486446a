//! Parsed templates, and the ways to execute them.

use std::sync::Arc;

use crate::budget::Bounds;
use crate::builtin;
use crate::error::TemplateError;
use crate::functions::Functions;
use crate::html::Html;
use crate::parser::Parser;
use crate::run::{Format, Run};
use crate::tree::{Block, Definitions};
use crate::usage::Usage;
use crate::value::Value;

/// Templates by name.
#[derive(Clone, Debug, Default)]
pub struct Templates(Definitions);

impl Templates {
    /// Adds all templates that `text` defines. They replace existing templates of the same names.
    pub fn define(&mut self, file: &str, text: &str, functions: &dyn Functions) -> Result<(), TemplateError> {
        let is_function = |name: &str| builtin::is_builtin(name) || functions.knows(name);
        let mut defined = Definitions::new();
        Parser::parse(file, text, &[], &is_function, &mut defined)?;
        self.0.extend(defined);
        Ok(())
    }
}

/// A parsed template.
#[derive(Clone, Debug)]
pub struct Template {
    name: Arc<str>,
    block: Block,
    /// The templates that this template defines.
    defined: Definitions,
}

impl Template {
    /// Parses a template that may use `variables`.
    pub fn parse(
        name: &str,
        text: &str,
        variables: &[&str],
        functions: &dyn Functions,
    ) -> Result<Template, TemplateError> {
        let is_function = |name: &str| builtin::is_builtin(name) || functions.knows(name);
        let mut defined = Definitions::new();
        let block = Parser::parse(name, text, variables, &is_function, &mut defined)?;
        Ok(Template {
            name: Arc::from(name),
            block,
            defined,
        })
    }

    /// Returns what the template may read and call.
    pub fn usage(&self) -> Usage {
        let mut usage = Usage::default();
        let blocks = self.defined.values().chain([&self.block]);
        blocks.for_each(|block| usage.add_block(block));
        usage
    }

    /// Renders the template as text. `variables` has the values of the variables that it was parsed with.
    pub fn text(
        &self,
        templates: &Templates,
        data: &Value,
        variables: &[(&str, Value)],
        functions: &dyn Functions,
        bounds: Bounds,
    ) -> Result<String, TemplateError> {
        let run = Run::new([&self.defined, &templates.0], functions, bounds, Format::Text);
        self.finish(run, data, variables)
    }

    /// Renders the template as HTML. Values are escaped as their context requires.
    pub fn html(
        &self,
        templates: &Templates,
        data: &Value,
        functions: &dyn Functions,
        bounds: Bounds,
    ) -> Result<String, TemplateError> {
        let run = Run::new(
            [&self.defined, &templates.0],
            functions,
            bounds,
            Format::Html(Html::default()),
        );
        self.finish(run, data, &[])
    }

    /// Renders the template as a URL. Values are percent-encoded where they would end a part of the URL. A value at the
    /// start of the URL keeps its delimiters, and so does the result of `safeUrl`.
    pub fn url(
        &self,
        templates: &Templates,
        data: &Value,
        functions: &dyn Functions,
        bounds: Bounds,
    ) -> Result<String, TemplateError> {
        let run = Run::new([&self.defined, &templates.0], functions, bounds, Format::Url);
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
            Err(error) => Err(TemplateError::executing(&self.name, run.line, &error)),
        }
    }
}
