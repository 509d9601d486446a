//! Escapes values for HTML as Go's `html/template` does, so that a browser treats them as text whatever they contain.
//!
//! Go determines the context of each action before the template runs. Here the context is tracked while the text is
//! written, which gives the same result for every template that Go accepts.

mod context;
mod escape;

use std::borrow::Cow;

use super::error::ExecError;
use super::escaper::{Escaper, escape_query};
use crate::budget::{Budget, shown};
use crate::json::to_json;
use crate::value::Value;
use context::{Content, Context, HtmlState, UrlPart};
use escape::REFUSED;
pub use escape::html_function;

/// The maximum number of bytes into which escaping turns one byte. For example, a quote becomes `\u0022` in a script,
/// or a backslash and `&#34;` when JSON is written to an attribute.
const GROWTH: usize = 6;

/// The state of the HTML that is being written.
#[derive(Default)]
pub(crate) struct Html(Context);

impl Html {
    /// Returns the output for a piece of the template's own text.
    pub(crate) fn text<'t>(&mut self, text: &'t str) -> Cow<'t, str> {
        self.0.follow(text)
    }

    /// Returns the escaped output for a value. `escaper` is the function `html` or `urlquery` that ends the action's
    /// pipeline, if any. That function is applied here, and replaces the automatic escaping wherever the two would do
    /// the same.
    pub(crate) fn value(
        &mut self,
        value: &Value,
        escaper: Option<Escaper>,
        budget: &mut Budget,
    ) -> Result<String, ExecError> {
        self.0.state = match self.0.state {
            HtmlState::BeforeValue(content) => HtmlState::Attribute(None, content),
            HtmlState::Tag => HtmlState::Name(Content::Plain),
            state => state,
        };
        let text = match value {
            Value::Nil => String::new(),
            _ => shown(value, budget)?,
        };
        let is_html = matches!(value, Value::Html(_));
        if is_html && self.0.state == HtmlState::Text {
            return Ok(text);
        }
        budget.room_for(GROWTH * text.len())?;
        let own = escaper == Some(Escaper::Html);
        let (content, quote) = match self.0.state {
            HtmlState::Comment => return Ok(String::new()),
            HtmlState::Tag | HtmlState::Name(_) | HtmlState::BeforeValue(_) => {
                return Ok(escape::attribute_name(&text));
            }
            HtmlState::Text | HtmlState::Raw(Content::Plain) => (Content::Plain, Some(b'"')),
            HtmlState::Raw(content) => {
                let text = if own { html_function(&text) } else { text };
                return within(content, value, text, escaper, budget);
            }
            HtmlState::Attribute(quote, content) => (content, quote),
        };
        let is_html = is_html && content == Content::Plain;
        let text = match self.0.state {
            HtmlState::Attribute(..) if is_html => escape::without_tags(&text),
            _ => within(content, value, text, escaper, budget)?,
        };
        Ok(match quote {
            Some(_) if own => html_function(&text),
            Some(_) => escape::quoted(&text, is_html),
            None => escape::unquoted(&text, is_html),
        })
    }
}

/// Escapes `text`, which is the formatted `value`, for the language of its context.
fn within(
    content: Content,
    value: &Value,
    text: String,
    escaper: Option<Escaper>,
    budget: &mut Budget,
) -> Result<String, ExecError> {
    let is_query = escaper == Some(Escaper::UrlQuery);
    let is_url = matches!(value, Value::Url(_));
    let text = if is_query { escape_query(&text) } else { text };
    Ok(match content {
        Content::Plain => text,
        Content::Url(_) | Content::CssUrl(..) if is_query => text,
        Content::Url(part) | Content::CssUrl(_, part) | Content::CssString(_, part) => match part {
            UrlPart::Nothing if !is_url && !escape::is_harmless(&text) => format!("#{REFUSED}"),
            UrlPart::Query => escape::url(&text, is_url || is_query),
            _ if matches!(content, Content::CssString(..)) => escape::css_string(&text),
            _ => escape::url(&text, true),
        },
        Content::SourceSet if is_url => escape::url(&text, true).replace(',', "%2c"),
        Content::SourceSet => escape::source_set(&text),
        Content::Css => escape::css_value(&text),
        Content::Script if escaper.is_some() => to_json(&text.into(), budget)?,
        Content::Script => match to_json(value, budget)? {
            // Spaces keep a number or a word from merging with the adjacent code.
            json if json.starts_with(['"', '[', '{']) => json,
            json => format!(" {json} "),
        },
        Content::ScriptString(_) => escape::script_string(&text),
        Content::CssComment(_) | Content::ScriptComment(_) => String::new(),
        Content::UnknownScript => REFUSED.to_owned(),
    })
}
