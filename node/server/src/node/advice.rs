//! Starts the adviser with the parts of the node that it measures.

use quorate_analysis::Adviser;
use quorate_context::Context;

use super::paths::Paths;
use crate::grpc::Cells;

pub(super) fn start(context: &Context, paths: &Paths, cells: &Cells) -> Adviser {
    let usage = paths.queries.usage().expect("the queries of users are observed");
    Adviser::start(
        context,
        usage.clone(),
        cells.binding.clone(),
        cells.public.apis.clone(),
    )
}
