//! Relations between the keys of `otlp` and `sockets`.

use std::time::Duration;

use quorate_api::check_tenant;

use super::{ByteSize, Checker, Config};

impl Checker<'_> {
    pub(super) fn push(&mut self, config: &Config) {
        let (otlp, sockets) = (&config.otlp, &config.sockets);
        let all = otlp.promote_all_resource_attributes;
        let (key, unused) = match all {
            true => (
                "otlp.promote_resource_attributes",
                &otlp.promote_resource_attributes,
            ),
            false => (
                "otlp.ignore_resource_attributes",
                &otlp.ignore_resource_attributes,
            ),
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
        ] {
            self.at_least(key, &time, Duration::from_secs(1));
            self.at_most(key, &time, Duration::from_secs(86_400));
        }
    }
}
