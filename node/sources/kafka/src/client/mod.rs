//! The part of Kafka's protocol that is needed to read single partitions. It works with brokers of version 2.1 and
//! later.

mod connection;
mod log;
mod metadata;
mod records;
mod sasl;
mod wire;

use std::io;

use quorate_api::BytesInFlight;
use quorate_config::{HostPort, KafkaConfig};

use self::connection::Connection;
pub(crate) use self::log::{Fetched, Log, throttled};
pub(crate) use self::metadata::{Layout, Leader, TopicId};
pub(crate) use self::records::{RecordReader, Records};
pub(crate) use self::wire::BrokerError;

/// Connects to a broker and logs in. Its responses count towards `budget`.
pub(crate) async fn connect(
    broker: &HostPort,
    config: &KafkaConfig,
    budget: &BytesInFlight,
) -> io::Result<Connection> {
    let connect = async {
        let mut connection = Connection::open(broker, config, budget.clone()).await?;
        sasl::log_in(&mut connection, config).await?;
        connection.learn_versions().await?;
        Ok::<_, io::Error>(connection)
    };
    connect
        .await
        .map_err(|error| io::Error::other(format!("{broker}: {error}")))
}
