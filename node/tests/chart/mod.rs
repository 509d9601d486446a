//! The Helm chart against Kubernetes's own API server and controllers, with real nodes. The test plays the kubelet.
//! `make test-conda` installs the programs and runs this.

mod control_plane;
mod gitops;
mod incidents;
mod kubelet;
mod namespaces;
mod programs;
mod real_kubelet;
mod release;
mod sandbox;
mod values;

use std::fs;
use std::sync::Arc;
use std::time::Instant;

use quorate_client::ClientBuilder;
use serde_json::Value;

use self::control_plane::{Api, NAMESPACE, zone_of};
use self::kubelet::{Kubelet, is_ready};
use self::programs::{command, run};
use self::release::{CHART, await_members, await_rollout, client, curl, helm_upgrade, host};
use self::sandbox::{claimed_dir, text};
use crate::support::commands::{output, succeeded};
use crate::support::load::Load;
use crate::support::{assert_contains, quorate, say, wait_for, wait_until};

const CONTROLLERS: &str =
    "statefulset,serviceaccount,disruption,garbagecollector,job,pvc-protection,root-ca-cert-publisher";
/// What the rolling upgrade changes.
const CHANGED_VALUES: &str = "
storage: {eraseRemoved: true}
config: {read: {max_concurrent: 21}}
rules: {watchdog: false, hosts: true}
limits: {retention: 30d, max_series: 5000000}
scrape: {global: {external_labels: {site: north}}}
receivers:
  config: {templates: ['*.tmpl'], route: {receiver: night-shift}, receivers: [{name: night-shift}]}
  templates: {team.tmpl: '{{ define \"team\" }}Team{{ end }}'}
";

#[test]
#[ignore = "needs programs from conda-forge: make test-conda"]
fn conda_the_chart_installs_upgrades_scales_and_replaces_volumes_under_load() {
    namespaces::run_in_own("chart::child_runs_the_chart");
}

#[test]
#[ignore = "another test starts it"]
fn child_runs_the_chart() {
    namespaces::enter();
    let began = Instant::now();
    let done = |step: &str| say(format_args!("{:.0?}: {step}", began.elapsed()));
    sandbox::prepare();
    let api = Api::start(CONTROLLERS);
    api.add_zoned_nodes();
    values::validate();
    done("validated");
    let release = Release::install(api);
    done("installed");
    release.keep_ca_in_gitops();
    release.replace_lost_ca();
    done("replaced the CA");
    let load = Load::start_with(release.client());
    release.refuse_typo();
    done("refused a typo");
    release.upgrade();
    done("upgraded right after a lost volume");
    release.scale();
    done("scaled to 5 and to 3");
    release.roll_back();
    done("rolled back to 5");
    for pod in [1, 4] {
        release.lose_volume(pod);
        release.await_members(&[1, 2, 3, 1004, 1005]);
    }
    load.finish();
    release.kubelet.exec("quorate-1", "cluster checksums");
    done("replaced two more volumes");
    release.lose_majority();
    done("lost the majority");
    release.lose_all_volumes();
    done("lost all volumes");
}

struct Release {
    api: Api,
    kubelet: Arc<Kubelet>,
    token: String,
}

impl Release {
    /// Installs the chart after a first attempt has failed, and follows its notes.
    fn install(api: Api) -> Release {
        let kubelet = Kubelet::start(api.clone());
        let mut mistyped = command("helm install --set config.shrads=3 quorate");
        assert!(!mistyped.arg(CHART).output().unwrap().status.success());
        let notes = output(command("helm upgrade --reset-values --timeout 10m quorate").arg(CHART));
        await_rollout();
        let commands = notes
            .lines()
            .filter_map(|line| line.split_once(" exec quorate-1 -- /usr/bin/quorate "));
        let printed: Vec<String> = commands
            .map(|(_, words)| kubelet.exec("quorate-1", words))
            .collect();
        output(command("sh -c").arg(notes.lines().find(|line| line.ends_with("> ca.crt")).unwrap()));
        let query = "/api/v1/query?query=1";
        assert!(curl("", query).ends_with("401"));
        assert!(curl(&format!("--user ann:{}", printed[0].trim()), query).ends_with("200"));
        assert!(curl(&format!("--oauth2-bearer {}", printed[1].trim()), query).ends_with("200"));
        assert!(kubelet.exec("quorate-1", "rules list").contains("Watchdog"));
        assert!(
            kubelet
                .exec("quorate-1", "dashboards list")
                .contains("quorate-hosts")
        );

        let token = kubelet
            .exec("quorate-1", "access token add test --role admin@*")
            .trim()
            .to_owned();
        let release = Release { api, kubelet, token };
        release.await_members(&[1, 2, 3]);
        let budget = format!("/apis/policy/v1/namespaces/{NAMESPACE}/poddisruptionbudgets/quorate");
        wait_for("a budget of one", || {
            (release.api.get(&budget)?["status"]["disruptionsAllowed"] == 1).then_some(())
        });
        release
    }

    fn recorded_cluster(&self) -> String {
        text(&self.api.get("configmaps/quorate").unwrap()["data"]["cluster-id"]).to_owned()
    }

    /// Checks that running the hook that creates the CA again keeps the existing CA. Argo CD can't see Secrets when it
    /// renders the chart, so it runs that hook at each sync.
    fn keep_ca_in_gitops(&self) {
        let ca = || self.api.get("secrets/quorate-authority").unwrap()["data"].take();
        let before = ca();
        let hooks = output(command("helm template --show-only templates/hooks.yaml quorate").arg(CHART));
        let names = ["\n  name: quorate-authority\n", "\n  name: quorate-proposed\n"];
        let needed = hooks
            .split("---")
            .filter(|object| names.iter().any(|name| object.contains(name)));
        fs::write("hook.yaml", needed.collect::<Vec<_>>().join("---")).unwrap();
        run("kubectl apply --filename hook.yaml");
        run("kubectl wait --for condition=complete --timeout 2m job/quorate-authority");
        run("kubectl delete --filename hook.yaml");
        assert_eq!(ca(), before);
    }

    /// Deletes the CA's Secret, and checks that an upgrade is then refused with advice to run a command. Then checks
    /// that with the CA from that command, an installation over the retained claims continues the same cluster. The
    /// release is reinstalled because the test's kubelet doesn't update the files of running pods.
    fn replace_lost_ca(&self) {
        let cluster = self.recorded_cluster();
        run("kubectl delete secret/quorate-authority");
        let refused = command("helm upgrade quorate").arg(CHART).output().unwrap();
        let error = String::from_utf8(refused.stderr).unwrap();
        let advice = error.split('`').nth(1).expect(&error);
        let program = quorate().get_program().to_str().unwrap().to_owned();
        output(command("sh -c").arg(advice.replacen("quorate", &program, 1)));
        // Helm's own `--wait` sometimes gives up at once, while the StatefulSet is still being deleted.
        run("helm uninstall --cascade foreground quorate");
        run("kubectl wait --for delete --timeout 2m statefulset/quorate");
        wait_until("the end of the release's objects", || {
            let kinds = "services,configmaps,secrets,serviceaccounts,poddisruptionbudgets,clusterroles,clusterrolebindings,\
                         validatingadmissionpolicies,validatingadmissionpolicybindings";
            run(&format!(
                "kubectl get {kinds} --output jsonpath={{..deletionTimestamp}}"
            ))
            .is_empty()
        });
        let notes = output(command("helm install --timeout 10m quorate").arg(CHART));
        await_rollout();
        output(command("sh -c").arg(notes.lines().find(|line| line.ends_with("> ca.crt")).unwrap()));
        self.await_members(&[1, 2, 3]);
        assert_eq!(self.recorded_cluster(), cluster);
    }

    /// Checks that after all volumes are lost, the empty pods don't bootstrap a new cluster until the value
    /// `allowBootstrap` permits it.
    fn lose_all_volumes(&self) {
        let restart = || {
            run("kubectl scale statefulset/quorate --replicas 0");
            run("kubectl delete pvc --all");
            run("kubectl scale statefulset/quorate --replicas 5");
        };
        restart();
        wait_until("pods that wait", || {
            curl("", "/-/ready").contains("allow_bootstrap")
        });
        let mut upgrade = command(
            "helm upgrade --reuse-values --force-conflicts --no-hooks --set allowBootstrap=true quorate",
        );
        output(upgrade.arg(CHART));
        // The test's kubelet gives the changed ConfigMap only to new pods.
        restart();
        await_rollout();
    }

    fn client(&self) -> ClientBuilder {
        client(&self.token)
    }

    /// Waits until these nodes are the members, each in its Node's zone.
    fn await_members(&self, ids: &[u64]) {
        await_members(&self.token, ids, zone_of);
    }

    fn uids(&self) -> [Value; 3] {
        [1, 2, 3].map(|pod| self.api.get(&format!("pods/quorate-{pod}")).unwrap()["metadata"]["uid"].take())
    }

    /// A misspelt key fails the upgrade before the StatefulSet changes.
    fn refuse_typo(&self) {
        let generation = || run("kubectl get statefulset/quorate --output jsonpath={.metadata.generation}");
        let before = generation();
        let mut upgrade = command("helm upgrade --reuse-values --set config.shrads=3 quorate");
        assert!(!upgrade.arg(CHART).output().unwrap().status.success());
        let log = output(command("sh -c").arg("cat quorate-prepare-*.log"));
        assert_contains!(log, "shrads");
        assert_eq!(generation(), before);
    }

    /// Checks that an upgrade waits for a pod that has lost its volume, restarts one pod at a time, keeps the CA, and
    /// applies the new settings.
    fn upgrade(&self) {
        let authority = || self.api.get("secrets/quorate-authority").unwrap()["data"].take();
        let before = authority();
        let uids = self.uids();
        self.kubelet.take_fewest_ready();
        fs::write("values.yaml", CHANGED_VALUES).unwrap();
        self.delete_with_volume(1);
        helm_upgrade("--values values.yaml");
        assert_eq!(self.kubelet.take_fewest_ready(), 2);
        assert!(self.uids().iter().all(|uid| !uids.contains(uid)));
        assert_eq!(authority(), before);
        for (words, expected) in [
            ("alerts config show", "night-shift"),
            ("scrape show", "north"),
            ("cluster limits show", "5000000"),
            ("rules list", "hosts.yml"),
        ] {
            let shown = self.kubelet.exec("quorate-2", words);
            assert!(
                shown.contains(expected) && !shown.contains("Watchdog"),
                "{words}: {shown}"
            );
        }
    }

    /// Scales up and down, and checks that none of the pods that stay is restarted.
    fn scale(&self) {
        let uids = self.uids();
        helm_upgrade("--set replicas=5");
        self.await_members(&[1, 2, 3, 4, 5]);
        helm_upgrade("--set replicas=3");
        self.await_members(&[1, 2, 3]);
        assert_eq!(self.uids(), uids);
    }

    /// Rolls the release back to five pods. The pods of the removed nodes return with their old volumes, and must join
    /// as new nodes.
    fn roll_back(&self) {
        let old = claimed_dir(&self.api.get("persistentvolumeclaims/data-quorate-4").unwrap()).join("node-4");
        assert!(old.join("IDENTITY").exists());
        run("helm rollback quorate --timeout 10m");
        await_rollout();
        self.await_members(&[1, 2, 3, 1004, 1005]);
        wait_until("the old data to be erased", || !old.exists());
    }

    /// Deletes a pod with its claim, and returns the UID that the pod had.
    fn delete_with_volume(&self, pod: u64) -> String {
        let old = self.api.get(&format!("pods/quorate-{pod}")).unwrap();
        run(&format!(
            "kubectl delete --wait=false pvc/data-quorate-{pod} pod/quorate-{pod}"
        ));
        text(&old["metadata"]["uid"]).to_owned()
    }

    fn lose_volume(&self, pod: u64) {
        let claim = || {
            claimed_dir(
                &self
                    .api
                    .get(&format!("persistentvolumeclaims/data-quorate-{pod}"))
                    .unwrap(),
            )
        };
        let volume = claim();
        let uid = self.delete_with_volume(pod);
        wait_for("the new pod", || {
            let new = self.api.get(&format!("pods/quorate-{pod}"));
            new.filter(|new| new["metadata"]["uid"] != uid && is_ready(new))
        });
        assert_ne!(claim(), volume);
    }

    /// Checks that the last pod stays ready without a majority, so that the web UI can be opened. If it loses its
    /// volume too, it waits for all other pods instead of bootstrapping.
    fn lose_majority(&self) {
        run(&format!(
            "kubectl annotate namespace {NAMESPACE} quorate/allow-scale-down=quorate"
        ));
        wait_until("the policy to allow it", || {
            succeeded(&mut command("kubectl scale statefulset/quorate --replicas 1")).is_some()
        });
        let says = |reason: &str| wait_until(reason, || curl("", "/-/ready").contains(reason));
        says(quorate_http::NO_QUORUM);
        let pod = self.api.get("pods/quorate-1").unwrap();
        assert!(
            curl(
                "",
                text(&pod["spec"]["containers"][0]["readinessProbe"]["httpGet"]["path"])
            )
            .ends_with("200")
        );
        self.delete_with_volume(1);
        says(&format!("node 5 at {}", host(5)));
    }
}
