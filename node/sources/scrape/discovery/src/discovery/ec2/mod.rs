//! `ec2_sd_configs`: the instances of an account of AWS in one region.

mod api;
mod credentials;
mod error;
mod targets;
mod xml;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_aws::{Call, Credentials, endpoint, is_region};
use quorate_series::Labels;
use quorate_yaml::Fields;

use self::credentials::{Environment, Identity};
use self::error::Ec2Error;
use self::targets::{Region, Zones};
use super::discoverer::Discoverer;
use super::inventory::{Filter, Inventory, read_port};
use super::meta::text;
use crate::http_client::{HttpClient, blocking};
use crate::keys::{Keys as _, Reading};

/// The maximum number of instances that EC2 puts into a page.
const PAGE_INSTANCES: &str = "1000";
/// The maximum number of pages in one refresh. With filters, pages may be empty, so the size of the targets alone would
/// be no bound.
const MAX_PAGES: usize = 1_000;

pub(super) struct Ec2 {
    region: Option<String>,
    endpoint: Option<String>,
    client: HttpClient,
    identity: Identity,
    /// Whether the configuration is a local file of the process, as for an agent. Such a configuration may always use
    /// the process's own credentials.
    is_own_file: bool,
    /// The filters, as parameters of `DescribeInstances`.
    filters: BTreeMap<String, String>,
    port: String,
    /// The availability zones. They are requested at each refresh until one request succeeds.
    zones: Mutex<Option<Arc<Zones>>>,
    pub every: Duration,
    pub warnings: Vec<String>,
}

impl Ec2 {
    pub(super) fn read(fields: &mut Fields<'_>, reading: &Reading) -> Ec2 {
        let mut warnings = Vec::new();
        let region = Some(fields.text("region")).filter(|region| !region.is_empty());
        match &region {
            None => warnings.push("no `region` is given, and the instance metadata service isn't asked for it; set it here, or AWS_REGION on the nodes".into()),
            Some(region) if !is_region(region) => warnings.push(format!("nothing is found: {}", Ec2Error::InvalidRegion(region.clone()))),
            Some(_) => {}
        }
        let mut filters = BTreeMap::new();
        for (number, Filter { name, values }) in (1..).zip(Filter::read_all(fields)) {
            if values.is_empty() {
                fields.error(format!("the filter {name:?} needs `values`"));
            }
            filters.insert(format!("Filter.{number}.Name"), name);
            filters.extend(
                (1..)
                    .zip(values)
                    .map(|(at, value)| (format!("Filter.{number}.Value.{at}"), value)),
            );
        }
        let mut client = HttpClient::read(fields, reading);
        let http = &mut client.config;
        // Redirects are off, because a signature is valid for only one server, and the target of a redirect would see
        // the session's token.
        http.follow_redirects = false;
        let logins = [
            http.basic_auth.take().is_some(),
            http.authorization.take().is_some(),
            http.oauth2.take().is_some(),
            http.bearer_token.take().is_some(),
            http.bearer_token_file.take().is_some(),
        ];
        if logins.contains(&true) {
            warnings.push("the login for HTTP is ignored: requests to AWS are signed".into());
        }
        Ec2 {
            region,
            endpoint: api::read_url(fields, "endpoint", "https"),
            client,
            identity: Identity::read(fields, reading, &mut warnings),
            is_own_file: reading.allowed.is_none(),
            filters,
            port: read_port(fields),
            zones: Mutex::default(),
            every: fields.refresh_interval(60),
            warnings,
        }
    }

    pub(super) async fn find(&self, discoverer: &Discoverer) -> Result<Vec<Labels>, Ec2Error> {
        let environment =
            Environment::of_process(self.is_own_file || discoverer.options.allow_aws_credentials);
        let found = self.list(&environment, discoverer.options.max_body_bytes).await;
        if found.is_err() {
            self.identity.forget();
        }
        found
    }

    async fn list(&self, environment: &Environment, max_bytes: usize) -> Result<Vec<Labels>, Ec2Error> {
        let region = self
            .region
            .as_deref()
            .or(environment.region())
            .ok_or(Ec2Error::NoRegion)?;
        if !is_region(region) {
            return Err(Ec2Error::InvalidRegion(region.to_owned()));
        }
        let credentials = self
            .identity
            .credentials(environment, &self.client, region)
            .await?;
        let url = self.endpoint.clone().unwrap_or_else(|| endpoint("ec2", region));
        let call = |action: &str| Call {
            service: "ec2",
            region,
            url: &url,
            parameters: [
                ("Action".into(), action.into()),
                ("Version".into(), "2016-11-15".into()),
            ]
            .into(),
        };
        let shared = Arc::new(Region {
            region: region.to_owned(),
            port: self.port.clone(),
            zones: self
                .zones(&call("DescribeAvailabilityZones"), &credentials, max_bytes)
                .await,
        });
        let mut call = call("DescribeInstances");
        call.parameters.extend(self.filters.clone());
        call.parameters.insert("MaxResults".into(), PAGE_INSTANCES.into());
        let mut found = Inventory::new(max_bytes);
        for _ in 0..MAX_PAGES {
            let response = api::send(&self.client, &call, Some(&credentials), max_bytes).await?;
            let shared = shared.clone();
            let read = blocking(move || {
                let page = xml::parse(&response, "DescribeInstancesResponse")?;
                shared.add_targets(&page, &mut found)?;
                Ok::<_, Ec2Error>((found, text(&page, "/nextToken").into_owned()))
            });
            let token;
            (found, token) = read.await?;
            if token.is_empty() {
                return Ok(found.targets);
            }
            call.parameters.insert("NextToken".into(), token);
        }
        Err(Ec2Error::TooManyPages { max_pages: MAX_PAGES })
    }

    /// Returns the availability zones, or an empty map if the request fails. That is no error, because many IAM
    /// policies allow only `DescribeInstances`, and targets then just lack one label.
    async fn zones(&self, call: &Call<'_>, credentials: &Credentials, max_bytes: usize) -> Arc<Zones> {
        if let Some(known) = self.zones.lock().clone() {
            return known;
        }
        let response = api::send(&self.client, call, Some(credentials), max_bytes).await;
        match blocking(move || xml::parse(&response?, "DescribeAvailabilityZonesResponse")).await {
            Ok(response) => self
                .zones
                .lock()
                .insert(Arc::new(targets::zones(&response)))
                .clone(),
            Err(error) => {
                tracing::debug!(%error, "targets of EC2 have no __meta_ec2_availability_zone_id");
                Arc::default()
            }
        }
    }
}
