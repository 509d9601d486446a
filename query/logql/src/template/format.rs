//! A parsed template.

use quorate_go_template::{Bounds, Template, TemplateError, Templates, Usage, Value};

use super::functions::{LINE, LineFunctions, TIMESTAMP};

/// The resource limits of a template for one line.
const BOUNDS: Bounds = Bounds {
    steps: 100_000,
    output_bytes: 1 << 20,
    value_bytes: 8 << 20,
};

#[derive(Debug, Clone)]
pub(crate) struct Format {
    pub(crate) source: String,
    pub(crate) usage: Usage,
    template: Template,
}

impl Format {
    pub(crate) fn parse(name: &str, source: &str) -> Result<Format, TemplateError> {
        let functions = LineFunctions {
            text: "",
            time_ns: 0,
            searches: &Default::default(),
        };
        let template = Template::parse(name, source, &[], &functions)?;
        Ok(Format {
            source: source.to_owned(),
            usage: template.usage(),
            template,
        })
    }

    pub(crate) fn reads_text(&self) -> bool {
        self.usage.functions.contains(LINE)
    }

    pub(crate) fn reads_time(&self) -> bool {
        self.usage.functions.contains(TIMESTAMP)
    }

    pub(crate) fn write(
        &self,
        labels: &Value,
        functions: &LineFunctions<'_>,
    ) -> Result<String, TemplateError> {
        self.template
            .text(&Templates::default(), labels, &[], functions, BOUNDS)
    }
}
