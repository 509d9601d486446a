//! The section `sigv4`, which selects the credentials that sign a request to AWS.
//!
//! A node's environment and its instance metadata are never consulted, because every tenant could then act as the node.
//! Credentials on the node are read only through `credentials_file`. Using that key needs the same permission as any
//! other key that names a file.

use quorate_aws::{Call, Credentials, endpoint, is_region};
use quorate_http_config::HttpConfig;

use super::query_api;
use crate::notify::receivers::keys::Secret;
use crate::notify::receivers::{Keys, Sending, Verdict};

const MISSING: &str = "SNS needs sigv4.access_key and secret_key, or sigv4.credentials_file; the environment and the role of the machine are not used";

#[derive(Default)]
pub(super) struct SigV4 {
    region: Option<String>,
    /// The access key and its secret, which take precedence over the file.
    keys: Option<(String, Secret)>,
    /// A shared credentials file of AWS's tools.
    credentials_file: Option<String>,
    profile: Option<String>,
    role_arn: Option<String>,
    external_id: Option<String>,
}

impl SigV4 {
    pub(super) fn read(keys: &mut Keys<'_>) -> SigV4 {
        let access_key = keys.string("access_key");
        let secret_key = keys.secret("secret_key");
        if access_key.is_some() != secret_key.is_some() {
            keys.error("give both access_key and secret_key, or neither");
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
            keys.error("external_id needs role_arn");
        }
        if sigv4.region.as_ref().is_some_and(|region| !is_region(region)) {
            keys.error("`region` takes a name such as eu-west-1");
        }
        sigv4
    }

    pub(super) fn why_missing(&self) -> Option<&'static str> {
        (self.keys.is_none() && self.credentials_file.is_none()).then_some(MISSING)
    }

    /// Returns the configured region, or the region in the destination's ARN if none is configured.
    pub(super) fn region(&self, destination: &str) -> Result<String, Verdict> {
        let of_arn = || {
            destination
                .strip_prefix("arn:")?
                .split(':')
                .nth(2)
                .map(str::to_owned)
        };
        let region = self.region.clone().or_else(of_arn);
        // The region is validated because it becomes part of a host name, and may come from a label.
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
        let url = endpoint("sts", region);
        let call = Call::assume_role(&url, region, role_arn, self.external_id.as_deref());
        let response =
            query_api::send(&call, sending, http, &own)
                .await
                .map_err(|verdict| match verdict {
                    // This request only assumes the role and publishes nothing, so it is safe to retry if its response
                    // is lost.
                    Verdict::Unknown(why) => Verdict::Later(why),
                    other => other,
                })?;
        Credentials::of_role(&response)
            .ok_or_else(|| Verdict::Later(format!("STS gave no credentials for {role_arn}")))
    }

    async fn of_profile(&self, sending: &Sending<'_>) -> Result<Credentials, Verdict> {
        let path = self
            .credentials_file
            .as_ref()
            .ok_or_else(|| Verdict::Never(MISSING.to_owned()))?;
        let profile = self.profile.as_deref().unwrap_or("default");
        let file = sending.transport.read_file(path).await?;
        Credentials::of_profile(&file, profile)
            .ok_or_else(|| Verdict::Later(format!("{path} has no keys for the profile {profile:?}")))
    }
}
