//! Checks the relations between the keys of `otlp`, `sockets`, `pushgateway` and `kafka`.

use std::time::Duration;

use quorate_api::check_tenant;
use quorate_ingest::lines::syslog::Zone;

use super::checker::Checker;
use crate::sections::Config;
use crate::values::{ByteSize, SaslMechanism};

impl Checker<'_> {
    pub(super) fn push(&mut self, config: &Config) {
        let otlp = &config.otlp;
        let sockets = &config.sockets;
        let all = otlp.promote_all_resource_attributes;
        let (key, unused) = if all {
            (
                "otlp.promote_resource_attributes",
                &otlp.promote_resource_attributes,
            )
        } else {
            (
                "otlp.ignore_resource_attributes",
                &otlp.ignore_resource_attributes,
            )
        };
        self.require(&[key], unused.0.is_empty(), || {
            format!("expected nothing while otlp.promote_all_resource_attributes is {all}")
        });
        for (_, key, address) in sockets.listeners() {
            let says_who = address.ip().is_loopback() || !sockets.allow_from.0.is_empty();
            self.require(&[key, "sockets.allow_from"], says_who, || {
                format!("expected sockets.allow_from to say who may write to {address} without a credential")
            });
        }
        self.require(&["sockets.tenant"], check_tenant(&sockets.tenant).is_ok(), || {
            format!(
                "expected 1 to 128 letters, digits and !-_.*'(), found `{}`",
                sockets.tenant
            )
        });
        self.at_least("sockets.max_connections", &sockets.max_connections, 1);
        self.at_least(
            "sockets.statsd_max_bytes",
            &sockets.statsd_max_bytes,
            ByteSize::mib(1),
        );
        for (key, time) in [
            ("sockets.idle_timeout", sockets.idle_timeout),
            ("sockets.hold_timeout", sockets.hold_timeout),
            ("sockets.statsd_flush_interval", sockets.statsd_flush_interval),
            ("sockets.zabbix_interval", sockets.zabbix_interval),
            ("pushgateway.interval", config.pushgateway.interval),
            ("kafka.commit_interval", config.kafka.commit_interval),
        ] {
            self.at_least(key, &time, Duration::from_secs(1));
            self.at_most(key, &time, Duration::from_secs(86_400));
        }
        self.syslog(config);
        self.kafka(config);
    }

    fn syslog(&mut self, config: &Config) {
        let sockets = &config.sockets;
        let has_certificates = config.certificates_dir.is_some();
        if let Err(error) = Zone::named(&sockets.syslog_time_zone) {
            self.require(&["sockets.syslog_time_zone"], false, || error.to_string());
        }
        self.require(
            &["sockets.syslog_tls_listen"],
            sockets.syslog_tls_listen.is_none() || has_certificates || config.web_config_file.is_some(),
            || "expected certificates_dir or web_config_file too, for the certificate".into(),
        );
        self.require(
            &["sockets.syslog_client_certificates"],
            !sockets.syslog_client_certificates || has_certificates && sockets.syslog_tls_listen.is_some(),
            || "expected sockets.syslog_tls_listen and certificates_dir too".into(),
        );
    }

    fn kafka(&mut self, config: &Config) {
        let kafka = &config.kafka;
        let topics = &config.kafka.topics.0;
        let repeats =
            (1..topics.len()).any(|at| topics[..at].iter().any(|topic| topic.name == topics[at].name));
        let names_tls =
            kafka.tls_ca_file.is_some() || kafka.tls_cert_file.is_some() || !kafka.tls_server_name.is_empty();
        let login = [
            !kafka.sasl_username.is_empty(),
            kafka.sasl_password_file.is_some(),
        ];
        let mut expect =
            |keys: &[&str], holds, what: &str| self.require(keys, holds, || format!("expected {what}"));
        expect(
            &["kafka.topics", "kafka.brokers"],
            topics.is_empty() || !kafka.brokers.0.is_empty(),
            "kafka.brokers too",
        );
        expect(&["kafka.topics"], !repeats, "each topic once");
        expect(
            &["kafka.tls"],
            kafka.tls || !names_tls,
            "true, since other keys of TLS are given",
        );
        expect(
            &["kafka.tls_cert_file", "kafka.tls_key_file"],
            kafka.tls_cert_file.is_some() == kafka.tls_key_file.is_some(),
            "a certificate with its key, or neither",
        );
        expect(
            &["kafka.sasl_mechanism"],
            login == [kafka.sasl_mechanism != SaslMechanism::None; 2],
            "a mechanism with kafka.sasl_username and kafka.sasl_password_file, or none of the three",
        );
        self.advise(
            &["kafka.sasl_mechanism", "kafka.tls"],
            kafka.tls || kafka.sasl_mechanism != SaslMechanism::Plain,
            || "without kafka.tls, others can read the password".into(),
        );
        self.at_least("kafka.max_partitions", &kafka.max_partitions, 1);
    }
}
