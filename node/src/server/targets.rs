//! Which parts of the program a filter of the log means.

/// The crates beside `quorate_node` that make up the server, and their names as modules of it, which filters may have.
const PARTS: [(&str, &str); 14] = [
    ("quorate_access", "server"),
    ("quorate_api", "api"),
    ("quorate_cli", "cli"),
    ("quorate_cluster", "cluster"),
    ("quorate_agent", "collector"),
    ("quorate_config", "config"),
    ("quorate_grpc", "grpc"),
    ("quorate_http", "http"),
    ("quorate_read", "read"),
    ("quorate_replica", "shards"),
    ("quorate_scrape", "scrape"),
    ("quorate_sockets", "sockets"),
    ("quorate_ruler", "watch"),
    ("quorate_write", "write"),
];

/// The same filter, in which `quorate_node` means the whole server. What is said of a part by name counts more.
pub(super) fn of_all_crates(filter: &str) -> String {
    let mut all = Vec::new();
    for one in filter.split(',') {
        let Some(rest) = one.trim().strip_prefix("quorate_node") else {
            continue;
        };
        for (part, module) in PARTS {
            let of_module = rest.strip_prefix("::").and_then(|rest| rest.strip_prefix(module));
            match of_module {
                Some(rest) if rest.is_empty() || rest.starts_with(['=', ':']) => {
                    all.push(format!("{part}{rest}"))
                }
                None if rest.is_empty() || rest.starts_with('=') => all.push(format!("{part}{rest}")),
                _ => {}
            }
        }
    }
    all.push(filter.to_owned());
    all.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_is_all_of_its_crates() {
        assert_eq!(of_all_crates("info,rocksdb=debug"), "info,rocksdb=debug");
        let all = of_all_crates("info,quorate_node=debug,quorate_http=warn");
        assert!(all.starts_with("quorate_access=debug,") && all.contains(",quorate_write=debug,"));
        // The last one counts.
        assert!(
            all.ends_with("info,quorate_node=debug,quorate_http=warn"),
            "{all}"
        );
        assert_eq!(
            of_all_crates("quorate_node::cluster::meta=trace"),
            "quorate_cluster::meta=trace,quorate_node::cluster::meta=trace"
        );
    }
}
