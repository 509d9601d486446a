//! The rows of the route table. The router, `docs/reference/http-api.md` and `docs/reference/openapi.yaml` are
//! generated from them.
//!
//! To add a route, write a handler that returns a [`JsonResult`](crate::response::JsonResult), and add a
//! [`typed_route`](route::typed_route) to the section in the same file. The row compiles only with a role and a
//! description.

pub mod description;
pub mod parameters;
pub mod route;
pub mod schema;
