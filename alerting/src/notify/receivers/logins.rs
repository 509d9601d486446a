//! Finds the credentials that the HTTP client adds to a request. They have to be removed from error messages, because a
//! service may quote them when it refuses the request.

use std::collections::BTreeMap;
use std::path::Path;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use quorate_http_config::{HttpConfig, Secret};

use super::Transport;

/// The maximum number of bearer tokens that are searched for in an error message. The message is truncated, so it can't
/// show more tokens than this.
const MAX_BEARER_TOKENS: usize = 64;

/// Returns the secrets of an `http_config`, both as they are written and as they are sent.
pub(super) async fn of_config(config: &HttpConfig, transport: &dyn Transport) -> Vec<String> {
    let mut all = vec![
        value(
            config.bearer_token.as_ref(),
            config.bearer_token_file.as_deref(),
            transport,
        )
        .await,
    ];
    if let Some(login) = &config.authorization {
        all.push(
            value(
                login.credentials.as_ref(),
                login.credentials_file.as_deref(),
                transport,
            )
            .await,
        );
    }
    if let Some(login) = &config.basic_auth {
        let user = login.username.as_ref().map(Secret::new);
        let user = value(user.as_ref(), login.username_file.as_deref(), transport).await;
        let password = value(login.password.as_ref(), login.password_file.as_deref(), transport).await;
        all.extend(basic(&user, &password));
    }
    if let Some(login) = &config.oauth2 {
        let secret = value(
            login.client_secret.as_ref(),
            login.client_secret_file.as_deref(),
            transport,
        )
        .await;
        all.extend(basic(&login.client_id, &secret));
    }
    let revealed = |secret: &Secret| secret.reveal().to_owned();
    let mut headers = Vec::new();
    for values in config.http_headers.iter().flat_map(BTreeMap::values) {
        headers.extend(values.secrets.iter().map(revealed));
        for file in &values.files {
            headers.push(read(Some(file), transport).await);
        }
    }
    let proxy = config.proxy();
    headers.extend(
        proxy
            .connect_header
            .into_iter()
            .flat_map(BTreeMap::values)
            .flatten()
            .map(revealed),
    );
    all.extend(proxy.url.into_iter().flat_map(of_url));
    for header in headers {
        // For a header such as `Token abc`, also hide `abc`, because a service may quote the token without its scheme.
        all.extend(header.split_once(' ').map(|(_, token)| token.to_owned()));
        all.push(header);
    }
    all
}

/// Returns the secrets of the `user:password@` part of a URL.
pub(super) fn of_url(url: &str) -> Vec<String> {
    let authority = url.split(['/', '?', '#']).nth(2).unwrap_or_default();
    let Some((login, _)) = authority.rsplit_once('@') else {
        return Vec::new();
    };
    let (user, password) = login.split_once(':').unwrap_or((login, ""));
    basic(user, password).into()
}

/// Returns the words that follow `Bearer` in a text. An OAuth2 token is known only to the HTTP client, so this is the
/// only way to find it in an error.
pub(super) fn bearer_tokens(text: &str) -> Vec<String> {
    let is_end = |c: char| c.is_whitespace() || matches!(c, '"' | '\'' | '<' | ',' | ']');
    let rests = text.split("Bearer ").skip(1);
    rests
        .filter_map(|rest| rest.split(is_end).next())
        .take(MAX_BEARER_TOKENS)
        .map(str::to_owned)
        .collect()
}

/// Returns the secret of basic authentication and the encoded login. If there is no password, the user name is the
/// secret.
fn basic(user: &str, password: &str) -> [String; 2] {
    let secret = if password.is_empty() { user } else { password };
    [
        secret.to_owned(),
        STANDARD_NO_PAD.encode(format!("{user}:{password}")),
    ]
}

async fn value(inline: Option<&Secret>, file: Option<&Path>, transport: &dyn Transport) -> String {
    match inline.map(Secret::reveal) {
        Some(text) if !text.is_empty() => text.to_owned(),
        _ => read(file, transport).await,
    }
}

/// Reads a secret from a file. Returns an empty text if the file can't be read, because in that case the secret wasn't
/// sent and needn't be hidden.
async fn read(file: Option<&Path>, transport: &dyn Transport) -> String {
    let Some(path) = file.and_then(Path::to_str) else {
        return String::new();
    };
    transport
        .read_file(path)
        .await
        .unwrap_or_default()
        .trim()
        .to_owned()
}
