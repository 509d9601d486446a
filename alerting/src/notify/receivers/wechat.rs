//! An application of WeChat Work.

use std::sync::Arc;

use quorate_http_config::HttpConfig;
use serde_json::{Value as Json, json};

use super::json::with_optional;
use super::keys::Secret;
use super::{Globals, Keys, Method, Receiver, Request, Sending, Verdict};
use crate::notify::exchange::{ServiceResponse, join_url, with_query};
use crate::notify::render::{Limit, Renderer, Text};
use crate::text::escape_query;

const MESSAGE: Limit = Limit::Bytes(2_048);
/// The error codes for a token that is invalid or has expired.
const OLD_TOKEN: [i64; 2] = [40_014, 42_001];
/// The error codes for a busy system and for too many requests.
const BUSY: [i64; 3] = [-1, 45_009, 45_033];

pub(super) struct WeChat {
    http: Arc<HttpConfig>,
    api_url: String,
    api_secret: Secret,
    corp_id: Text,
    message: Text,
    /// `text` or `markdown`.
    message_type: String,
    to_user: Text,
    to_party: Text,
    to_tag: Text,
    agent_id: Text,
}

impl Receiver for WeChat {
    const KIND: &'static str = "wechat";
    const SEND_RESOLVED: bool = false;
    const SECRET_KEYS: &'static [&'static str] = &["api_secret"];

    fn read(keys: &mut Keys<'_>, globals: &Globals) -> Self {
        let api_secret = keys
            .templated_secret("api_secret")
            .or(globals.wechat_api_secret.clone());
        let corp_id = keys.optional_template("corp_id").filter(|id| !id.is_empty());
        let message_type = keys.string("message_type").unwrap_or_else(|| "text".to_owned());
        if !matches!(message_type.as_str(), "text" | "markdown") {
            keys.error("message_type is text or markdown");
        }
        WeChat {
            http: keys.http_config(globals),
            api_url: keys
                .url("api_url")
                .unwrap_or_else(|| globals.wechat_api_url.clone()),
            api_secret: keys.require(api_secret, "api_secret", "wechat_api_secret"),
            corp_id: keys.require(
                corp_id.or(globals.wechat_api_corp_id.clone()),
                "corp_id",
                "wechat_api_corp_id",
            ),
            message: keys.template("message", r#"{{ template "wechat.default.message" . }}"#),
            to_user: keys.template("to_user", r#"{{ template "wechat.default.to_user" . }}"#),
            to_party: keys.template("to_party", r#"{{ template "wechat.default.to_party" . }}"#),
            to_tag: keys.template("to_tag", r#"{{ template "wechat.default.to_tag" . }}"#),
            agent_id: keys.template("agent_id", r#"{{ template "wechat.default.agent_id" . }}"#),
            message_type,
        }
    }

    async fn send(&self, sending: &mut Sending<'_>) -> Result<(), Verdict> {
        let secret = escape_query(&sending.templated_secret(&self.api_secret).await?);
        let corp_id = escape_query(&sending.required(&self.corp_id)?);
        let login = format!("corpid={corp_id}&corpsecret={secret}");
        let token_url = with_query(&join_url(&self.api_url, "gettoken"), &login);
        let body = self.body(&mut sending.render);
        if let Some(token) = sending.transport.cached_token(&token_url) {
            let response = self.post(sending, &token, &body).await?;
            if !OLD_TOKEN.contains(&code(&response)) {
                return check_response(&response, &BUSY, sending.now_ms);
            }
        }
        let token = self.new_token(sending, &token_url).await?;
        let response = self.post(sending, &token, &body).await?;
        check_response(&response, &[&BUSY[..], &OLD_TOKEN].concat(), sending.now_ms)
    }
}

impl WeChat {
    fn body(&self, render: &mut Renderer<'_>) -> Json {
        let mut body = with_optional(
            json!({"safe": "0", "msgtype": self.message_type, "text": {"content": ""}, "markdown": {"content": ""}}),
            json!({
                "touser": render.value(&self.to_user),
                "toparty": render.value(&self.to_party),
                "totag": render.value(&self.to_tag),
                "agentid": render.value(&self.agent_id),
            }),
        );
        body[&self.message_type] = json!({"content": render.fit(&self.message, MESSAGE)});
        body
    }

    async fn new_token(&self, sending: &Sending<'_>, url: &str) -> Result<String, Verdict> {
        let response = sending.deliver(&self.http, Request::new(Method::Get, url)).await;
        // This request only fetches a token and sends no message, so it is safe to retry if its response is lost.
        let response = response.map_err(|verdict| match verdict {
            Verdict::Unknown(why) => Verdict::Later(why),
            other => other,
        })?;
        check_response(&response, &BUSY, sending.now_ms)?;
        let json = response.json();
        let token = json["access_token"].as_str().filter(|token| !token.is_empty());
        let token = token.ok_or_else(|| {
            Verdict::Never("WeChat gives no token; check corp_id and api_secret".to_owned())
        })?;
        sending.transport.cache_token(url, token);
        Ok(token.to_owned())
    }

    async fn post(
        &self,
        sending: &mut Sending<'_>,
        token: &str,
        body: &Json,
    ) -> Result<ServiceResponse, Verdict> {
        sending.hide(token);
        let login = format!("access_token={}", escape_query(token));
        let url = with_query(&join_url(&self.api_url, "message/send"), &login);
        let response = sending.request(&self.http, sending.post(url, body)).await?;
        // WeChat itself always responds with 200, so any other status comes from an intermediary, such as a proxy. The
        // request is then retried, as in Alertmanager.
        if response.status != 200 {
            return Err(response.later(sending.now_ms));
        }
        Ok(response)
    }
}

fn code(response: &ServiceResponse) -> i64 {
    response.json()["errcode"].as_i64().unwrap_or_default()
}

/// Checks a response that has the field `errcode`. The robots of WeCom and DingTalk use this format too. `passing`
/// lists the codes of temporary errors, which are retried.
pub(super) fn check_response(
    response: &ServiceResponse,
    passing: &[i64],
    now_ms: i64,
) -> Result<(), Verdict> {
    match code(response) {
        0 => Ok(()),
        code if passing.contains(&code) => Err(response.later(now_ms)),
        _ => Err(response.never()),
    }
}
