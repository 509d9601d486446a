//! What the reference says about a route.

use super::schema::Schema;

/// The documentation of a route. Texts are Markdown, with links relative to `docs/reference`.
#[derive(Debug)]
pub struct Description {
    /// What the route does, in a few words. It is the heading.
    pub summary: &'static str,
    /// Further sentences, if any.
    pub details: &'static str,
    /// The parameters of the path and of the query string.
    pub parameters: Vec<Parameter>,
    /// The body of a request, if it has one.
    pub request: Option<Body>,
    /// The status of a success.
    pub status: u16,
    /// The body of a success.
    pub response: Body,
    /// Additional error statuses, beyond those that are derived from the route's role, parameters and request body.
    pub errors: &'static [u16],
    /// The format of errors, if it is not that of the section.
    pub error_format: Option<ErrorFormat>,
    /// Whether the response has an `ETag`.
    pub has_etag: bool,
    /// Whether the request may have `If-Match` and `If-None-Match`.
    pub is_conditional: bool,
}

/// The body of a request or a response.
#[derive(Debug, Clone, Copy)]
pub enum Body {
    /// No body.
    Empty,
    /// JSON of this shape.
    Json(Schema),
    /// JSON in the field `data` of Prometheus's response envelope.
    Data(Schema),
    /// A body in any of these media types. The second field describes its content.
    Media(&'static [&'static str], &'static str),
    /// The route's parameters as a form, in place of a query string.
    Form,
}

/// How the errors of a route are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ErrorFormat {
    /// Prometheus's JSON, with `errorType` and `error`.
    Prometheus,
    /// Plain text.
    Text,
    /// A JSON string, as in Alertmanager.
    JsonString,
    /// The format that clients of the route's protocol expect.
    OfProtocol,
}

/// A parameter of the query string, or of the path if the path has `{name}`.
#[derive(Debug, Clone, Copy)]
pub struct Parameter {
    /// The name of the parameter in the URL.
    pub name: &'static str,
    /// The type of the parameter, which is an array if it may repeat.
    pub schema: Schema,
    /// Whether a request fails without it.
    pub is_required: bool,
    /// What the parameter means, with its default.
    pub meaning: &'static str,
}

/// A parameter that a request must have.
pub const fn required(name: &'static str, schema: Schema, meaning: &'static str) -> Parameter {
    Parameter {
        name,
        schema,
        is_required: true,
        meaning,
    }
}

/// A parameter that a request may leave out.
pub const fn optional(name: &'static str, schema: Schema, meaning: &'static str) -> Parameter {
    Parameter {
        name,
        schema,
        is_required: false,
        meaning,
    }
}
