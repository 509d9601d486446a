//! The table of routes. It takes only those that say what they need, so a route without a role doesn't compile.

use axum::Router;
use axum::routing::MethodRouter;

use super::App;

/// Methods of a path behind access control, as `App::observed` makes them.
pub(super) struct Guarded(pub(super) MethodRouter<App>);

impl Guarded {
    pub(super) fn merge(self, other: Guarded) -> Guarded {
        Guarded(self.0.merge(other.0))
    }
}

/// Paths behind access control.
pub(super) struct Routes(pub(super) Router<App>);

impl Routes {
    pub(super) fn new() -> Routes {
        Routes(Router::new())
    }

    pub(super) fn route(self, path: &str, methods: Guarded) -> Routes {
        Routes(self.0.route(path, methods.0))
    }

    pub(super) fn merge(self, other: Routes) -> Routes {
        Routes(self.0.merge(other.0))
    }

    pub(super) fn finish(self) -> Router<App> {
        self.0
    }
}
