//! The clients of buckets, and their credentials.
//!
//! Without credentials, `object_store` asks the cloud's metadata service. So no client is built without them, unless
//! `store.instance_credentials` allows that.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::{BackoffConfig, ObjectStore, RetryConfig};
use quorate_config::{Provider, StoreConfig};
use quorate_fault::mutant;
use serde::Deserialize;

use crate::connector::Connector;
use crate::error::StoreError;

const S3_KEY: &str = "AWS_ACCESS_KEY_ID";
const S3_SECRET: &str = "AWS_SECRET_ACCESS_KEY";
const S3_TOKEN: &str = "AWS_SESSION_TOKEN";
const S3_ENDPOINTS: [&str; 2] = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"];
const S3_REGIONS: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];
/// The options that some buckets require for requests. The library's configuration keys have the same names.
const S3_OPTIONS: [&str; 3] = [
    "AWS_SERVER_SIDE_ENCRYPTION",
    "AWS_SSE_KMS_KEY_ID",
    "AWS_VIRTUAL_HOSTED_STYLE_REQUEST",
];
const GCS_FILE: &str = "GOOGLE_APPLICATION_CREDENTIALS";
const AZURE_ACCOUNT: &str = "AZURE_STORAGE_ACCOUNT_NAME";
const AZURE_KEY: &str = "AZURE_STORAGE_ACCOUNT_KEY";
const AZURE_SAS: &str = "AZURE_STORAGE_SAS_TOKEN";

/// Reads an environment variable.
pub(crate) type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

struct Settings<'a> {
    config: &'a StoreConfig,
    environment: Environment<'a>,
    bucket: &'a str,
    connector: Connector,
    retry: RetryConfig,
}

/// How persistently a failed request is retried.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retries {
    /// The pauses add up to 10 s at least, and to about 25 s on average.
    Many,
    /// The pauses add up to less than 2 s, so that a query fails with the server's error instead of a timeout.
    Few,
}

impl Retries {
    fn config(self) -> RetryConfig {
        let (max_retries, init_backoff, max_backoff) = match self {
            Retries::Many if mutant!("store_retries_end_early") => (1, 1_000, 5_000),
            // Wait at least a second, because GCS and R2 allow only one write per second to the same object.
            Retries::Many => (10, 1_000, 5_000),
            Retries::Few => (4, 50, 500),
        };
        RetryConfig {
            max_retries,
            retry_timeout: Duration::from_secs(90),
            backoff: BackoffConfig {
                init_backoff: Duration::from_millis(init_backoff),
                max_backoff: Duration::from_millis(max_backoff),
                base: 2.0,
            },
        }
    }
}

/// Creates the client of a bucket, without sending a request.
pub(crate) fn connect(
    config: &StoreConfig,
    (provider, bucket): (Provider, &str),
    environment: Environment<'_>,
    retries: Retries,
) -> Result<Arc<dyn ObjectStore>, StoreError> {
    let endpoint = &config.endpoint;
    let is_url = endpoint.starts_with("https://") || endpoint.starts_with("http://");
    // Refuse a password in the endpoint, because error messages quote the URLs of requests.
    if !(endpoint.is_empty() || is_url) || endpoint.contains('@') {
        let what =
            "the endpoint of the store must begin with https:// or http://, and have no user or password";
        return Err(StoreError::Config(what.into()));
    }
    let settings = Settings {
        config,
        environment,
        bucket,
        connector: Connector::new(config.http_config_file.as_deref())?,
        retry: retries.config(),
    };
    match provider {
        Provider::S3 => settings.s3(),
        Provider::Gcs => settings.gcs(),
        Provider::Azure => settings.azure(),
    }
}

fn built(client: object_store::Result<impl ObjectStore>) -> Result<Arc<dyn ObjectStore>, StoreError> {
    match client {
        Ok(client) => Ok(Arc::new(client)),
        Err(error) => Err(StoreError::Config(format!(
            "the settings of the store can't be used: {error}"
        ))),
    }
}

fn lacks(what: &str) -> StoreError {
    StoreError::Config(format!(
        "the store has no credentials; give {what}. To use those of this machine or pod, set store.instance_credentials"
    ))
}

/// A client with the credentials in one of Google's JSON files.
fn gcs_client_of(file: &Path) -> Result<GoogleCloudStorageBuilder, StoreError> {
    #[derive(Deserialize)]
    struct Credentials {
        r#type: Option<String>,
    }
    let wrong = |what: String| StoreError::Config(format!("the credentials of the store: {what}"));
    let text = quorate_config::read_file(file).map_err(|error| wrong(format!("{error:#}")))?;
    let client = GoogleCloudStorageBuilder::new();
    let path = file.display().to_string();
    // The parser's message is dropped, because it may quote a secret.
    let credentials: Credentials = serde_json::from_str(&text)
        .map_err(|_| wrong(format!("{path} is not JSON with the key of a service account")))?;
    match credentials.r#type.as_deref() {
        _ if mutant!("google_credential_type_ignored") => Ok(client.with_service_account_path(path)),
        None | Some("service_account") => Ok(client.with_service_account_path(path)),
        Some("authorized_user") => Ok(client.with_application_credentials(path)),
        Some(other) => Err(wrong(format!(
            "{path} has the type {other:?}, and only \"service_account\" and \"authorized_user\" are supported. Give the key \
             of a service account, or on Google Cloud, no file and store.instance_credentials"
        ))),
    }
}

impl Settings<'_> {
    fn variable(&self, name: &str) -> Option<String> {
        (self.environment)(name).filter(|value| !value.is_empty())
    }

    /// Returns the values of `names`. They come from the credentials file if there is one, and otherwise from the
    /// environment.
    fn credentials(&self, names: &[&'static str]) -> Result<BTreeMap<&'static str, String>, StoreError> {
        let Some(file) = &self.config.credentials_file else {
            return Ok(names
                .iter()
                .filter_map(|name| Some((*name, self.variable(name)?)))
                .collect());
        };
        let wrong = |what: String| StoreError::Config(format!("store.credentials_file: {what}"));
        let text = quorate_config::read_file(file).map_err(|error| wrong(format!("{error:#}")))?;
        let mut found = BTreeMap::new();
        for (number, line) in (1..).zip(text.lines().map(str::trim)) {
            // Skip section headers too, because AWS's credentials file begins with the name of a profile in brackets.
            if line.is_empty() || line.starts_with(['#', ';', '[']) {
                continue;
            }
            let (name, value) = line.split_once('=').unwrap_or_default();
            let name = name.trim_start_matches("export ").trim();
            let name = names.iter().find(|known| known.eq_ignore_ascii_case(name));
            let value = value.split(" #").next().unwrap_or_default();
            let value = value.trim().trim_matches(['"', '\'']).to_owned();
            if value.chars().any(|c| c.is_control() || "“”‘’".contains(c)) {
                return Err(wrong(format!(
                    "{}:{number}: the value has a control character or a curly quote; remove it",
                    file.display()
                )));
            }
            if name.is_none_or(|name| found.insert(*name, value).is_some()) {
                let file = file.display();
                let names = names.join(", ");
                return Err(wrong(format!(
                    "{file}:{number}: expected NAME=VALUE, once at most for each of {names}, and so one profile"
                )));
            }
        }
        found.retain(|_, value| !value.is_empty());
        Ok(found)
    }

    fn s3(self) -> Result<Arc<dyn ObjectStore>, StoreError> {
        let mut given = self.credentials(&[S3_KEY, S3_SECRET, S3_TOKEN])?;
        let mut client = match (given.remove(S3_KEY), given.remove(S3_SECRET)) {
            (Some(key), Some(secret)) => AmazonS3Builder::new()
                .with_access_key_id(key)
                .with_secret_access_key(secret),
            (None, None) if self.config.instance_credentials => AmazonS3Builder::from_env(),
            _ => {
                return Err(lacks(&format!(
                    "{S3_KEY} and {S3_SECRET} in store.credentials_file or the environment"
                )));
            }
        };
        if let Some(token) = given.remove(S3_TOKEN) {
            client = client.with_token(token);
        }
        let region = Some(self.config.region.clone()).filter(|region| !region.is_empty());
        if let Some(region) = region.or_else(|| S3_REGIONS.iter().find_map(|name| self.variable(name))) {
            client = client.with_region(region);
        }
        let endpoint = Some(self.config.endpoint.clone()).filter(|endpoint| !endpoint.is_empty());
        if let Some(endpoint) = endpoint.or_else(|| S3_ENDPOINTS.iter().find_map(|name| self.variable(name)))
        {
            client = client.with_config(AmazonS3ConfigKey::S3Endpoint, endpoint);
        }
        for name in S3_OPTIONS {
            if let Some((key, value)) = name.to_lowercase().parse().ok().zip(self.variable(name)) {
                client = client.with_config(key, value);
            }
        }
        // A bucket with Object Lock accepts no object without a checksum.
        let client = client.with_checksum_algorithm(Checksum::SHA256);
        let client = client.with_bucket_name(self.bucket).with_retry(self.retry);
        built(client.with_http_connector(self.connector).build())
    }

    fn gcs(self) -> Result<Arc<dyn ObjectStore>, StoreError> {
        let file = self.config.credentials_file.clone();
        let mut client = match file.or_else(|| self.variable(GCS_FILE).map(PathBuf::from)) {
            Some(file) => gcs_client_of(&file)?,
            None if self.config.instance_credentials => GoogleCloudStorageBuilder::new(),
            None => {
                return Err(lacks(&format!(
                    "the key of a service account as store.credentials_file or {GCS_FILE}"
                )));
            }
        };
        if !self.config.endpoint.is_empty() {
            client = client.with_base_url(self.config.endpoint.trim_end_matches('/'));
        }
        // Delete objects one by one, because the library doesn't retry a deletion that was throttled inside a batch.
        let client = client.with_disable_bulk_delete(true);
        let client = client.with_bucket_name(self.bucket).with_retry(self.retry);
        built(client.with_http_connector(self.connector).build())
    }

    fn azure(self) -> Result<Arc<dyn ObjectStore>, StoreError> {
        let mut given = self.credentials(&[AZURE_ACCOUNT, AZURE_KEY, AZURE_SAS])?;
        let lacks = || {
            lacks(&format!(
                "{AZURE_ACCOUNT}, and {AZURE_KEY} or {AZURE_SAS}, in store.credentials_file or the environment"
            ))
        };
        let account = given.remove(AZURE_ACCOUNT).ok_or_else(lacks)?;
        let mut client = match (given.remove(AZURE_KEY), given.remove(AZURE_SAS)) {
            (Some(key), _) => MicrosoftAzureBuilder::new().with_access_key(key),
            (None, Some(token)) => MicrosoftAzureBuilder::new().with_config(AzureConfigKey::SasKey, token),
            (None, None) if self.config.instance_credentials => MicrosoftAzureBuilder::from_env(),
            (None, None) => return Err(lacks()),
        };
        if !self.config.endpoint.is_empty() {
            client = client.with_endpoint(self.config.endpoint.clone());
        }
        let client = client.with_account(account).with_container_name(self.bucket);
        built(
            client
                .with_retry(self.retry)
                .with_http_connector(self.connector)
                .build(),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn refusal(config: &StoreConfig, provider: Provider) -> Option<String> {
        connect(config, (provider, "b"), &|_| None, Retries::Many)
            .err()
            .map(|error| error.to_string())
    }

    #[test]
    fn no_client_is_built_that_would_ask_for_instance_credentials() {
        for provider in [Provider::S3, Provider::Gcs, Provider::Azure] {
            let refusal = refusal(&StoreConfig::default(), provider).unwrap();
            assert!(refusal.contains("store.instance_credentials"), "{refusal}");
        }
    }

    #[test]
    fn a_google_credentials_file_is_used_or_refused_by_its_type() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let config = StoreConfig {
            credentials_file: Some(file.path().into()),
            ..StoreConfig::default()
        };
        let refusal_of = |text: &str| {
            std::fs::write(file.path(), text).unwrap();
            refusal(&config, Provider::Gcs)
        };
        let user =
            r#"{"type": "authorized_user", "client_id": "a", "client_secret": "b", "refresh_token": "c"}"#;
        assert_eq!(refusal_of(user), None);
        for kind in ["external_account", "impersonated_service_account"] {
            let refusal = refusal_of(&user.replace("authorized_user", kind)).unwrap();
            assert!(refusal.contains(kind), "{refusal}");
        }
        assert!(!refusal_of("\"hunter2\"").unwrap().contains("hunter2"));
    }

    #[test]
    fn the_region_and_the_options_come_from_variables() {
        let client_with = |variables: &[(&str, &str)]| {
            let all = [variables, &[(S3_KEY, "key"), (S3_SECRET, "secret")]].concat();
            let environment = |name: &str| Some(all.iter().find(|(set, _)| *set == name)?.1.to_owned());
            let client = connect(
                &StoreConfig::default(),
                (Provider::S3, "b"),
                &environment,
                Retries::Many,
            );
            format!("{:?}", client.unwrap())
        };
        let default = ("AWS_DEFAULT_REGION", "eu-north-1");
        assert!(client_with(&[default]).contains("s3.eu-north-1."));
        assert!(client_with(&[default, ("AWS_REGION", "eu-west-3")]).contains("s3.eu-west-3."));
        let plain = client_with(&[]);
        for (variables, expected) in [
            (&[(S3_OPTIONS[0], "AES256")][..], "x-amz-server-side-encryption"),
            (
                &[(S3_OPTIONS[0], "aws:kms"), (S3_OPTIONS[1], "k")],
                "aws-kms-key-id",
            ),
            (&[(S3_OPTIONS[2], "true")], "https://b.s3."),
        ] {
            assert!(
                client_with(variables).contains(expected) && !plain.contains(expected),
                "{expected}"
            );
        }
    }

    #[test]
    fn a_credentials_file_is_used_whole_or_refused_without_its_secrets() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let config = StoreConfig {
            credentials_file: Some(file.path().into()),
            ..StoreConfig::default()
        };
        let refusal_of = |text: &str, provider| {
            std::fs::write(file.path(), text).unwrap();
            refusal(&config, provider)
        };
        let profile = "[default]\r\naws_access_key_id = key\r\naws_secret_access_key = hunter2\r\n";
        assert_eq!(refusal_of(profile, Provider::S3), None);
        let azure = "export AZURE_STORAGE_ACCOUNT_NAME=a\nAZURE_STORAGE_ACCOUNT_KEY='aHVudGVyMg=='\n";
        assert_eq!(refusal_of(azure, Provider::Azure), None);
        for (text, expected) in [
            (profile.repeat(2), ":5: expected NAME=VALUE"),
            (profile.replace("hunter2", "“hunter2”"), ":3: the value has"),
            (profile.replace("hunter2", ""), "has no credentials"),
            ("hunter2\n".to_owned(), ":1: expected NAME=VALUE"),
            ("AWS_SECRET_ACCESS_KEY=hunter2\n".to_owned(), "has no credentials"),
        ] {
            let refusal = refusal_of(&text, Provider::S3).unwrap();
            assert!(
                refusal.contains(expected) && !refusal.contains("hunter2"),
                "{refusal}"
            );
        }
    }
}
