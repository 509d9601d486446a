//! The configuration of `quorate server`. Every key is declared once. The parser of the file, the flags, the
//! environment variables and the commented example are all derived from that declaration.
//!
//! A flag overrides an environment variable, which overrides the file, which overrides the default. All errors are
//! reported at once, each with its location: see [`load`].

mod args;
mod check;
mod diagnostic;
pub mod duration;
mod example;
mod extra_label;
mod group_roles;
mod kafka;
mod kafka_lines;
mod limits;
mod load;
pub mod local_retention;
mod logs;
mod operator;
pub mod patterns;
mod peers;
mod push;
mod sections;
mod setting;
pub mod shortening;
mod store;
#[cfg(test)]
mod tests;
pub mod text_input;
pub mod time;
mod traces;
mod values;

pub use args::ServerArgs;
pub use args::{file_errors, read_file, report};
pub use diagnostic::{Diagnostic, Origin};
pub use example::{Key, declared_keys, effective, example};
pub use extra_label::ExtraLabel;
pub use group_roles::GroupRoles;
pub use kafka::{KafkaConfig, KafkaTopic, MessageFormat};
pub use kafka_lines::LineOptions;
pub use limits::{LimitsConfig, show_limit, show_limit_to_people};
pub use load::{Environment, Loaded, Sources, environment_variable, flag, load};
pub use logs::LogsConfig;
pub use operator::{NamespaceTenant, OperatorConfig};
pub use peers::{Peer, Peers};
pub use push::{List, Names, OtlpConfig, PushgatewayConfig, SocketProtocol, SocketsConfig};
pub use sections::{
    AlertingConfig, Config, FlushConfig, MemoryConfig, OidcConfig, RaftConfig, ReadConfig, ScrapingConfig,
    WriteConfig,
};
pub use store::{BackupConfig, Provider, StoreConfig, StoreUrl};
pub use traces::TracesConfig;
pub use values::{
    Balance, ByteSize, HostPort, KafkaStart, LogFilter, LogFormat, OptionalSha256, OriginPattern,
    QueryFeatures, ReadBalance, SaslMechanism, Secret, TranslationStrategy,
};

/// The exit status of a server whose node was removed from its cluster. A service manager must not start it again.
pub const REMOVED_EXIT_STATUS: u8 = 3;
