//! The labels of an instance.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;

use quorate_series::Labels;
use serde_json::Value;

use crate::discovery::inventory::{Inventory, InventoryTooLarge};
use crate::discovery::meta::{Meta, items, text};

/// The id of each availability zone, by its name.
pub(super) type Zones = HashMap<String, String>;

/// Parses the response to `DescribeAvailabilityZones`.
pub(super) fn zones(response: &Value) -> Zones {
    let zones = items(response, "/availabilityZoneInfo").iter();
    zones
        .map(|zone| (text(zone, "/zoneName").into(), text(zone, "/zoneId").into()))
        .collect()
}

/// What all instances of a source have in common.
pub(super) struct Region {
    pub region: String,
    pub port: String,
    pub zones: Arc<Zones>,
}

impl Region {
    /// Adds the targets of a response to `DescribeInstances`.
    pub(super) fn add_targets(&self, page: &Value, found: &mut Inventory) -> Result<(), InventoryTooLarge> {
        for reservation in items(page, "/reservationSet") {
            let instances = items(reservation, "/instancesSet").iter();
            instances
                .filter_map(|instance| self.target(reservation, instance))
                .try_for_each(|target| found.add(target))?;
        }
        Ok(())
    }

    /// Returns the labels of an instance, or `None` if it has no address, as after its termination.
    fn target(&self, reservation: &Value, instance: &Value) -> Option<Labels> {
        let mut meta = Meta::new("__meta_ec2_");
        meta.set("region", &self.region);
        meta.copy(reservation, &[("owner_id", "/ownerId")]);
        meta.copy(
            instance,
            &[
                ("ami", "/imageId"),
                ("architecture", "/architecture"),
                ("availability_zone", "/placement/availabilityZone"),
                ("instance_id", "/instanceId"),
                ("instance_lifecycle", "/instanceLifecycle"),
                ("instance_state", "/instanceState/name"),
                ("instance_type", "/instanceType"),
                ("platform", "/platform"),
                ("private_dns_name", "/privateDnsName"),
                ("private_ip", "/privateIpAddress"),
            ],
        );
        if let Some(id) = self.zones.get(&*text(instance, "/placement/availabilityZone")) {
            meta.set("availability_zone_id", id);
        }
        if instance.get("ipAddress").is_some() {
            meta.copy(
                instance,
                &[("public_ip", "/ipAddress"), ("public_dns_name", "/dnsName")],
            );
        }
        for tag in items(instance, "/tagSet") {
            meta.set(&format!("tag_{}", text(tag, "/key")), &text(tag, "/value"));
        }
        let ipv6 = instance
            .get("vpcId")
            .and_then(|_| describe_interfaces(&mut meta, instance));
        let ipv4 = instance["privateIpAddress"].as_str().filter(|ip| !ip.is_empty());
        Some(meta.at(ipv4.or(ipv6)?, &self.port))
    }
}

/// Sets the labels of an instance in a VPC, and returns the IPv6 address to use for it.
fn describe_interfaces<'a>(meta: &mut Meta, instance: &'a Value) -> Option<&'a str> {
    let mut subnets = Vec::new();
    let mut all = Vec::new();
    let mut primary = Vec::new();
    let mut seen = HashSet::new();
    for interface in items(instance, "/networkInterfaceSet") {
        let Some(subnet) = interface["subnetId"].as_str() else {
            continue;
        };
        if seen.insert(subnet) {
            subnets.push(subnet);
        }
        // A primary IPv6 address is listed at the index of its network device. Parsing the index as `u8` bounds the
        // length of the list.
        let index = text(interface, "/attachment/deviceIndex")
            .parse::<u8>()
            .map(usize::from);
        for entry in items(interface, "/ipv6AddressesSet") {
            let Some(address) = entry["ipv6Address"].as_str() else {
                continue;
            };
            all.push(address);
            if entry["isPrimaryIpv6"] == "true"
                && let Ok(index) = index
            {
                primary.resize(primary.len().max(index + 1), "");
                primary[index] = address;
            }
        }
    }
    meta.copy(
        instance,
        &[("vpc_id", "/vpcId"), ("primary_subnet_id", "/subnetId")],
    );
    meta.set("subnet_id", &format!(",{},", subnets.join(",")));
    for (name, addresses) in [("ipv6_addresses", &all), ("primary_ipv6_addresses", &primary)] {
        if !addresses.is_empty() {
            meta.set(name, &format!(",{},", addresses.join(",")));
        }
    }
    let default = primary
        .into_iter()
        .chain(all)
        .find(|address| !address.is_empty())?;
    meta.set("default_ipv6_address", default);
    Some(default)
}
