//! The operations that the manual describes, carried out under load.

use std::process::Command;

use super::{Installed, ROOT, clients, exec};
use crate::chart::programs::{command, run};
use crate::chart::release::{CHART, await_members, await_rollout, client, helm_upgrade};
use crate::support::commands::{output, refusal, succeeded};
use crate::support::load::Load;
use crate::support::{assert_contains, wait_for, wait_until};

/// The commit of 0.6.0. An upgrade from its chart crosses a format level, so it has to be finalized.
const RELEASE: &str = "83491e24";

impl Installed {
    fn await_members(&self, ids: &[u64]) {
        await_members(&self.token, ids, |_| String::new());
    }
}

fn pod_uids() -> String {
    run("kubectl get pods/quorate-1 pods/quorate-2 pods/quorate-3 --output jsonpath={.items[*].metadata.uid}")
}

#[test]
#[ignore = "another test starts it"]
fn child_changes_the_cluster_under_load() {
    let unpack = format!(r#"git -C "$0" archive {RELEASE} deploy/helm | tar --extract"#);
    output(Command::new("sh").args(["-ec", &unpack, ROOT]));
    let tag = std::env::var("RELEASED_TAG").unwrap();
    let quorate = Installed::new("deploy/helm/quorate", &format!("--set image.tag={tag}"));
    let load = Load::start_with(client(&quorate.token));

    run(&format!(
        "kubectl create secret generic client --from-literal token={} --from-literal roles=read@default",
        clients::TOKEN
    ));
    output(
        command("helm upgrade --reset-values --wait --timeout 10m --set credentials={client} quorate")
            .arg(CHART),
    );
    await_rollout();
    exec("cluster finalize");
    quorate.done("upgraded from the released chart");
    clients::follow_the_recipes(&quorate);
    quorate.done("served the clients");

    let uids = pod_uids();
    helm_upgrade("--set replicas=5");
    quorate.await_members(&[1, 2, 3, 4, 5]);
    assert_contains!(
        refusal(&mut command("kubectl scale statefulset/quorate --replicas 2")),
        "without draining them"
    );
    helm_upgrade("--set replicas=3");
    quorate.await_members(&[1, 2, 3]);
    quorate.done("scaled to 5 and to 3");

    helm_upgrade("--set storage.size=60Gi");
    let size = "jsonpath={..resources.requests.storage}";
    assert_eq!(
        run(&format!(
            "kubectl get statefulset/quorate pvc/data-quorate-2 --output {size}"
        )),
        "60Gi 60Gi"
    );
    assert_eq!(pod_uids(), uids);
    quorate.done("enlarged the volumes");

    let volume =
        || run("kubectl get pvc/data-quorate-2 --ignore-not-found --output jsonpath={.spec.volumeName}");
    let old = volume();
    exec("cluster can-stop 2");
    run("kubectl delete --wait=false pvc/data-quorate-2 pod/quorate-2");
    wait_until("another volume", || ![&*old, ""].contains(&&*volume()));
    run("kubectl wait --for condition=ready --timeout 5m pod/quorate-2");
    quorate.await_members(&[1, 2, 3]);
    quorate.done("replaced a volume");

    // The survivor may lack the last writes that the other nodes acknowledged, so the load ends before those nodes are
    // deleted.
    let acknowledged = load.finish();
    exec("cluster checksums");
    run("kubectl delete statefulset/quorate --cascade=orphan");
    run("kubectl delete pod/quorate-2 pod/quorate-3 pvc/data-quorate-2 pvc/data-quorate-3");
    wait_for("the recovery", || {
        succeeded(&mut command(
            "kubectl exec quorate-1 -- /usr/bin/quorate cluster recover --lost 2,3 --dry-run",
        ))
    });
    exec("cluster recover --lost 2,3 --yes");
    helm_upgrade("--wait --set storage.size=70Gi");
    quorate.await_members(&[1, 1002, 1003]);
    assert_eq!(
        run(&format!("kubectl get pvc/data-quorate-1 --output {size}")),
        "70Gi"
    );
    assert_eq!(
        quorate.value("sum(count_over_time(rounds[1h]))").unwrap(),
        acknowledged as f64
    );
    quorate.done(&format!("recovered all {acknowledged} samples from one survivor"));
}
