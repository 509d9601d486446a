//! The control loops that keep a cluster in its desired state. They are not in `quorate_cluster`, because the code for
//! samples, alerts and spans depends on that crate and needs none of these loops.
//!
//! | module | runs on | does |
//! |---|---|---|
//! | [`planner`] | the leader of the meta group | decides which replicas and leaders move |
//! | [`reconcile`] | the leader of each group | carries those moves out |
//! | [`scrub`] | every node | finds damaged replicas, and has them replaced |

pub mod planner;
pub mod reconcile;
pub mod scrub;
