//! Discovery of EC2 instances and Docker's containers, against mocks on loopback and on a socket in the test's folder.

use quorate_mocks::Incoming;

use super::discovery::found;
use super::*;
use crate::support::{assert_contains, wait_until};

/// Responds to a request. `mock` takes the text of the whole request, and returns the status and the body.
fn respond(incoming: Incoming, mock: impl Fn(&str) -> (u16, String)) -> Response {
    let Some(request) = incoming.blocking_read() else {
        return Response::hang_up();
    };
    let (status, body) = mock(&format!(
        "{}\n\n{}",
        request.head(),
        String::from_utf8_lossy(&request.body)
    ));
    Response::new(status, body).header("api-version", "1.47")
}

fn listen(mock: fn(&str) -> (u16, String)) -> String {
    quorate_mocks::listen(move |incoming| respond(incoming, mock)).to_string()
}

/// Returns the configuration of a job with this discovery source. The job's relabelling drops every target, so nothing
/// is scraped.
fn job(source: &str) -> String {
    format!("scrape_configs: [{{job_name: j, relabel_configs: [{{action: drop}}], {source}}}]")
}

/// Waits until there are `count` targets. Returns a line for each, with its address and the labels that begin with
/// `prefix`.
fn lines(node: &Node, prefix: &str, count: usize) -> Vec<String> {
    let targets = wait_for("the targets", || {
        Some(found(node)).filter(|all| all.len() == count)
    });
    let lines = targets.iter().map(|labels| {
        let meta = labels
            .iter()
            .filter_map(|(name, value)| Some(format!(" {}={value}", name.strip_prefix(prefix)?)));
        format!("{}{}", labels["__address__"], meta.collect::<String>())
    });
    let mut lines: Vec<_> = lines.collect();
    lines.sort();
    lines
}

fn docker(request: &str) -> (u16, String) {
    let containers = json!([
        {"Id": "a", "Names": ["/web"], "Image": "nginx", "ImageID": "sha256:1", "Labels": {"com.example/x": "y"},
         "HostConfig": {"NetworkMode": "front"},
         "Ports": [{"PrivatePort": 80, "PublicPort": 8080, "IP": "0.0.0.0", "Type": "tcp"}, {"PrivatePort": 53, "Type": "udp"}],
         "NetworkSettings": {"Networks": {
            "front": {"NetworkID": "f", "IPAddress": "", "GlobalIPv6Address": "2001:db8::2"},
            "back": {"NetworkID": "b", "IPAddress": "192.0.2.2"}, "absent": null}}},
        {"Id": "s", "Names": ["/side"], "Ports": null, "HostConfig": {"NetworkMode": "container:a"}, "NetworkSettings": {"Networks": {}}},
        {"Id": "h", "Names": ["/host"], "HostConfig": {"NetworkMode": "host"}, "NetworkSettings": {"Networks": {"host": {}}}},
        {"Id": "c", "Names": ["/circle"], "HostConfig": {"NetworkMode": "container:c"}},
        {"Id": "n", "Names": [], "NetworkSettings": {"Networks": {"host": {}}}},
    ]);
    let networks =
        json!([{"Id": "b", "Name": "back", "Scope": "local", "Internal": true, "Labels": {"a.b": "c"}}]);
    match request.split(' ').nth(1).unwrap() {
        "/_ping" => (200, "OK".into()),
        "/v1.47/networks" => (200, networks.to_string()),
        "/v1.47/containers/json?filters=%7B%22label%22%3A%7B%22a%3Db%22%3Atrue%7D%7D" => {
            (200, containers.to_string())
        }
        _ => (403, "hush".into()),
    }
}

#[test]
fn containers_are_found_by_a_socket_and_by_tcp() {
    let node = Node::start(&[]);
    let socket = node.dir.path().join("mock.sock");
    let source = |host: &str, more: &str| {
        job(&format!(
            "docker_sd_configs: [{{host: '{host}', refresh_interval: 200ms, {more}}}]"
        ))
    };
    let filters = "filters: [{name: label, values: [a=b]}]";
    node.apply(&source(&format!("unix://{}", socket.display()), filters));
    node.await_words("scrape targets", "mock.sock: No such file");
    quorate_mocks::listen_on_socket(&socket, |incoming| respond(incoming, docker));
    let back = "network_id=b network_ingress=false network_internal=true network_ip=192.0.2.2 network_label_a_b=c \
                network_name=back network_scope=local";
    assert_eq!(
        lines(&node, "__meta_docker_", 3),
        [
            format!(
                "192.0.2.2:80 container_id=a container_image=nginx container_image_id=sha256:1 container_label_com_example_x=y \
                     container_name=/web container_network_mode=front {back} port_private=80 port_public=8080 port_public_ip=0.0.0.0"
            ),
            format!(
                "192.0.2.2:80 container_id=s container_name=/side container_network_mode=container:a {back}"
            ),
            "localhost container_id=h container_name=/host container_network_mode=host".into(),
        ]
    );

    let host = format!("tcp://{}", listen(docker));
    node.apply(&source(
        &host,
        &format!("{filters}, match_first_network: false, port: 9, host_networking_host: h.invalid"),
    ));
    assert_eq!(
        lines(&node, "none", 5),
        [
            "192.0.2.2:80",
            "192.0.2.2:9",
            "[2001:db8::2]:80",
            "[2001:db8::2]:9",
            "h.invalid"
        ]
    );
    node.apply(&source(&host, ""));
    node.await_words(
        "scrape targets",
        "can't list the containers: server returned HTTP status 403",
    );

    let elsewhere = tempfile::tempdir().unwrap();
    node.write(
        "bad.yml",
        &source(&format!("unix://{}/mock.sock", elsewhere.path().display()), ""),
    );
    assert_contains!(node.run("scrape apply bad.yml").unwrap_err(), "scrape.folders");
}

const INSTANCES: &str = r#"<?xml version="1.0" encoding="UTF-8"?>
<DescribeInstancesResponse xmlns="http://ec2.amazonaws.com/doc/2016-11-15/">
  <reservationSet><item><ownerId>42</ownerId><groupSet/><instancesSet>
    <item>
      <instanceId>i-1</instanceId><imageId>ami-1</imageId><instanceState><code>16</code><name>running</name></instanceState>
      <privateDnsName>in.invalid</privateDnsName><dnsName>out.invalid</dnsName><instanceType>t3.nano</instanceType>
      <placement><availabilityZone>r-1a</availabilityZone></placement><platform>windows</platform>
      <subnetId>s-1</subnetId><vpcId>v-1</vpcId><privateIpAddress>192.0.2.1</privateIpAddress><ipAddress>203.0.113.1</ipAddress>
      <architecture>arm64</architecture><instanceLifecycle>spot</instanceLifecycle>
      <tagSet><item><key>aws:team</key><value>R &amp; D&#33;</value></item><item><key>empty</key><value/></item></tagSet>
      <networkInterfaceSet><item><subnetId>s-2</subnetId></item><item><subnetId>s-1</subnetId></item><item><subnetId>s-2</subnetId></item></networkInterfaceSet>
    </item>
    <item><instanceId>i-ended</instanceId></item>
  </instancesSet></item></reservationSet>
  <nextToken>a+b=</nextToken>
</DescribeInstancesResponse>"#;
const LAST_PAGE: &str = "<DescribeInstancesResponse><reservationSet><item><instancesSet><item>
  <instanceId>i-6</instanceId><vpcId>v-1</vpcId><networkInterfaceSet><item>
    <subnetId>s-3</subnetId><attachment><deviceIndex>1</deviceIndex></attachment><ipv6AddressesSet>
      <item><ipv6Address>2001:db8::1</ipv6Address><isPrimaryIpv6>false</isPrimaryIpv6></item>
      <item><ipv6Address>2001:db8::2</ipv6Address><isPrimaryIpv6>true</isPrimaryIpv6></item>
  </ipv6AddressesSet></item></networkInterfaceSet></item></instancesSet></item></reservationSet></DescribeInstancesResponse>";
const ZONES: &str = "<DescribeAvailabilityZonesResponse><availabilityZoneInfo><item><zoneName>r-1a</zoneName>\
                     <zoneId>r1-az2</zoneId></item></availabilityZoneInfo></DescribeAvailabilityZonesResponse>";

/// Mocks EC2, STS and the metadata service. An instance's `owner_id` shows which access key made the request. The
/// access key of an assumed role is `role-of-CALLER`.
fn aws(request: &str) -> (u16, String) {
    let has = |words: &str| request.contains(words);
    let key = request
        .split_once("Credential=")
        .and_then(|(_, rest)| rest.split('/').next())
        .unwrap_or_default();
    let role = |by: &str| {
        format!(
            "<AccessKeyId>role-of-{by}</AccessKeyId><SecretAccessKey>s</SecretAccessKey><SessionToken>t</SessionToken>"
        )
    };
    let is_temporary = key.starts_with("role-") || key == "machine";
    let body = match () {
        () if request.starts_with("PUT /latest/api/token") && has("ttl-seconds: ") => "session".into(),
        () if has("security-credentials/ ") && has("token: session") => "reader".into(),
        () if has("security-credentials/reader ") && has("token: session") => {
            json!({"AccessKeyId": "machine", "SecretAccessKey": "s", "Token": "t"}).to_string()
        }
        () if has("Action=AssumeRoleWithWebIdentity&")
            && has("RoleArn=pod&")
            && request.ends_with("Token=jwt") =>
        {
            role("pod")
        }
        () if has("Action=AssumeRole&") && has("ExternalId=x&RoleArn=arn&") && has("/r-1/sts/") => role(key),
        () if !has("/r-1/ec2/aws4_request")
            || key == "wrong"
            || is_temporary != has("x-amz-security-token: t") =>
        {
            return (401, "<Response><Errors><Error><Code>AuthFailure</Code><Message>hush</Message></Error></Errors></Response>".into());
        }
        () if has("Action=DescribeAvailabilityZones") && key == "ann" => ZONES.into(),
        () if has("Action=DescribeAvailabilityZones") => return (403, String::new()),
        () if has("Filter.1.Name=endless") => INSTANCES.into(),
        () if has("Filter.1.Name=empty") => {
            "<DescribeInstancesResponse><nextToken>a</nextToken></DescribeInstancesResponse>".into()
        }
        () if has("Filter.1.Name=deep") => format!("<DescribeInstancesResponse>{}", "<a>".repeat(5_000)),
        () if has("Filter.1.Name=cut") => INSTANCES[..INSTANCES.len() - 30].into(),
        () if has("NextToken=a%2Bb%3D") => LAST_PAGE.into(),
        () if has("Filter.1.Name=tag%3Aa&Filter.1.Value.1=b&Filter.1.Value.2=c+d&") => {
            INSTANCES.replace(">42<", &format!(">{key}<"))
        }
        () => return (400, String::new()),
    };
    (200, body)
}

const FILTERS: &str = "filters: [{name: 'tag:a', values: [b, c d]}]";

fn ec2(server: &str, keys: &str) -> String {
    job(&format!(
        "ec2_sd_configs: [{{endpoint: 'http://{server}', {keys}}}]"
    ))
}

fn await_owner(node: &Node, server: &str, keys: &str, owner: &str) {
    node.apply(&ec2(server, &format!("{FILTERS}, {keys}")));
    let is_owner = |name: &String| name == owner;
    wait_until(owner, || {
        found(node)
            .iter()
            .any(|it| it.get("__meta_ec2_owner_id").is_some_and(is_owner))
    });
}

#[test]
fn instances_are_listed_in_pages_with_their_labels() {
    let server = listen(aws);
    let node = Node::start(&[("QUORATE_SCRAPE_MAX_BODY_BYTES", "65536")]);
    let keys = "region: r-1, access_key: ann, secret_key: hush";
    await_owner(&node, &server, &format!("{keys}, port: 9100"), "ann");
    assert_eq!(
        lines(&node, "__meta_ec2_", 2),
        [
            "192.0.2.1:9100 ami=ami-1 architecture=arm64 availability_zone=r-1a availability_zone_id=r1-az2 instance_id=i-1 \
             instance_lifecycle=spot instance_state=running instance_type=t3.nano owner_id=ann platform=windows \
             primary_subnet_id=s-1 private_dns_name=in.invalid private_ip=192.0.2.1 public_dns_name=out.invalid \
             public_ip=203.0.113.1 region=r-1 subnet_id=,s-2,s-1, tag_aws_team=R & D! vpc_id=v-1",
            "[2001:db8::2]:9100 default_ipv6_address=2001:db8::2 instance_id=i-6 ipv6_addresses=,2001:db8::1,2001:db8::2, \
             primary_ipv6_addresses=,,2001:db8::2, region=r-1 subnet_id=,s-3, vpc_id=v-1",
        ]
    );
    assert!(!node.run("scrape show").unwrap().contains("hush"));
    for (filter, words) in [
        ("endless", "scrape.max_body_bytes=65536"),
        ("deep", "byte 123 of the answer: expected the XML"),
        ("empty", "more than 1000 pages"),
        ("cut", "expected the XML of a DescribeInstancesResponse"),
    ] {
        node.apply(&ec2(
            &server,
            &format!("{keys}, filters: [{{name: {filter}, values: [a]}}]"),
        ));
        node.await_words("scrape targets", words);
    }
    node.apply(&ec2(&server, &keys.replace("ann", "wrong")));
    node.await_words(
        "scrape targets",
        "DescribeInstances: server returned HTTP status 401 Unauthorized (AuthFailure)\n",
    );
}

const PROFILES: &str = "[default]\naws_access_key_id=usual\naws_secret_access_key=s\n[b]\naws_access_key_id=bob\naws_secret_access_key=s\n";

/// Starts a node that sees only the test's AWS variables and credential files.
fn start_with_environment(server: &str, settings: &[(&str, &str)]) -> Node {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).display().to_string();
    std::fs::write(path("profiles"), PROFILES).unwrap();
    std::fs::write(path("token"), "jwt\n").unwrap();
    let profiles = path("profiles");
    let token = path("token");
    let sts = format!("http://{server}");
    let own = [
        ("AWS_SHARED_CREDENTIALS_FILE", &*profiles),
        ("AWS_WEB_IDENTITY_TOKEN_FILE", &token),
        ("AWS_ENDPOINT_URL_STS", &sts),
        ("AWS_REGION", "r-1"),
        ("AWS_SECRET_ACCESS_KEY", "s"),
        ("AWS_ACCESS_KEY_ID", ""),
        ("AWS_SESSION_TOKEN", ""),
        ("AWS_ROLE_ARN", ""),
        ("AWS_PROFILE", ""),
        ("NO_PROXY", "127.0.0.1"),
    ];
    Node::start_in(dir, &[&own, settings].concat())
}

#[test]
fn the_credentials_of_a_node_are_used_only_if_it_allows_that() {
    static ASKED: Mutex<usize> = Mutex::new(0);
    let server = listen(|request| {
        *ASKED.lock() += 1;
        aws(request)
    });
    let node = start_with_environment(&server, &[("AWS_ACCESS_KEY_ID", "node")]);
    let machine = format!("instance_metadata_url: 'http://{server}'");
    for keys in ["", "profile: b", &machine] {
        node.apply(&ec2(&server, &format!("region: r-1, {keys}")));
        node.await_words("scrape targets", "own credentials may not be used");
        node.write("prometheus.yml", &ec2(&server, keys));
        assert_contains!(
            node.run("check scrape prometheus.yml").unwrap(),
            "no `region` is given"
        );
        node.run("scrape apply prometheus.yml").unwrap();
        node.await_words("scrape targets", "no region is known; set `region`");
    }
    assert_eq!(*ASKED.lock(), 0);
    let file = "region: r-1, credentials_file: profiles";
    await_owner(&node, &server, file, "usual");
    let role = format!("role_arn: arn, external_id: x, sts_endpoint: 'http://{server}'");
    await_owner(
        &node,
        &server,
        &format!("{file}, profile: b, {role}"),
        "role-of-bob",
    );
}

#[test]
fn credentials_come_from_the_environment_a_token_or_the_machine() {
    let server = listen(aws);
    let allowed = ("QUORATE_SCRAPE_ALLOW_AWS_CREDENTIALS", "true");
    let node = start_with_environment(&server, &[allowed, ("AWS_ACCESS_KEY_ID", "node")]);
    await_owner(&node, &server, "", "node");
    await_owner(&node, &server, "profile: b", "bob");
    await_owner(&node, &server, "role_arn: arn, external_id: x", "role-of-node");
    await_owner(
        &node,
        &server,
        &format!("instance_metadata_url: 'http://{server}'"),
        "machine",
    );
    let node = start_with_environment(&server, &[allowed, ("AWS_ROLE_ARN", "pod")]);
    await_owner(&node, &server, "", "role-of-pod");
}
