//! Expands a log filter, so that the targets of released versions keep their meaning when code moves to another crate.

/// The crates that `quorate_node` stands for in a filter: all in the folders `node` and `cli`.
const CRATES: &[&str] = &[
    "quorate_access",
    "quorate_admin",
    "quorate_agent",
    "quorate_alertmanagers",
    "quorate_analysis",
    "quorate_analysis_api",
    "quorate_api",
    "quorate_backend",
    "quorate_backup",
    "quorate_backup_store",
    "quorate_clean",
    "quorate_clean_service",
    "quorate_cli",
    "quorate_cluster",
    "quorate_config",
    "quorate_connections",
    "quorate_context",
    "quorate_controllers",
    "quorate_dashboard_format",
    "quorate_dashboards",
    "quorate_dashboards_api",
    "quorate_dev",
    "quorate_grpc",
    "quorate_http",
    "quorate_http_admin",
    "quorate_http_alerts",
    "quorate_http_logs",
    "quorate_http_mcp",
    "quorate_http_prometheus",
    "quorate_http_push",
    "quorate_http_server",
    "quorate_http_traces",
    "quorate_intake",
    "quorate_kafka",
    "quorate_logs",
    "quorate_metrics",
    "quorate_notifier",
    "quorate_operator",
    "quorate_peer",
    "quorate_pushgateway",
    "quorate_read",
    "quorate_record_groups",
    "quorate_records_api",
    "quorate_replica",
    "quorate_routing",
    "quorate_ruler",
    "quorate_ruler_api",
    "quorate_ruler_files",
    "quorate_runtime",
    "quorate_scrape",
    "quorate_scrape_discovery",
    "quorate_scrape_service",
    "quorate_server",
    "quorate_sockets",
    "quorate_terminal",
    "quorate_testbed",
    "quorate_traces",
    "quorate_transfer",
    "quorate_transport",
    "quorate_write",
];

/// The log targets of released versions, each with the target that its code has now.
const MOVED: &[(&str, &str)] = &[
    ("quorate_node::api", "quorate_api"),
    ("quorate_node::cli", "quorate_cli"),
    ("quorate_node::cluster", "quorate_cluster"),
    ("quorate_node::cluster", "quorate_controllers"),
    ("quorate_node::cluster_api", "quorate_admin"),
    ("quorate_node::cluster_api::audit", "quorate_cluster::audit"),
    ("quorate_node::collector", "quorate_agent"),
    ("quorate_node::config", "quorate_config"),
    ("quorate_node::grpc", "quorate_grpc"),
    ("quorate_node::grpc", "quorate_transport"),
    ("quorate_node::http", "quorate_http_server"),
    ("quorate_http::server", "quorate_http_server::server"),
    ("quorate_node::read", "quorate_read"),
    ("quorate_node::scrape", "quorate_scrape"),
    ("quorate_node::scrape", "quorate_scrape_discovery"),
    ("quorate_node::scraping", "quorate_scrape_service"),
    ("quorate_node::server", "quorate_access"),
    ("quorate_node::server", "quorate_connections"),
    ("quorate_node::shards", "quorate_replica"),
    ("quorate_node::sockets", "quorate_sockets"),
    ("quorate_node::watch", "quorate_ruler"),
    ("quorate_node::write", "quorate_write"),
    ("quorate_access", "quorate_connections"),
    ("quorate_cluster", "quorate_controllers"),
    ("quorate_cluster::locator", "quorate_cluster::peer_discovery"),
    ("quorate_cluster::starts", "quorate_cluster::incarnations"),
    ("quorate_node::bootstrap", "quorate_server::bootstrap"),
    ("quorate_node::database", "quorate_server::database"),
    ("quorate_node::grpc", "quorate_server::grpc"),
    ("quorate_node::node", "quorate_server::node"),
    ("quorate_node::own_metrics", "quorate_server::own_metrics"),
    ("quorate_node::own_spans", "quorate_server::own_spans"),
    ("quorate_node::server", "quorate_server::server"),
    ("quorate_node::settings", "quorate_server::settings"),
    ("quorate_cluster::roster", "quorate_cluster::member_list"),
    (
        "quorate_cluster::roster_keeper",
        "quorate_cluster::member_list_sync",
    ),
    (
        "quorate_cluster::groups::founding",
        "quorate_cluster::groups::bootstrap",
    ),
    (
        "quorate_backup::restore::founder",
        "quorate_backup::restore::bootstrap",
    ),
    ("quorate_record_groups", "quorate_traces"),
    ("quorate_record_groups::answer", "quorate_record_groups::read"),
    ("quorate_scrape", "quorate_scrape_discovery"),
    ("quorate_scrape::slots", "quorate_scrape::scrape_loop"),
    ("quorate_http::backend", "quorate_http_server::backend"),
    ("quorate_cli", "quorate_dev"),
    ("quorate_cli::dev", "quorate_dev"),
    ("quorate_collect", "quorate_agent"),
    ("quorate_port", "quorate_transport"),
    ("quorate_clean::pairs", "quorate_clean::deduplication"),
    ("quorate_watch", "quorate_ruler"),
];

/// Adds directives to a filter, so that `quorate_node` stands for the whole server, and an old target stands for the
/// target that replaced it.
///
/// The last directive for a target wins. So the more specific directives come later, and the original filter comes
/// last.
pub(super) fn of_all_crates(filter: &str) -> String {
    let directives = || filter.split(',').map(str::trim);
    let mut all = Vec::new();
    for rest in directives().filter_map(|directive| below(directive, "quorate_node")) {
        if !rest.starts_with("::") {
            all.extend(CRATES.iter().map(|name| format!("{name}{rest}")));
        }
    }
    for directive in directives() {
        let moved = |(old, new): &(&str, &str)| Some(format!("{new}{}", below(directive, old)?));
        all.extend(MOVED.iter().filter_map(moved));
    }
    all.push(filter.to_owned());
    all.join(",")
}

/// Returns the rest of `directive` after `target`, if it names `target` or one of its modules.
fn below<'a>(directive: &'a str, target: &str) -> Option<&'a str> {
    let rest = directive.strip_prefix(target)?;
    (rest.is_empty() || rest.starts_with(['=', ':', '['])).then_some(rest)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_list_has_every_crate_of_the_program() {
        let manifest = include_str!("../../../../Cargo.toml").lines();
        let ours = manifest.filter_map(|line| line.split_once(" = { path = \""));
        let mut crates: Vec<String> = ours
            .filter(|(_, path)| {
                path.starts_with("node/") || path.starts_with("cli/") || path.starts_with("cli\"")
            })
            .map(|(name, _)| name.replace('-', "_"))
            .collect();
        crates.sort();
        assert_eq!(CRATES, crates);
        for (old, new) in MOVED {
            let name = new.split("::").next().unwrap();
            assert!(CRATES.contains(&name), "{old} leads to {new}, which is no crate");
        }
    }

    #[test]
    fn released_names_reach_the_code_that_they_meant() {
        for (old, new) in [
            ("quorate_watch=debug", "quorate_ruler=debug"),
            ("quorate_watch::leader=trace", "quorate_ruler::leader=trace"),
            ("quorate_cluster::scrub=debug", "quorate_controllers::scrub=debug"),
            ("quorate_access=debug", "quorate_connections=debug"),
            ("quorate_port", "quorate_transport"),
            (
                "quorate_scrape::discovery=debug",
                "quorate_scrape_discovery::discovery=debug",
            ),
            ("quorate_collect=off", "quorate_agent=off"),
            (
                "quorate_node::cluster_api::limits=off",
                "quorate_admin::limits=off",
            ),
            (
                "quorate_node::cluster_api::audit=off",
                "quorate_admin::audit=off,quorate_cluster::audit=off",
            ),
        ] {
            assert_eq!(of_all_crates(old), format!("{new},{old}"));
        }
        // An old target name overrides the directive for the whole server, wherever it is in the filter.
        let all = of_all_crates("quorate_watch=warn,quorate_node=debug");
        assert!(all.find("quorate_ruler=debug").unwrap() < all.find("quorate_ruler=warn").unwrap());
    }

    #[test]
    fn the_server_is_all_of_its_crates() {
        assert_eq!(of_all_crates("info,rocksdb=debug"), "info,rocksdb=debug");
        let all = of_all_crates("info,quorate_node=debug,quorate_http=warn");
        assert!(all.starts_with("quorate_access=debug,") && all.contains(",quorate_write=debug,"));
        // The last directive for a target wins.
        assert!(
            all.ends_with("info,quorate_node=debug,quorate_http=warn"),
            "{all}"
        );
        assert_eq!(
            of_all_crates("quorate_node::cluster::meta=trace"),
            "quorate_cluster::meta=trace,quorate_controllers::meta=trace,quorate_node::cluster::meta=trace"
        );
    }
}
