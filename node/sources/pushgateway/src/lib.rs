//! The groups of the Pushgateway API. Each group is a replicated document, so any node can accept any push.
//!
//! A change first replaces the document, and then stores the group's samples at the document's time. Queries stop
//! returning a sample after some minutes, so one node *rewrites* all groups once in each interval: it stores their
//! samples again with a new timestamp.

mod exposition;
mod gateway;
mod group;
mod histogram;
mod metrics;
mod rewrite;
mod schedule;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use quorate_context::Context;

pub use gateway::Pushgateway;

/// Starts to rewrite the pushed groups in each interval, and returns the service that takes pushes.
pub fn start(context: &Context) -> Arc<Pushgateway> {
    let gateway = Arc::new(Pushgateway::new(context));
    let rewriter = rewrite::Rewriter::new(gateway.clone(), context);
    context.tasks.essential("pushed groups", Box::pin(rewriter.run()));
    gateway
}
