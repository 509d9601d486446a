//! The authorization code flow with PKCE (OpenID Connect Core, section 3.1), by which a person signs in (ACC-8).

use std::pin::Pin;
use std::sync::Arc;

use anyhow::Context as _;
use futures_util::future::BoxFuture;
use http::header::{ACCEPT, AUTHORIZATION};
use http::{HeaderMap, HeaderValue, Method};
use oauth2::basic::{
    BasicErrorResponse, BasicRevocationErrorResponse, BasicTokenIntrospectionResponse, BasicTokenType,
};
use oauth2::url::Url;
use oauth2::{
    AccessToken, AsyncHttpClient, AuthType, AuthUrl, AuthorizationCode, ClientId, ClientSecret, CsrfToken,
    HttpRequest, HttpResponse, PkceCodeChallenge, PkceCodeVerifier, RedirectUrl, RefreshToken,
    RequestTokenError, StandardRevocableToken, TokenResponse, TokenUrl,
};
use quorate_api::Session;
use quorate_config::OidcConfig;
use quorate_proto::with_causes;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use tokio::sync::SemaphorePermit;

use super::flow::{self, Flow};
use super::roles::{self, NoRoles};
use super::{Discovered, Identity, LONGEST_WAIT, Provider, TokenError, claims, jwt};
use crate::cookies::Cookie;
use crate::sessions;
use crate::token::{NewSecret, TokenHash};

/// Looks up a parameter of the callback by its name.
type Parameter<'a> = dyn Fn(&str) -> Option<String> + Sync + 'a;

/// The maximum length of a subject, as OpenID Connect specifies it.
const MAX_SUBJECT_BYTES: usize = 255;
/// Google's issuer, which is a special case. Google can offer a choice of accounts, but can't force a new login. With
/// most other providers, it is the other way round.
const GOOGLE: &str = "https://accounts.google.com";

type Claims = Map<String, Value>;
type OAuthClient = oauth2::Client<
    BasicErrorResponse,
    Tokens,
    BasicTokenIntrospectionResponse,
    StandardRevocableToken,
    BasicRevocationErrorResponse,
>;

/// The fields of the token endpoint's response that a sign-in needs. The other fields aren't parsed, because providers
/// differ in their types.
#[derive(Serialize, Deserialize)]
struct Tokens {
    access_token: AccessToken,
    id_token: String,
}

impl std::fmt::Debug for Tokens {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.write_str("Tokens")
    }
}

impl TokenResponse for Tokens {
    type TokenType = BasicTokenType;

    fn access_token(&self) -> &AccessToken {
        &self.access_token
    }

    fn token_type(&self) -> &BasicTokenType {
        &BasicTokenType::Bearer
    }

    fn expires_in(&self) -> Option<std::time::Duration> {
        None
    }

    fn refresh_token(&self) -> Option<&RefreshToken> {
        None
    }

    fn scopes(&self) -> Option<&Vec<oauth2::Scope>> {
        None
    }
}

/// Why a sign-in has failed. The messages are for the person who has tried.
#[derive(Debug, thiserror::Error)]
pub enum SignInError {
    /// The parameter `return` is not a path of the web UI.
    #[error("the parameter `return` must be a path of the web UI, such as /alerts")]
    ForeignReturn,
    /// The state matches no cookie.
    #[error(
        "this browser has begun no such sign-in in the last 10 minutes; allow cookies for this site, and begin again"
    )]
    UnknownState,
    /// The provider has refused the sign-in.
    #[error("the identity provider has refused it: {0:.500}")]
    Refused(String),
    /// The ID token is not for this sign-in.
    #[error("the identity provider's response is not valid: {0}")]
    Invalid(&'static str),
    /// The ID token has a valid signature, but breaks a rule of OpenID Connect.
    #[error("the ID token {why:.700}")]
    Irregular {
        /// The person's name in the audit log.
        who: String,
        /// The violation, worded so that it continues the sentence "the ID token …".
        why: String,
    },
    /// The person is known, but gets no session.
    #[error("{0}")]
    Roles(#[from] NoRoles),
    /// The sign-in may work later.
    #[error("the identity provider can't be used: {0:.500}")]
    Unavailable(String),
}

fn unavailable(error: impl Into<anyhow::Error>) -> SignInError {
    let error: anyhow::Error = error.into();
    SignInError::Unavailable(with_causes(error.as_ref()))
}

/// Somebody whom the provider has identified.
#[derive(Debug)]
pub struct Person {
    /// The session that is to be stored.
    pub session: Session,
    /// The hash of the session's secret.
    pub hash: TokenHash,
    /// The value of `Set-Cookie`, to be sent once the session is stored.
    pub cookie: String,
    /// The URL of the page on which the sign-in began, to which the browser returns.
    pub return_url: String,
}

/// Which account a person wants to sign in with.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Account {
    /// The account that the provider remembers, if any.
    Remembered,
    /// The provider has to ask which account to use.
    Another,
}

/// Handles the sign-in of people through a browser.
#[derive(Clone, Copy)]
pub struct SignIn<'a> {
    provider: &'a Provider,
    /// The base URL of all redirects. Redirects never depend on the headers of a request.
    external_url: &'a Url,
    session_cookie: &'a Cookie,
}

pub(super) fn client_secret(config: &OidcConfig) -> anyhow::Result<Option<ClientSecret>> {
    let text = config
        .client_secret_file
        .as_deref()
        .map(quorate_config::read_file);
    let text = text.transpose().context("oidc.client_secret_file")?;
    anyhow::ensure!(
        text.as_ref().is_none_or(|text| !text.trim().is_empty()),
        "oidc.client_secret_file is empty"
    );
    Ok(text.map(|text| ClientSecret::new(text.trim().to_owned())))
}

impl<'a> SignIn<'a> {
    pub(super) fn new(
        provider: &'a Provider,
        external_url: &'a Url,
        session_cookie: &'a Cookie,
    ) -> SignIn<'a> {
        SignIn {
            provider,
            external_url,
            session_cookie,
        }
    }

    pub(crate) fn session_cookie_name(self) -> &'a str {
        &self.session_cookie.name
    }

    pub(crate) fn issuer(self) -> &'a str {
        &self.provider.config.issuer
    }

    /// The URL of a path of the web UI.
    pub fn url_of(self, path: &str) -> String {
        format!("{}{path}", self.external_url.as_str().trim_end_matches('/'))
    }

    fn callback_url(self) -> Url {
        let mut url = self.external_url.clone();
        url.set_path(&format!("{}/sign-in/callback", url.path().trim_end_matches('/')));
        url
    }

    /// The value of `Set-Cookie` that removes the cookie of a session.
    pub fn cleared_session(self) -> String {
        self.session_cookie.set("", 0)
    }

    /// The value of `Set-Cookie` that removes the cookie of the sign-in with this state.
    pub fn cleared_flow(self, state: &str) -> String {
        flow::cookie(state, self.external_url).set("", 0)
    }

    /// Begins a sign-in. Returns the provider's URL to which the browser is redirected, and the value of `Set-Cookie`.
    pub fn begin(
        self,
        return_to: &'a str,
        account: Account,
        now_ms: i64,
    ) -> BoxFuture<'a, Result<(String, String), SignInError>> {
        Box::pin(self.begin_flow(return_to, account, now_ms))
    }

    async fn begin_flow(
        self,
        return_to: &str,
        account: Account,
        now_ms: i64,
    ) -> Result<(String, String), SignInError> {
        if !flow::is_own_path(return_to) {
            return Err(SignInError::ForeignReturn);
        }
        let flow = Flow::new(return_to, now_ms);
        let endpoints = self.endpoints().await?;
        let url = self.endpoint(&endpoints.authorization_endpoint, "authorization_endpoint")?;
        let scopes = self.provider.config.scopes.split_whitespace();
        let challenge = PkceCodeChallenge::from_code_verifier_sha256(&PkceCodeVerifier::new(flow.verifier()));
        let (mut url, _) = self
            .client()
            .set_auth_uri(AuthUrl::from_url(url))
            .authorize_url(|| CsrfToken::new(flow.state()))
            .add_scopes(scopes.map(|scope| oauth2::Scope::new(scope.to_owned())))
            .add_extra_param("nonce", flow.nonce())
            .set_pkce_challenge(challenge)
            .url();
        if account == Account::Another {
            let prompt = if self.issuer() == GOOGLE {
                "select_account"
            } else {
                "login"
            };
            url.query_pairs_mut().append_pair("prompt", prompt);
        }
        let cookie = flow::cookie(&flow.state(), self.external_url);
        Ok((url.into(), cookie.set(&flow.cookie, flow::LIFETIME_S)))
    }

    /// Finishes a sign-in with the headers and the parameters of its callback.
    pub fn finish(
        self,
        headers: &'a HeaderMap,
        parameter: &'a Parameter<'a>,
        now_ms: i64,
    ) -> BoxFuture<'a, Result<Person, SignInError>> {
        Box::pin(self.finish_flow(headers, parameter, now_ms))
    }

    async fn finish_flow(
        self,
        headers: &HeaderMap,
        parameter: &Parameter<'_>,
        now_ms: i64,
    ) -> Result<Person, SignInError> {
        let state = parameter("state").unwrap_or_default();
        let (flow, return_to) =
            Flow::find(headers, &state, self.external_url, now_ms).ok_or(SignInError::UnknownState)?;
        let config = &self.provider.config;
        // A callback that names its issuer must name the configured one (RFC 9207).
        if parameter("iss").is_some_and(|issuer| issuer != config.issuer) {
            return Err(SignInError::Invalid(
                "it comes from another issuer than oidc.issuer",
            ));
        }
        if let Some(error) = parameter("error") {
            let details = parameter("error_description").map(|text| format!(" ({text})"));
            return Err(SignInError::Refused(error + &details.unwrap_or_default()));
        }
        let code = parameter("code").ok_or(SignInError::Invalid("it has no code"))?;
        let endpoints = self.endpoints().await?;
        let _turn = self.turn().await?;
        let tokens = self.exchange(code, &flow, &endpoints).await?;
        let mut claims = self.verify(&tokens.id_token, &flow, now_ms).await?;
        self.add_user_info(&mut claims, tokens.access_token.secret(), &endpoints)
            .await?;
        let secret = NewSecret::random();
        let subject = subject(&claims)?.to_owned();
        let lifetime_ms = i64::try_from(config.session_lifetime.as_millis()).unwrap_or(i64::MAX);
        let session = Session {
            id: secret.id,
            name: claims::name(&claims),
            issuer: config.issuer.clone(),
            subject: subject.clone(),
            scopes: roles::of_person(&claims, config, &subject)?,
            created_ms: now_ms,
            expires_ms: now_ms.saturating_add(lifetime_ms),
        };
        let value = sessions::cookie_value(&session, &secret.text);
        Ok(Person {
            cookie: self.session_cookie.set(&value, lifetime_ms / 1_000),
            hash: secret.hash,
            return_url: self.url_of(&return_to),
            session,
        })
    }

    fn client(self) -> OAuthClient {
        OAuthClient::new(ClientId::new(self.provider.config.client_id.clone()))
            .set_redirect_uri(RedirectUrl::from_url(self.callback_url()))
    }

    async fn turn(self) -> Result<SemaphorePermit<'a>, SignInError> {
        let permit = tokio::time::timeout(LONGEST_WAIT, self.provider.sign_ins.acquire()).await;
        let busy = || {
            format!(
                "{} other sign-ins are waiting for it; try again",
                super::MAX_SIGN_INS
            )
        };
        permit
            .ok()
            .and_then(Result::ok)
            .ok_or_else(|| SignInError::Unavailable(busy()))
    }

    async fn refresh(self) -> Result<(), SignInError> {
        let fetched = self.provider.fetch().await.map_err(unavailable)?;
        self.provider.learned(Some(fetched));
        Ok(())
    }

    async fn endpoints(self) -> Result<Arc<Discovered>, SignInError> {
        let known = || self.provider.known.load().endpoints.clone();
        if known().is_none() {
            let _turn = self.turn().await?;
            self.refresh().await?;
        }
        known().ok_or_else(|| SignInError::Unavailable("its endpoints are unknown".to_owned()))
    }

    fn endpoint(self, url: &Option<String>, name: &str) -> Result<Url, SignInError> {
        let may_be_plain = !self.provider.config.issuer.starts_with("https://");
        let url = url.as_deref().and_then(|url| Url::parse(url).ok());
        url.filter(|url| url.scheme() == "https" || (may_be_plain && url.scheme() == "http"))
            .ok_or_else(|| SignInError::Unavailable(format!("it publishes no {name} with https://")))
    }

    async fn exchange(
        self,
        code: String,
        flow: &Flow,
        endpoints: &Discovered,
    ) -> Result<Tokens, SignInError> {
        let url = self.endpoint(&endpoints.token_endpoint, "token_endpoint")?;
        let mut client = self.client().set_token_uri(TokenUrl::from_url(url));
        if let Some(secret) = client_secret(&self.provider.config).map_err(unavailable)? {
            client = client.set_client_secret(secret);
        }
        let methods = endpoints.token_endpoint_auth_methods_supported.as_ref();
        if methods.is_some_and(|methods| !methods.iter().any(|method| method == "client_secret_basic")) {
            client = client.set_auth_type(AuthType::RequestBody);
        }
        let request = client
            .exchange_code(AuthorizationCode::new(code))
            .set_pkce_verifier(PkceCodeVerifier::new(flow.verifier()));
        request
            .request_async(self.provider)
            .await
            .map_err(|error| match error {
                RequestTokenError::ServerResponse(response) => {
                    SignInError::Refused(match response.error().as_ref() {
                        "invalid_client" => {
                            format!("{response}; check oidc.client_id and oidc.client_secret_file")
                        }
                        _ => response.to_string(),
                    })
                }
                RequestTokenError::Request(error) => unavailable(error),
                // The response may hold tokens, so it isn't quoted.
                RequestTokenError::Parse(..) => SignInError::Unavailable(
                    "its token endpoint has failed, or sent no ID token; try again".to_owned(),
                ),
                RequestTokenError::Other(what) => SignInError::Unavailable(what),
            })
    }

    /// Verifies that an ID token is valid and belongs to this sign-in, and returns its claims.
    async fn verify(self, token: &str, flow: &Flow, now_ms: i64) -> Result<Claims, SignInError> {
        let config = &self.provider.config;
        let verify = || {
            let header = jwt::header(token)?;
            let known = self.provider.known.load();
            jwt::verify(
                token,
                known.candidates(&header),
                &config.issuer,
                &config.client_id,
            )
        };
        let mut verified = verify();
        // Refresh the keys at once, ignoring `oidc.refresh_pause`. The pause protects against made-up tokens, but this
        // token came from the provider itself.
        if verified == Err(TokenError::Unsigned) {
            self.refresh().await?;
            verified = verify();
        }
        let valid = verified.and_then(|claims| {
            let is_valid = Identity::of(&claims, config)?.is_valid(now_ms);
            is_valid.then_some(claims).ok_or(TokenError::Expired)
        });
        let claims = valid.map_err(|error| {
            SignInError::Invalid(match error {
                TokenError::Unreadable => {
                    "the ID token must be a JWT with an end, signed by RS256, ES256 or EdDSA"
                }
                TokenError::Unsigned | TokenError::Unreachable => "none of its keys has signed the ID token",
                TokenError::Foreign => {
                    "the issuer or the audience of the ID token is not oidc.issuer and oidc.client_id"
                }
                TokenError::Expired => "the ID token has expired, or isn't valid yet; check the clocks",
            })
        })?;
        let text = |name: &str| claims.get(name).and_then(Value::as_str);
        if text("nonce") != Some(&flow.nonce()) {
            return Err(SignInError::Invalid(
                "the nonce of the ID token is that of another sign-in",
            ));
        }
        if text("azp").is_some_and(|party| party != config.client_id) {
            return Err(SignInError::Invalid("the ID token was issued to another client"));
        }
        if let Some(why) = irregularity(&claims, config) {
            let who = Session::who_of(&claims::name(&claims));
            return Err(SignInError::Irregular { who, why });
        }
        subject(&claims)?;
        Ok(claims)
    }

    /// Adds the claims from the userinfo endpoint, because many providers leave groups and names out of the ID token.
    /// The ID token's claims take precedence.
    async fn add_user_info(
        self,
        claims: &mut Claims,
        token: &str,
        endpoints: &Discovered,
    ) -> Result<(), SignInError> {
        if endpoints.userinfo_endpoint.is_none() {
            return Ok(());
        }
        let info = match self.user_info(token, endpoints).await {
            Ok(info) => info,
            // Continue if the ID token alone gives roles. Some providers refuse their own access tokens at the userinfo
            // endpoint, and put all claims in the ID token.
            Err(error) if !claims::scopes_of_person(claims, &self.provider.config).is_empty() => {
                tracing::warn!(%error, "a person signs in with the claims of the ID token alone");
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        if info.get("sub") != claims.get("sub") {
            return Err(SignInError::Invalid(
                "its user info is about another person than the ID token",
            ));
        }
        claims::add_missing(claims, info);
        Ok(())
    }

    async fn user_info(self, token: &str, endpoints: &Discovered) -> Result<Claims, SignInError> {
        let url = self.endpoint(&endpoints.userinfo_endpoint, "userinfo_endpoint")?;
        let bearer = HeaderValue::try_from(format!("Bearer {token}")).map_err(unavailable)?;
        let headers = HeaderMap::from_iter([
            (AUTHORIZATION, bearer),
            (ACCEPT, HeaderValue::from_static("application/json")),
        ]);
        let response = self
            .provider
            .send(Method::GET, url.as_str(), headers, Vec::new())
            .await;
        let response = response.map_err(unavailable)?;
        let info = serde_json::from_slice(&response.body).ok();
        info.filter(|_| response.status.is_success()).ok_or_else(|| {
            SignInError::Unavailable(format!(
                "its userinfo_endpoint has sent no claims as JSON ({})",
                response.status
            ))
        })
    }
}

/// Describes how an ID token violates section 2 or 3.1.3.7 of OpenID Connect Core, if it does.
fn irregularity(claims: &Claims, config: &OidcConfig) -> Option<String> {
    if claims::time_s(claims, "iat").is_none() {
        return Some("doesn't say when it was issued; the identity provider has to send `iat`".to_owned());
    }
    let mut trusted = Vec::from_iter(config.trusted_audiences.split_whitespace());
    trusted.extend([config.client_id.as_str(), config.audience.as_str()]);
    let is_trusted = |name: &str| !name.is_empty() && trusted.contains(&name);
    let audiences = claims.get("aud").and_then(Value::as_array).into_iter().flatten();
    let others = audiences.filter(|audience| !audience.as_str().is_some_and(is_trusted));
    let others = Vec::from_iter(others.map(Value::to_string)).join(", ");
    (!others.is_empty()).then(|| {
        format!(
            "has another audience besides oidc.client_id: {others:.500}; an administrator who trusts it can name it in \
             oidc.trusted_audiences"
        )
    })
}

fn subject(claims: &Claims) -> Result<&str, SignInError> {
    let is_valid = |subject: &&str| {
        (1..=MAX_SUBJECT_BYTES).contains(&subject.len()) && !subject.contains(char::is_control)
    };
    let subject = claims.get("sub").and_then(Value::as_str).filter(is_valid);
    subject.ok_or(SignInError::Invalid(
        "the ID token has no subject of 1 to 255 bytes",
    ))
}

impl<'c> AsyncHttpClient<'c> for Provider {
    type Error = quorate_outgoing::Error;
    type Future = Pin<Box<dyn Future<Output = Result<HttpResponse, Self::Error>> + Send + 'c>>;

    fn call(&'c self, request: HttpRequest) -> Self::Future {
        Box::pin(async move {
            let (head, body) = request.into_parts();
            let received = self
                .send(head.method, &head.uri.to_string(), head.headers, body)
                .await?;
            let mut response = HttpResponse::new(received.body.to_vec());
            *response.status_mut() = received.status;
            *response.headers_mut() = received.headers;
            Ok(response)
        })
    }
}
