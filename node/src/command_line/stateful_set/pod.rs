//! The names of the pods of a StatefulSet.

use std::str::FromStr;

use quorate_cli::{MAX_PODS, pod_of};

pub(super) const HTTP_PORT: u16 = 7400;
pub(super) const GRPC_PORT: u16 = 7401;

/// A pod, by its name in the DNS: `SET-NUMBER.DOMAIN`.
#[derive(Debug, Clone)]
pub(super) struct Pod {
    set: String,
    pub number: u64,
    domain: String,
}

impl FromStr for Pod {
    type Err = String;

    fn from_str(host: &str) -> Result<Pod, String> {
        let read = || {
            let (name, domain) = host.split_once('.')?;
            let (set, number) = name.rsplit_once('-')?;
            Some(Pod {
                set: set.to_owned(),
                number: number
                    .parse()
                    .ok()
                    .filter(|number| (1..=MAX_PODS).contains(number))?,
                domain: domain.to_owned(),
            })
        };
        read().ok_or_else(|| format!("expected NAME-NUMBER.DOMAIN, with a number from 1 to {MAX_PODS}"))
    }
}

impl Pod {
    /// Returns the DNS name of the pod that runs `node`, in the same StatefulSet.
    pub(super) fn host_of(&self, node: u64) -> String {
        format!("{}-{}.{}", self.set, pod_of(node), self.domain)
    }

    /// Returns the gRPC address of the pod that runs `node`.
    pub(super) fn grpc_of(&self, node: u64) -> String {
        format!("{}:{GRPC_PORT}", self.host_of(node))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pod_knows_the_addresses_of_the_others() {
        let pod: Pod = "my-quorate-256.nodes.a-1.svc".parse().unwrap();
        assert_eq!(
            (pod.number, pod.grpc_of(2004)),
            (256, "my-quorate-4.nodes.a-1.svc:7401".into())
        );
        for host in [
            "quorate-0.nodes",
            "quorate-257.nodes",
            "quorate-1",
            "quorate.nodes-1",
        ] {
            assert!(host.parse::<Pod>().is_err(), "{host}");
        }
    }
}
