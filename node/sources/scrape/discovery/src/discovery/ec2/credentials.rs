//! The credentials that sign the calls.
//!
//! A scrape configuration is submitted through the API, and chooses the server that gets the calls. So it may use the
//! node's own credentials only if the node allows that, and a file that it names has to be below `scrape.folders`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::Bytes;
use http::{Method, StatusCode};
use parking_lot::Mutex;
use quorate_aws::{Call, Credentials, endpoint};
use quorate_outgoing::HttpConfig;
use quorate_yaml::Fields;
use serde_json::Value;
use tokio::time::Instant;

use super::api;
use super::error::Ec2Error;
use crate::http_client::{HttpClient, HttpError, blocking, escape_path};
use crate::keys::{Reading, read_file};

/// How long credentials are cached. This is shorter than their validity: the credentials of a role last 15 minutes, and
/// credentials from the metadata service last at least 5 minutes after they are fetched.
const CACHE_FOR: Duration = Duration::from_secs(240);
const MAX_RESPONSE_BYTES: usize = 64 << 10;
/// The timeout for the metadata service, which is on the machine itself.
const METADATA_TIMEOUT: Duration = Duration::from_secs(5);

/// The environment variables of AWS's tools. `None` if the configuration may not use the node's own credentials.
pub(super) struct Environment(pub Option<BTreeMap<String, String>>);

impl Environment {
    pub(super) fn of_process(is_allowed: bool) -> Environment {
        Environment(is_allowed.then(|| {
            let all = std::env::vars_os();
            let all =
                all.filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
            all.filter(|(name, _)| name.starts_with("AWS_") || name == "HOME")
                .collect()
        }))
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0
            .as_ref()?
            .get(name)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    }

    pub(super) fn region(&self) -> Option<&str> {
        self.get("AWS_REGION").or(self.get("AWS_DEFAULT_REGION"))
    }

    fn sts_url(&self, region: &str) -> String {
        self.get("AWS_ENDPOINT_URL_STS")
            .map_or_else(|| endpoint("sts", region), str::to_owned)
    }
}

/// The settings of an `ec2_sd_configs` entry that say which credentials to use, and a cache of those credentials.
pub(super) struct Identity {
    origin: Origin,
    profile: Option<String>,
    role_arn: Option<String>,
    external_id: Option<String>,
    sts_endpoint: Option<String>,
    cached: Mutex<Option<(Instant, Credentials)>>,
}

enum Origin {
    Keys(Credentials),
    File(PathBuf),
    /// The URL of the instance metadata service.
    Machine(String),
    Environment,
}

impl Identity {
    pub(super) fn read(fields: &mut Fields<'_>, reading: &Reading, warnings: &mut Vec<String>) -> Identity {
        let mut given = |key| Some(fields.text(key)).filter(|text| !text.is_empty());
        let access_key = given("access_key");
        let secret_key = given("secret_key");
        let profile = given("profile");
        let role_arn = given("role_arn");
        let external_id = given("external_id");
        if access_key.is_some() != secret_key.is_some() {
            warnings.push("one of `access_key` and `secret_key` is ignored without the other".into());
        }
        let keys = access_key
            .zip(secret_key)
            .map(|(access_key, secret_key)| Credentials {
                access_key,
                secret_key,
                session_token: None,
            });
        let file = fields.scalar("credentials_file");
        let file = file.and_then(|(node, name)| reading.file(node, name, fields.diagnostics()));
        let machine = api::read_url(fields, "instance_metadata_url", "http");
        let origins = [
            keys.map(Origin::Keys),
            file.map(Origin::File),
            machine.map(Origin::Machine),
        ];
        let mut origins = origins.into_iter().flatten();
        let origin = origins.next().unwrap_or(Origin::Environment);
        if origins.next().is_some() {
            fields.error("give only one of `access_key`, `credentials_file` and `instance_metadata_url`");
        }
        if profile.is_some() && matches!(origin, Origin::Keys(_) | Origin::Machine(_)) {
            warnings.push("`profile` is ignored: the credentials come from no file".into());
        }
        if matches!(origin, Origin::Environment) {
            warnings.push("no credentials are given: a node uses those of its environment only with `scrape.allow_aws_credentials`, and the role of its machine also needs `instance_metadata_url` here".into());
        }
        let sts_endpoint = api::read_url(fields, "sts_endpoint", "https");
        if role_arn.is_none() && (external_id.is_some() || sts_endpoint.is_some()) {
            warnings.push("`external_id` and `sts_endpoint` are ignored without `role_arn`".into());
        }
        Identity {
            origin,
            profile,
            role_arn,
            external_id,
            sts_endpoint,
            cached: Mutex::default(),
        }
    }

    /// Clears the cache. It is called after a failure, because the credentials may have been replaced.
    pub(super) fn forget(&self) {
        *self.cached.lock() = None;
    }

    pub(super) async fn credentials(
        &self,
        environment: &Environment,
        client: &HttpClient,
        region: &str,
    ) -> Result<Credentials, Ec2Error> {
        if let Some((_, cached)) = self
            .cached
            .lock()
            .as_ref()
            .filter(|(since, _)| since.elapsed() < CACHE_FOR)
        {
            return Ok(cached.clone());
        }
        let since = Instant::now();
        let mut credentials = match &self.origin {
            Origin::Keys(keys) => keys.clone(),
            Origin::File(path) => of_profile(path, self.profile.as_deref()).await?,
            _ if environment.0.is_none() => return Err(Ec2Error::NodeCredentialsForbidden),
            Origin::Machine(url) => of_machine(url)
                .await
                .map_err(|error| Ec2Error::InstanceMetadata(Box::new(error)))?,
            Origin::Environment => self.of_environment(environment, region).await?,
        };
        if let Some(role_arn) = &self.role_arn {
            let url = self
                .sts_endpoint
                .clone()
                .unwrap_or_else(|| environment.sts_url(region));
            let call = Call::assume_role(&url, region, role_arn, self.external_id.as_deref());
            credentials = of_role(client, &call, Some(&credentials)).await?;
        }
        *self.cached.lock() = Some((since, credentials.clone()));
        Ok(credentials)
    }

    /// Looks for credentials in the same order as AWS's libraries. If the configuration names a `profile`, only the
    /// credentials file is used.
    async fn of_environment(&self, environment: &Environment, region: &str) -> Result<Credentials, Ec2Error> {
        if self.profile.is_none() {
            let names = ["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN"];
            if let Some(keys) = Credentials::gather(|name| environment.get(name).map(str::to_owned), names) {
                return Ok(keys);
            }
            if let Some((file, role_arn)) = environment
                .get("AWS_WEB_IDENTITY_TOKEN_FILE")
                .zip(environment.get("AWS_ROLE_ARN"))
            {
                // Use a separate client. The token is a secret that is sent as it is, so the scrape configuration must
                // not control where or how it is sent.
                let client = HttpClient::new(HttpConfig {
                    follow_redirects: false,
                    proxy_from_environment: Some(true),
                    ..HttpConfig::default()
                });
                let url = environment.sts_url(region);
                let token = read(Path::new(file)).await?;
                let call = Call::assume_role_with_token(&url, region, role_arn, token.trim());
                return of_role(&client, &call, None).await;
            }
        }
        let usual = environment
            .get("HOME")
            .map(|home| Path::new(home).join(".aws/credentials"));
        let file = environment
            .get("AWS_SHARED_CREDENTIALS_FILE")
            .map(PathBuf::from)
            .or(usual);
        let found = match file {
            Some(file) => of_profile(&file, self.profile.as_deref().or(environment.get("AWS_PROFILE"))).await,
            None => Err(Ec2Error::NoHome),
        };
        found.map_err(|error| Ec2Error::Environment(Box::new(error)))
    }
}

async fn read(path: &Path) -> Result<String, Ec2Error> {
    let path = path.to_owned();
    blocking(move || read_file(&path).map_err(|source| Ec2Error::File { path, source })).await
}

async fn of_profile(path: &Path, profile: Option<&str>) -> Result<Credentials, Ec2Error> {
    let profile = profile.unwrap_or("default");
    Credentials::of_profile(&read(path).await?, profile).ok_or_else(|| Ec2Error::NoProfile {
        path: path.to_owned(),
        profile: profile.to_owned(),
    })
}

async fn of_role(
    client: &HttpClient,
    call: &Call<'_>,
    own: Option<&Credentials>,
) -> Result<Credentials, Ec2Error> {
    let response = api::send(client, call, own, MAX_RESPONSE_BYTES).await?;
    Credentials::of_role(&response).ok_or(Ec2Error::NoStsCredentials)
}

/// Gets the credentials of the instance's role by IMDSv2, which requires a token first. It uses no proxy.
async fn of_machine(url: &str) -> Result<Credentials, Ec2Error> {
    let client = HttpClient::new(HttpConfig {
        follow_redirects: false,
        ..HttpConfig::default()
    });
    let request = async |method, path: &str, header: (&'static str, &str)| {
        let url = format!("{url}/latest/{path}");
        let headers = [header];
        let response = client
            .send(
                (method, Bytes::new()),
                &url,
                &headers,
                METADATA_TIMEOUT,
                MAX_RESPONSE_BYTES,
            )
            .await?;
        match response.status {
            StatusCode::OK => Ok(String::from_utf8_lossy(&response.body).trim().to_owned()),
            status => Err(HttpError::Status(status)),
        }
    };
    let token = request(
        Method::PUT,
        "api/token",
        ("x-aws-ec2-metadata-token-ttl-seconds", "60"),
    )
    .await?;
    let token = ("x-aws-ec2-metadata-token", &*token);
    let roles = "meta-data/iam/security-credentials/";
    let role = request(Method::GET, roles, token)
        .await
        .map_err(Ec2Error::NoRole)?;
    let role = escape_path(role.lines().next().unwrap_or_default());
    let response = request(Method::GET, &format!("{roles}{role}"), token).await?;
    let response: Value = serde_json::from_str(&response).unwrap_or_default();
    let value = |name: &str| response[name].as_str().map(str::to_owned);
    Credentials::gather(value, ["AccessKeyId", "SecretAccessKey", "Token"])
        .ok_or(Ec2Error::NoMachineCredentials)
}
