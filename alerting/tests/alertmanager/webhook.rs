//! Captures the body that a webhook would receive.

use std::pin::pin;
use std::sync::OnceLock;
use std::task::{Context, Waker};

use quorate_alerting::notify::{
    Integration, Mail, Notification, NotifyConfig, Pending, Request, ServiceResponse, Transport, Verdict,
};
use quorate_http_config::HttpConfig;
use serde_json::Value;

pub(crate) fn body(config: &NotifyConfig, integration: &Integration, notification: &Notification) -> Value {
    let hook = Hook::default();
    let sending = pin!(config.send(integration, notification, notification.decided_at_ms, &hook));
    assert!(sending.poll(&mut Context::from_waker(Waker::noop())).is_ready());
    serde_json::from_slice(hook.0.get().unwrap()).unwrap()
}

/// Takes one request and keeps its body.
#[derive(Default)]
struct Hook(OnceLock<Vec<u8>>);

impl Transport for Hook {
    fn http<'a>(
        &'a self,
        _: &'a HttpConfig,
        request: Request,
    ) -> Pending<'a, Result<ServiceResponse, Verdict>> {
        self.0.set(request.body).unwrap();
        Box::pin(async {
            Ok(ServiceResponse {
                status: 200,
                ..ServiceResponse::default()
            })
        })
    }

    fn mail(&self, _: Mail) -> Pending<'_, Verdict> {
        panic!("a webhook sends no mail")
    }

    fn read_file<'a>(&'a self, path: &'a str) -> Pending<'a, Result<String, Verdict>> {
        panic!("the configuration names no file, yet {path} is read")
    }

    fn cached_token(&self, _: &str) -> Option<String> {
        None
    }

    fn cache_token(&self, _: &str, _: &str) {}

    fn may_render(&self) -> bool {
        true
    }
}
