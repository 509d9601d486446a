//! The section `sigv4`: whose credentials sign a request to AWS.
//!
//! A node's environment and its instance metadata are never asked, because every tenant could then act as the node.
//! Credentials of the node come only from `credentials_file`, which takes the same right as every other file.

use std::collections::BTreeMap;

use quorate_http_config::HttpConfig;

use super::query_api::{Call, Credentials, element, endpoint};
use crate::notify::receivers::keys::Secret;
use crate::notify::receivers::{Keys, Sending, Verdict};

const MISSING: &str = "SNS needs sigv4.access_key and secret_key, or sigv4.credentials_file; the environment and the role of the machine are not used";

#[derive(Default)]
pub(super) struct SigV4 {
    region: Option<String>,
    /// The access key and its secret. They come before the file.
    keys: Option<(String, Secret)>,
    /// A shared credentials file of AWS's tools.
    credentials_file: Option<String>,
    profile: Option<String>,
    role_arn: Option<String>,
    external_id: Option<String>,
}

impl SigV4 {
    pub(super) fn read(keys: &mut Keys<'_>) -> SigV4 {
        let (access_key, secret_key) = (keys.string("access_key"), keys.secret("secret_key"));
        if access_key.is_some() != secret_key.is_some() {
            keys.mistake("give both access_key and secret_key, or neither");
        }
        if access_key.is_some() {
            keys.unused("profile", "`access_key` is used");
            keys.unused("credentials_file", "`access_key` is used");
        }
        for name in ["use_fips_sts_endpoint", "service_name"] {
            keys.unused(name, "Alertmanager doesn't use it for SNS either");
        }
        let sigv4 = SigV4 {
            region: keys.string("region"),
            keys: access_key.zip(secret_key),
            credentials_file: keys.string("credentials_file"),
            profile: keys.string("profile"),
            role_arn: keys.string("role_arn"),
            external_id: keys.string("external_id"),
        };
        if sigv4.external_id.is_some() && sigv4.role_arn.is_none() {
            keys.mistake("external_id needs role_arn");
        }
        if sigv4.region.as_ref().is_some_and(|region| !is_region(region)) {
            keys.mistake("`region` takes a name such as eu-west-1");
        }
        sigv4
    }

    pub(super) fn why_missing(&self) -> Option<&'static str> {
        (self.keys.is_none() && self.credentials_file.is_none()).then_some(MISSING)
    }

    /// The region of the configuration, or else of the destination's ARN.
    pub(super) fn region(&self, destination: &str) -> Result<String, Verdict> {
        let of_arn = || {
            destination
                .strip_prefix("arn:")?
                .split(':')
                .nth(2)
                .map(str::to_owned)
        };
        let region = self.region.clone().or_else(of_arn);
        // It becomes a part of a host's name, and may come from a label.
        region
            .filter(|region| is_region(region))
            .ok_or_else(|| Verdict::Never("no region is known; set sigv4.region".to_owned()))
    }

    pub(super) async fn credentials(
        &self,
        sending: &mut Sending<'_>,
        http: &HttpConfig,
        region: &str,
    ) -> Result<Credentials, Verdict> {
        let own = match &self.keys {
            Some((access_key, secret_key)) => Credentials {
                access_key: access_key.clone(),
                secret_key: sending.secret(secret_key).await?,
                session_token: None,
            },
            None => self.of_profile(sending).await?,
        };
        let Some(role_arn) = &self.role_arn else {
            return Ok(own);
        };
        let parameters = [
            ("Action", "AssumeRole"),
            ("Version", "2011-06-15"),
            ("RoleArn", role_arn),
            ("RoleSessionName", "quorate"),
            ("DurationSeconds", "900"),
        ];
        let parameters = parameters
            .into_iter()
            .chain(self.external_id.as_deref().map(|id| ("ExternalId", id)));
        let call = Call {
            service: "sts",
            region,
            url: &endpoint("sts", region),
            parameters: parameters
                .map(|(name, value)| (name.to_owned(), value.to_owned()))
                .collect(),
        };
        let answer = call
            .send(sending, http, &own)
            .await
            .map_err(|verdict| match verdict {
                // Nothing has been published yet.
                Verdict::Unknown(why) => Verdict::Later(why),
                other => other,
            })?;
        let role = gather(
            |name| element(&answer, name),
            ["AccessKeyId", "SecretAccessKey", "SessionToken"],
        );
        role.ok_or_else(|| Verdict::Later(format!("STS gave no credentials for {role_arn}")))
    }

    async fn of_profile(&self, sending: &Sending<'_>) -> Result<Credentials, Verdict> {
        let path = self
            .credentials_file
            .as_ref()
            .ok_or_else(|| Verdict::Never(MISSING.to_owned()))?;
        let profile = self.profile.as_deref().unwrap_or("default");
        let file = sending.transport.read_file(path).await?;
        let entries = section(&file, profile);
        let value = |name: &str| entries.get(name).map(|value| (*value).to_owned());
        let of_profile = gather(
            value,
            ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"],
        );
        of_profile.ok_or_else(|| Verdict::Later(format!("{path} has no keys for the profile {profile:?}")))
    }
}

fn is_region(text: &str) -> bool {
    !text.is_empty()
        && text
            .bytes()
            .all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
}

fn gather(
    value: impl Fn(&str) -> Option<String>,
    [access_key, secret_key, token]: [&str; 3],
) -> Option<Credentials> {
    Some(Credentials {
        access_key: value(access_key)?,
        secret_key: value(secret_key)?,
        session_token: value(token),
    })
}

/// The entries below `[name]` in an INI file.
fn section<'a>(file: &'a str, name: &str) -> BTreeMap<&'a str, &'a str> {
    let head = format!("[{name}]");
    let lines = file
        .lines()
        .map(str::trim)
        .skip_while(|line| *line != head)
        .skip(1);
    let entries = lines
        .take_while(|line| !line.starts_with('['))
        .filter_map(|line| line.split_once('='));
    entries.map(|(key, value)| (key.trim(), value.trim())).collect()
}
