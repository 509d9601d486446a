//! Administration of a cluster: its status, members, limits, credentials and audit log. Frontends call it through
//! [`quorate_api::ClusterApi`], [`quorate_api::MembershipApi`] and [`quorate_api::AccessApi`].

mod administration;
mod cardinality;
mod credentials;
mod health;
mod invitations;
mod limits;
mod majority;
mod membership;
mod refusals;
mod reports;
mod sessions;
mod stop_check;
#[cfg(test)]
mod tests;

pub use administration::Administration;
pub use credentials::{Credentials, follow_tokens};
pub use invitations::Invitations;
pub use limits::warn_of_unused_limits;
pub use membership::Membership;
pub use refusals::own_refusals;
pub use reports::{Reports, report_to_proto};
