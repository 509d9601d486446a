//! Gives the adviser what it measures.

use quorate_analysis::Adviser;
use quorate_context::Context;

pub(super) fn start(context: &Context) -> Adviser {
    Adviser::new(context)
}
