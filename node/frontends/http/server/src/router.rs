//! Builds a router from the route table, with access control and metrics around each route.

use std::sync::Arc;
use std::time::Instant;

use axum::Router;
use axum::extract::{Request, State};
use axum::middleware::{self, Next};
use axum::response::Response;
use http::header::{COOKIE, ORIGIN};
use quorate_access::request_span;
use quorate_api::Need;
use tower::Layer;
use tracing::Instrument as _;

use crate::app::App;
use crate::origins::{OfWriteOrigin, add_headers_for_writes};
use crate::routes::route::{Route, Section, Service};
use crate::rpc::{CountedAs, Rpc};
use crate::{admission, fallback, paths};

impl App {
    /// Returns the router for all routes. It normalizes a request's path before routing it.
    pub(crate) fn router(&self, sections: Vec<Section>) -> Router {
        let proxy = &self.limits.proxy;
        let mut routes = self.routes(sections);
        if !proxy.prefix().is_empty() {
            // The prefix is stripped only if no route has the whole path, so that a prefix such as /metrics hides no
            // route.
            let strip = middleware::map_request_with_state(proxy.clone(), paths::strip_prefix);
            routes = routes.clone().fallback_service(strip.layer(routes));
        }
        // This wraps the whole router, because a layer on the routes sees a request only after its route is chosen.
        let tidy = middleware::map_request_with_state(proxy.clone(), paths::tidy);
        Router::new().fallback_service(tidy.layer(routes))
    }

    /// Returns a router that serves all routes at their exact paths only.
    pub fn routes(&self, sections: Vec<Section>) -> Router {
        let routes = Vec::from_iter(sections.into_iter().flat_map(|section| section.routes));
        let for_pages = routes.iter().filter(|route| route.is_for_write_origins);
        let page_paths: Arc<[String]> = for_pages.flat_map(|route| route.paths.clone()).collect();
        routes
            .into_iter()
            .fold(Router::new(), |all, route| all.merge(self.guarded(route)))
            .fallback(fallback::not_found)
            .method_not_allowed_fallback(fallback::wrong_method)
            .layer(middleware::from_fn_with_state(
                (self.clone(), page_paths),
                add_headers,
            ))
            .with_state(self.clone())
    }

    fn guarded(&self, route: Route) -> Router<App> {
        let router = match route.service {
            Service::Router(router) => router,
            Service::Handler(handler) => {
                let add = |router: Router<App>, path: &String| router.route(path, handler.clone());
                route.paths.iter().fold(Router::new(), add)
            }
        };
        let label = route.label;
        let need = route.need;
        let rpc = route.rpc;
        let guard = move |State(app): State<App>, request: Request, next: Next| {
            guard(app, label, need, rpc, request, next)
        };
        let router = router.route_layer(middleware::from_fn_with_state(self.clone(), guard));
        if route.takes_agent_tokens {
            router.route_layer(middleware::map_request(admission::find_token))
        } else {
            router
        }
    }
}

/// Admits a request if its client has `need`, counts it under `label`, and makes a shutdown wait for it.
async fn guard(
    app: App,
    label: &'static str,
    need: Need,
    rpc: Option<Rpc>,
    mut request: Request,
    next: Next,
) -> Response {
    let started = Instant::now();
    let _running = app.backend.running(label);
    if let Some(rpc) = rpc {
        request = rpc.name_operation(request).await;
    }
    let response = match admission::admit(&app, need, &mut request).await {
        Ok(grant) => {
            let span = request_span(label, need, &grant, request.headers());
            request.extensions_mut().insert(grant);
            let response = next.run(request).instrument(span.clone()).await;
            span.record("http.response.status_code", response.status().as_u16());
            response
        }
        Err(error) => match rpc {
            Some(rpc) => rpc.refused(&error, request).await,
            None => admission::refused(need, &error, request).await,
        },
    };
    let (label, status) = match response.extensions().get::<CountedAs>() {
        Some(counted) => (counted.label, counted.status),
        None => (label, response.status().as_u16()),
    };
    app.metrics.count_request(label, status, started.elapsed());
    response
}

/// Adds the headers of the web configuration file, of Elasticsearch and of CORS. `page_paths` are the paths that web
/// pages matching `http_write_origin` may use.
async fn add_headers(
    State((app, page_paths)): State<(App, Arc<[String]>)>,
    mut request: Request,
    next: Next,
) -> Response {
    let origin = request.headers().get(ORIGIN).cloned();
    let writer = origin.clone().filter(|origin| {
        page_paths.iter().any(|path| path == request.uri().path())
            && app.limits.write_origins.contains(origin)
    });
    if let Some(origin) = &writer {
        // Remove the cookies, because a page of another origin must not write with the session of a person who visits
        // it.
        if !app.limits.proxy.is_own(origin.as_bytes()) {
            request.headers_mut().remove(COOKIE);
        }
        request.extensions_mut().insert(OfWriteOrigin);
    }
    let sender = crate::elasticsearch::Sender::of(&request);
    let mut response = next.run(request).await;
    if let Some(sender) = sender {
        sender.adapt(&mut response);
    }
    if let Some(web) = &app.web {
        response.headers_mut().extend(web.headers());
    }
    match writer {
        Some(origin) => add_headers_for_writes(origin, response.headers_mut()),
        None => app
            .limits
            .origins
            .add_headers(origin.as_ref(), response.headers_mut()),
    }
    response
}
