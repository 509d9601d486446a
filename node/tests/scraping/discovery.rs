//! Tests service discovery against mock servers. Relabelling drops every target, so no target is scraped.

use std::collections::BTreeMap;
use std::io::{Read as _, Write as _};
use std::net::TcpListener;
use std::net::UdpSocket;

use simple_dns::rdata::{A, RData, SRV};
use simple_dns::{CLASS, Name, Packet, PacketFlag, RCODE, ResourceRecord};

use super::*;
use crate::support::wait_until;

type Found = BTreeMap<String, String>;

pub(super) fn found(node: &Node) -> Vec<Found> {
    let all = data(node.http(), "/api/v1/targets", &[("state", "dropped")]);
    let targets = all["droppedTargets"].as_array().unwrap().iter();
    targets
        .map(|target| serde_json::from_value(target["discoveredLabels"].clone()).unwrap())
        .collect()
}

pub(super) fn await_addresses(node: &Node, wanted: &[&str]) {
    wait_until(&format!("{wanted:?}"), || {
        found(node).iter().map(|it| &it["__address__"]).eq(wanted)
    });
}

pub(super) fn start(source: &str, settings: &[(&str, &str)]) -> Node {
    let node = Node::start(settings);
    node.apply(&format!(
        "scrape_configs: [{{job_name: j, relabel_configs: [{{action: drop}}], {source}}}]"
    ));
    node
}

/// Compares with recorded labels, because Debian builds Prometheus without Kubernetes and Consul discovery.
/// `catalogs.txt` holds the labels that Prometheus 2.34 derived from the same responses.
#[test]
fn kubernetes_and_consul_give_the_labels_that_prometheus_gives() {
    const ADDED_SINCE: [&str; 4] = [
        "container_image",
        "container_id",
        "service_port_number",
        "endpointslice_label",
    ];
    let answers: Value = serde_json::from_str(include_str!("catalogs.json")).unwrap();
    let server = serve(move |path, head| {
        let needed = match path {
            "/api/v1/nodes" => "labelSelector=a%3Db",
            "/v1/catalog/services" => "x-consul-token: hush",
            "/v1/health/service/db" => "tag=prod",
            _ => "",
        };
        let body = if head.contains("watch=true") {
            String::new()
        } else {
            answers[path].to_string()
        };
        (
            if head.contains(needed) { 200 } else { 400 },
            "application/json",
            body,
        )
    });
    let node = Node::start(&[]);
    node.apply(&include_str!("catalogs.yml").replace("SERVER", &server));
    let recorded: Vec<&str> = include_str!("catalogs.txt").lines().collect();
    let targets = wait_for("all targets", || {
        Some(found(&node)).filter(|all| all.len() >= recorded.len())
    });
    let lines = targets.into_iter().map(|mut labels| {
        if labels.keys().any(|name| name.contains("endpoints")) {
            labels.remove("__meta_kubernetes_pod_container_init");
        }
        labels.retain(|name, _| !ADDED_SINCE.iter().any(|added| name.contains(added)));
        let meta = labels
            .iter()
            .filter_map(|(name, value)| Some(format!(" {}={value}", name.strip_prefix("__meta_")?)));
        format!("{}{}", labels["__address__"], meta.collect::<String>())
    });
    let mut lines: Vec<String> = lines.collect();
    lines.sort();
    assert_eq!(lines, recorded);
}

#[test]
fn kubernetes_is_listed_in_pages_watched_and_listed_again() {
    static STEP: Mutex<u8> = Mutex::new(0);
    let server = serve(|_, head| {
        let pod = |name: &str| json!({"metadata": {"name": name, "resourceVersion": "2"}, "spec": {"containers": [{}]}, "status": {"podIP": format!("{name}.invalid")}});
        let list = |name, next: &str| {
            json!({"metadata": {"resourceVersion": "1", "continue": next}, "items": [pod(name)]}).to_string()
        };
        let event = |kind: &str, name| format!("{}\n", json!({"type": kind, "object": pod(name)}));
        let body = match (*STEP.lock(), head.contains("watch=true")) {
            (3, _) => return (403, "application/json", String::new()),
            (2, true) => json!({"type": "ERROR", "object": {"code": 410}}).to_string(),
            (2, false) => list("d", ""),
            (1, true) if head.contains("resourceVersion=1") => {
                event("DELETED", "a") + &event("ADDED", "c") + &event("BOOKMARK", "x")
            }
            (_, true) => String::new(),
            _ if head.contains("continue=more") => list("b", ""),
            _ => list("a", "more"),
        };
        (200, "application/json", body)
    });
    let node = start(
        &format!("kubernetes_sd_configs: [{{role: pod, api_server: '{server}'}}]"),
        &[],
    );
    for pods in [
        &["a.invalid", "b.invalid"][..],
        &["b.invalid", "c.invalid"],
        &["d.invalid"],
    ] {
        await_addresses(&node, pods);
        *STEP.lock() += 1;
    }
    node.await_words("scrape targets", "/api/v1/pods: server returned HTTP status 403");
    assert_eq!(found(&node).len(), 1);
}

#[test]
fn what_kubernetes_refuses_costs_no_other_targets() {
    let server = serve(|path, head| {
        let namespace = path.split('/').nth(4).unwrap_or_default();
        let subsets =
            json!([{"addresses": [{"ip": format!("{namespace}.invalid")}], "ports": [{"port": 80}]}]);
        let endpoints = json!({"metadata": {"namespace": namespace, "name": "e"}, "subsets": subsets});
        let (status, items) = match (namespace, path.rsplit('/').next().unwrap()) {
            ("closed", _) | ("podless", "pods") | (_, "nodes") => (403, json!([])),
            // Unlike 403, this error is transient. The namespace must yield no targets yet, because their labels would
            // change once the pods can be listed.
            ("broken", "pods") => (500, json!([])),
            (_, "endpoints") => (200, json!([endpoints])),
            _ => (200, json!([])),
        };
        let list = (!head.contains("watch=true")).then(|| json!({"items": items}).to_string());
        (status, "application/json", list.unwrap_or_default())
    });
    let keys = "namespaces: {names: [broken, closed, open, podless]}, attach_metadata: {node: true}";
    let node = start(
        &format!("kubernetes_sd_configs: [{{role: endpoints, api_server: '{server}', {keys}}}]"),
        &[],
    );
    await_addresses(&node, &["open.invalid:80", "podless.invalid:80"]);
    for words in [
        "/api/v1/nodes, /api/v1/namespaces/closed/pods",
        "/podless/pods: server returned HTTP status 403",
        "/broken/pods: server returned HTTP status 500",
    ] {
        node.await_words("scrape targets", words);
    }
}

#[test]
#[ignore = "long: make test-long"]
fn a_kubeconfig_may_come_late_change_and_break() {
    const FILE: &str = "
current-context: c
contexts: [{name: c, context: {cluster: k, user: u}}]
clusters: [{name: k, cluster: {server: 'http://SERVER'}}]
users: [{name: u, user: {USER}}]
";
    // The server lists one pod, whose address shows which token the request had.
    let server = serve(|_, head| {
        let Some((_, token)) = head.lines().find_map(|line| line.split_once("Bearer ")) else {
            return (401, "application/json", String::new());
        };
        let pod = json!({"spec": {"containers": [{}]}, "status": {"podIP": format!("{token}.invalid")}});
        let body = if head.contains("watch=true") {
            String::new()
        } else {
            json!({"items": [pod]}).to_string()
        };
        (200, "application/json", body)
    });
    let node = start("kubernetes_sd_configs: [{role: pod, kubeconfig_file: kube}]", &[]);
    let write = |user: &str| node.write("kube", &FILE.replace("SERVER", &server).replace("USER", user));
    node.await_words("scrape targets", "kube: No such file");
    write("token: a");
    await_addresses(&node, &["a.invalid"]);
    node.write("token", "b\n");
    write("tokenFile: token");
    await_addresses(&node, &["b.invalid"]);
    write("exec: {command: login}");
    node.await_words("scrape targets", "`exec` is not supported");
    assert_eq!(found(&node).len(), 1);
}

#[test]
fn a_broken_file_keeps_its_targets_and_a_deleted_one_does_not() {
    let node = start(
        "file_sd_configs: [{files: ['*.json'], refresh_interval: 100ms}]",
        &[],
    );
    node.write("a.json", "\u{feff}[{\"targets\": [\"a.invalid\"]}]");
    await_addresses(&node, &["a.invalid"]);
    node.write("a.json", "[{");
    node.await_words("scrape targets", "a.json: line 1, column 2: no valid JSON");
    node.write("b.json", r#"[{"targets": ["b.invalid"], "labels": null}]"#);
    await_addresses(&node, &["a.invalid", "b.invalid"]);
    std::fs::remove_file(node.dir.path().join("a.json")).unwrap();
    await_addresses(&node, &["b.invalid"]);
}

#[test]
fn names_are_resolved_over_udp_and_tcp() {
    static CODE: Mutex<RCODE> = Mutex::new(RCODE::NoError);
    let answer = |question: &[u8], is_udp: bool| {
        let mut packet = Packet::parse(question).unwrap().into_reply();
        let name = packet.questions[0].qname.clone();
        let record = |data| ResourceRecord::new(name.clone(), CLASS::IN, 1, data);
        let target = Name::new("web.invalid").unwrap();
        match *CODE.lock() {
            _ if name.to_string() == "a.invalid" => {
                packet.answers.push(record(RData::A(A { address: 0x7f00_0002 })))
            }
            RCODE::NoError if is_udp => packet.set_flags(PacketFlag::TRUNCATION),
            RCODE::NoError => packet.answers.push(record(RData::SRV(SRV {
                priority: 1,
                weight: 1,
                port: 80,
                target,
            }))),
            code => *packet.rcode_mut() = code,
        }
        packet.build_bytes_vec_compressed().unwrap()
    };
    let (udp, tcp) = wait_for("a port for both", || {
        let tcp = TcpListener::bind("127.0.0.1:0").ok()?;
        Some((UdpSocket::bind(tcp.local_addr().ok()?).ok()?, tcp))
    });
    let server = tcp.local_addr().unwrap().to_string();
    let mut buffer = [0; 512];
    std::thread::spawn(move || {
        while let Ok((length, from)) = udp.recv_from(&mut buffer) {
            let _sent = udp.send_to(&answer(&buffer[..length], true), from);
        }
    });
    std::thread::spawn(move || {
        for mut stream in tcp.incoming().flatten() {
            let Ok(length @ 3..) = stream.read(&mut buffer) else {
                continue;
            };
            let answer = answer(&buffer[2..length], false);
            let _sent = stream.write_all(&[&[0, answer.len() as u8], &answer[..]].concat());
        }
    });
    let sources = "dns_sd_configs: [{names: [_http._tcp.invalid], refresh_interval: 200ms}, {names: [a.invalid.], type: A, port: 9}]";
    let node = start(sources, &[("QUORATE_SCRAPE_DNS_SERVER", &server)]);
    await_addresses(&node, &["web.invalid:80", "127.0.0.2:9"]);
    *CODE.lock() = RCODE::ServerFailure;
    node.await_words("scrape targets", "ServerFailure");
    assert_eq!(found(&node)[0]["__meta_dns_srv_record_target"], "web.invalid.");
    *CODE.lock() = RCODE::NameError;
    await_addresses(&node, &["127.0.0.2:9"]);
}
