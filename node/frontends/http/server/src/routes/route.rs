//! A row of the route table. It can only be built by giving it a role and a description.

use axum::Router;
use axum::handler::Handler;
use axum::routing::{MethodFilter, MethodRouter};
use quorate_api::{Need, Role};
use schemars::JsonSchema;

use super::description::{Body, Description, ErrorFormat, Parameter};
use super::schema::Schema;
use crate::app::App;
use crate::response::JsonResult;
use crate::rpc::Rpc;

/// The role `read` for the tenant of the request.
pub const READ: Need = Need::Tenant(Role::Read);
/// The role `write` for the tenant of the request.
pub const WRITE: Need = Need::Tenant(Role::Write);
/// The role `rules` for the tenant of the request.
pub const RULES: Need = Need::Tenant(Role::Rules);
/// The role `admin` for the tenant of the request.
pub const ADMIN: Need = Need::Tenant(Role::Admin);
/// The role `admin` for all tenants.
pub const ADMIN_ALL: Need = Need::Cluster(Role::Admin);
/// The role `read` for all tenants.
pub const READ_ALL: Need = Need::Cluster(Role::Read);

/// An HTTP method. A route that takes `GET` takes `HEAD` too.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(missing_docs, reason = "the names are those of HTTP")]
pub enum Method {
    Get,
    Post,
    Put,
    Patch,
    Delete,
}

impl Method {
    fn filter(self) -> MethodFilter {
        match self {
            Method::Get => MethodFilter::GET,
            Method::Post => MethodFilter::POST,
            Method::Put => MethodFilter::PUT,
            Method::Patch => MethodFilter::PATCH,
            Method::Delete => MethodFilter::DELETE,
        }
    }
}

/// Routes with a common subject: a chapter of the reference.
pub struct Section {
    /// The heading.
    pub title: &'static str,
    /// The sentences below the heading.
    pub introduction: &'static str,
    /// How the routes write errors, unless they say otherwise.
    pub error_format: ErrorFormat,
    /// The rows.
    pub routes: Vec<Route>,
}

/// What serves a route.
#[expect(clippy::large_enum_variant, reason = "routes are made once, at the start")]
pub enum Service {
    /// The same handler at each path of the route.
    Handler(MethodRouter<App>),
    /// Many paths that the reference describes as one, such as the files of the web UI.
    Router(Router<App>),
}

/// A handler with its paths, its role and its documentation.
pub struct Route {
    /// The methods that the route accepts.
    pub methods: &'static [Method],
    /// The main path, then its aliases.
    pub paths: Vec<String>,
    /// The handler or the router that serves the route.
    pub service: Service,
    /// The role that a client needs.
    pub need: Need,
    /// The label `handler` of the request metrics.
    pub label: &'static str,
    /// Whether a token is also accepted in the headers and parameters that clients of InfluxDB, Datadog and
    /// Elasticsearch use.
    pub takes_agent_tokens: bool,
    /// Whether the web pages of `http_write_origin` may use the route.
    pub is_for_write_origins: bool,
    /// Set if the route's requests name their operation in the body.
    pub rpc: Option<Rpc>,
    /// The documentation of the route in the reference.
    pub description: Description,
}

/// A route under construction that has no role yet. `R` is [`Body`] if the documented response is derived from the
/// handler's return type, and `()` otherwise.
pub struct Unguarded<R = ()> {
    methods: &'static [Method],
    path: &'static str,
    service: Service,
    response: R,
}

/// A route under construction that has no description yet.
pub struct Undescribed<R = ()> {
    route: Unguarded<R>,
    need: Need,
    label: &'static str,
}

/// A handler with the extractors `A` that returns a [`JsonResult`].
pub trait TypedHandler<A> {
    /// The `data` of the handler's response.
    type Data: JsonSchema;
}

macro_rules! typed_handler {
    ($($extractor:ident),*) => {
        impl<F, R, D, $($extractor),*> TypedHandler<($($extractor,)*)> for F
        where
            F: FnOnce($($extractor),*) -> R,
            R: Future<Output = JsonResult<D>>,
            D: JsonSchema,
        {
            type Data = D;
        }
    };
}

typed_handler!(A);
typed_handler!(A, B);
typed_handler!(A, B, C);

/// Begins a row whose response is documented by the return type of its handler.
pub fn typed_route<T: 'static, A, H: Handler<T, App> + TypedHandler<A>>(
    methods: &'static [Method],
    path: &'static str,
    handler: H,
) -> Unguarded<Body> {
    Unguarded {
        methods,
        path,
        service: route(methods, path, handler).service,
        response: Body::Data(Schema::of::<H::Data>()),
    }
}

/// Begins a row whose handler writes its own response.
pub fn route<T: 'static>(
    methods: &'static [Method],
    path: &'static str,
    handler: impl Handler<T, App>,
) -> Unguarded {
    let add = |all: MethodRouter<App>, method: &Method| all.on(method.filter(), handler.clone());
    let service = Service::Handler(methods.iter().fold(MethodRouter::new(), add));
    Unguarded {
        methods,
        path,
        service,
        response: (),
    }
}

/// Begins a row for all paths of `router`. The reference shows `path` for them.
pub fn group(path: &'static str, router: Router<App>) -> Unguarded {
    Unguarded {
        methods: &[Method::Get],
        path,
        service: Service::Router(router),
        response: (),
    }
}

impl<R> Unguarded<R> {
    /// Admits the clients that have `need`, and counts the requests under `label`.
    pub fn guard(self, need: Need, label: &'static str) -> Undescribed<R> {
        Undescribed {
            route: self,
            need,
            label,
        }
    }
}

impl Undescribed {
    /// Says in a few words what the route does, and what it returns on success.
    pub fn describe(self, summary: &'static str, status: u16, response: Body) -> Route {
        self.finish(summary, status, response)
    }
}

impl Undescribed<Body> {
    /// Says in a few words what the route does.
    pub fn describe(self, summary: &'static str) -> Route {
        let response = self.route.response;
        self.finish(summary, 200, response)
    }
}

impl<R> Undescribed<R> {
    fn finish(self, summary: &'static str, status: u16, response: Body) -> Route {
        Route {
            methods: self.route.methods,
            paths: vec![self.route.path.to_owned()],
            service: self.route.service,
            need: self.need,
            label: self.label,
            takes_agent_tokens: false,
            is_for_write_origins: false,
            rpc: None,
            description: Description {
                summary,
                details: "",
                parameters: Vec::new(),
                request: None,
                status,
                response,
                errors: &[],
                error_format: None,
                has_etag: false,
                is_conditional: false,
            },
        }
    }
}

impl Route {
    /// Serves the route at these paths too.
    pub fn also_at(mut self, paths: &[&str]) -> Route {
        self.paths.extend(paths.iter().map(|path| (*path).to_owned()));
        self
    }

    /// Serves the main path below `prefix` too.
    pub fn also_below(mut self, prefix: &str) -> Route {
        self.paths.push(format!("{prefix}{}", self.paths[0]));
        self
    }

    /// Also accepts a token in the headers and parameters that clients of InfluxDB, Datadog and Elasticsearch use.
    pub fn with_agent_tokens(mut self) -> Route {
        self.takes_agent_tokens = true;
        self
    }

    /// Lets the web pages of `http_write_origin` use the route. Its paths must have no parameters.
    pub fn for_write_origins(mut self) -> Route {
        self.is_for_write_origins = true;
        self
    }

    /// Says that the route's requests name their operation in the body.
    pub fn with_rpc(mut self, rpc: Rpc) -> Route {
        self.rpc = Some(rpc);
        self
    }

    /// Adds sentences below the summary.
    pub fn details(mut self, text: &'static str) -> Route {
        self.description.details = text;
        self
    }

    /// Adds parameters.
    pub fn parameters(mut self, more: &[Parameter]) -> Route {
        self.description.parameters.extend(more);
        self
    }

    /// Describes the body of a request.
    pub fn request(mut self, body: Body) -> Route {
        self.description.request = Some(body);
        self
    }

    /// Says that errors are not in the format of the section.
    pub fn error_format(mut self, format: ErrorFormat) -> Route {
        self.description.error_format = Some(format);
        self
    }

    /// Says that the response has an `ETag`.
    pub fn with_etag(mut self) -> Route {
        self.description.has_etag = true;
        self
    }

    /// Says that a request may have `If-Match` and `If-None-Match`.
    pub fn conditional(mut self) -> Route {
        self.description.is_conditional = true;
        self
    }

    /// Documents additional error statuses, beyond those that are derived from the route's role, parameters and request
    /// body.
    pub fn errors(mut self, statuses: &'static [u16]) -> Route {
        self.description.errors = statuses;
        self
    }
}
