//! The names that the protocol's enum values have in JSON.

use quorate_proto::v1::{healing, impaired_link, member, problem, replica_move};

/// An enum of the protocol that JSON and tables show by name.
pub trait EnumName {
    /// The name in lower case, such as `replication_factor`.
    fn name(self) -> String;
}

macro_rules! enum_names {
    ($($name:ty),*) => {$(
        impl EnumName for $name {
            fn name(self) -> String {
                self.as_str_name().to_ascii_lowercase()
            }
        }
    )*};
}

enum_names!(
    member::State,
    healing::State,
    replica_move::Reason,
    replica_move::Step,
    problem::Kind,
    problem::Severity,
    impaired_link::State,
    quorate_proto::v1::group_at_risk::Risk
);
