//! `ec2_sd_configs`: the instances of an account of AWS in one region.

mod api;
mod credentials;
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
use self::targets::{Place, Zones};
use super::Seeker;
use super::inventory::{Filter, Inventory, read_port};
use super::meta::text;
use crate::http_client::{HttpClient, blocking};
use crate::keys::{Keys as _, Reading};

/// The most that EC2 puts into a page.
const PAGE_INSTANCES: &str = "1000";
/// With filters, pages may be empty, so the size of the targets alone would be no bound.
const MAX_PAGES: usize = 1_000;

pub(super) struct Ec2 {
    region: Option<String>,
    endpoint: Option<String>,
    client: HttpClient,
    identity: Identity,
    /// Whoever runs the program has written the configuration too, as for an agent.
    is_own_file: bool,
    /// As parameters of `DescribeInstances`.
    filters: BTreeMap<String, String>,
    port: String,
    /// Asked for until there is an answer.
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
            Some(region) if !is_region(region) => warnings.push(format!("nothing is found: {}", no_region(region))),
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
        // A signature is for one server, and the next one would see the session's token.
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

    pub(super) async fn find(&self, seeker: &Seeker) -> Result<Vec<Labels>, String> {
        let environment = Environment::of_process(self.is_own_file || seeker.options.allow_aws_credentials);
        let found = self.list(&environment, seeker.options.max_body_bytes).await;
        if found.is_err() {
            self.identity.forget();
        }
        found
    }

    async fn list(&self, environment: &Environment, max_bytes: usize) -> Result<Vec<Labels>, String> {
        let region = self.region.as_deref().or(environment.region()).ok_or(
            "no region is known; set `region`, or AWS_REGION together with scrape.allow_aws_credentials on the nodes",
        )?;
        if !is_region(region) {
            return Err(no_region(region));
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
        let place = Arc::new(Place {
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
            let answer = api::send(&self.client, &call, Some(&credentials), max_bytes).await?;
            let place = place.clone();
            let read = blocking(move || {
                let page = xml::parse(&answer, "DescribeInstancesResponse")?;
                place.add_targets(&page, &mut found)?;
                Ok::<_, String>((found, text(&page, "/nextToken").into_owned()))
            });
            let token;
            (found, token) = read.await?;
            if token.is_empty() {
                return Ok(found.targets);
            }
            call.parameters.insert("NextToken".into(), token);
        }
        Err(format!("the list of instances has more than {MAX_PAGES} pages"))
    }

    /// Many policies allow only `DescribeInstances`. Targets lack one label then.
    async fn zones(&self, call: &Call<'_>, credentials: &Credentials, max_bytes: usize) -> Arc<Zones> {
        if let Some(known) = self.zones.lock().clone() {
            return known;
        }
        let answer = api::send(&self.client, call, Some(credentials), max_bytes).await;
        match blocking(move || xml::parse(&answer?, "DescribeAvailabilityZonesResponse")).await {
            Ok(answer) => self
                .zones
                .lock()
                .insert(Arc::new(targets::zones(&answer)))
                .clone(),
            Err(error) => {
                tracing::debug!(error, "targets of EC2 have no __meta_ec2_availability_zone_id");
                Arc::default()
            }
        }
    }
}

fn no_region(text: &str) -> String {
    format!("expected a region such as eu-west-1, found {text:?}")
}
