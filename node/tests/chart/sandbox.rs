//! Acts as a container runtime: gives each pod a network namespace, and each container a root file system like that of
//! the image.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::{FileExt as _, PermissionsExt as _, chown};
use std::path::{Path, PathBuf};
use std::process::Command;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use parking_lot::Mutex;
use serde_json::{Value, json};

use super::control_plane::{Api, BRIDGE, NAMESPACE, NETWORK};
use super::programs::{command, run};
use crate::support::commands::output;
use crate::support::{binary, wait_for};

const DEPLOY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../deploy");

/// The pods' entries in the file `hosts`, and the last byte of the last address that was assigned.
static HOSTS: Mutex<(BTreeMap<String, String>, u8)> = Mutex::new((BTreeMap::new(), 1));

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_else(|| panic!("{value} is no string"))
}

pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().map_or(&[], Vec::as_slice)
}

/// Lets the test itself resolve the names of pods, and gives it a private place for their network namespaces.
pub(super) fn prepare() {
    fs::write("hosts", "").unwrap();
    run("mount --bind hosts /etc/hosts");
    run("mount --types tmpfs none /run");
}

fn bind(from: &Path, to: &Path, options: &str) {
    fs::create_dir_all(if from.is_dir() { to } else { to.parent().unwrap() }).unwrap();
    if !from.is_dir() {
        File::create(to).unwrap();
    }
    output(command("mount --bind --options").arg(options).args([from, to]));
}

/// The directory that stands for the volume of a claim.
pub(super) fn claimed_dir(claim: &Value) -> PathBuf {
    Path::new("volumes").join(text(&claim["metadata"]["uid"]))
}

/// A pod that has its address and its volumes.
pub(super) struct Sandbox {
    pod: Value,
    pub ip: String,
    dir: PathBuf,
    network: String,
}

impl Sandbox {
    /// Creates the sandbox of a pod. Each pod gets a new address, as in a real cluster.
    pub(super) fn new(api: &Api, pod: Value) -> Sandbox {
        let mut hosts = HOSTS.lock();
        hosts.1 += 1;
        let ip = format!("{NETWORK}.{}", hosts.1);
        let network = format!("pod{}", hosts.1);
        run(&format!("ip netns add {network}"));
        run(&format!(
            "ip link add {network} master {BRIDGE} up type veth peer name eth0 netns {network}"
        ));
        for words in [
            "link set lo up",
            "link set eth0 up",
            &format!("address add {ip}/24 dev eth0"),
        ] {
            run(&format!("ip -netns {network} {words}"));
        }
        if let Some(subdomain) = pod["spec"]["subdomain"].as_str() {
            let service = api.get(&format!("services/{subdomain}")).unwrap();
            assert_eq!(service["spec"]["publishNotReadyAddresses"], true);
            let name = text(&pod["spec"]["hostname"]);
            hosts.0.insert(
                format!("{name}.{subdomain}.{NAMESPACE}.svc.cluster.local"),
                ip.clone(),
            );
            // The file is bind-mounted, so it has to be overwritten in place. The addresses are padded, so that the
            // file never gets shorter.
            let lines: Vec<String> = hosts
                .0
                .iter()
                .map(|(name, ip)| format!("{ip:15} {name}\n"))
                .collect();
            let file = File::options().write(true).open("hosts").unwrap();
            file.write_all_at(lines.concat().as_bytes(), 0).unwrap();
        }
        drop(hosts);
        let dir = Path::new("pods").join(&network);
        let sandbox = Sandbox {
            pod,
            ip,
            dir,
            network,
        };
        let spec = &sandbox.pod["spec"];
        let volumes = list(&spec["volumes"]).iter();
        let volumes: BTreeMap<_, _> = volumes
            .map(|volume| (text(&volume["name"]), sandbox.volume(api, volume)))
            .collect();
        for container in list(&spec["initContainers"])
            .iter()
            .chain(list(&spec["containers"]))
        {
            sandbox.make_root(container, &volumes);
        }
        sandbox
    }

    fn volume(&self, api: &Api, volume: &Value) -> PathBuf {
        let dir = match volume["persistentVolumeClaim"]["claimName"].as_str() {
            Some(name) => claimed_dir(&wait_for(name, || {
                let claim = api.get(&format!("persistentvolumeclaims/{name}"));
                claim.filter(|claim| claim["metadata"]["deletionTimestamp"].is_null())
            })),
            None => self.dir.join("volumes").join(text(&volume["name"])),
        };
        let group = self.pod["spec"]["securityContext"]["fsGroup"]
            .as_u64()
            .map(|id| id as u32);
        let give = |path: &Path, mode: u32| {
            chown(path, None, group).unwrap();
            fs::set_permissions(path, fs::Permissions::from_mode(mode)).unwrap();
        };
        fs::create_dir_all(&dir).unwrap();
        give(&dir, 0o2775);
        let mut files = self.files(api, volume);
        files.extend(
            list(&volume["projected"]["sources"])
                .iter()
                .flat_map(|source| self.files(api, source)),
        );
        for (name, bytes) in files {
            fs::write(dir.join(&name), bytes).unwrap();
            give(
                &dir.join(name),
                volume["secret"]["defaultMode"].as_u64().unwrap_or(0o644) as u32,
            );
        }
        dir
    }

    /// Returns the files that one source of a volume provides, such as a ConfigMap or a Secret.
    fn files(&self, api: &Api, source: &Value) -> Vec<(String, Vec<u8>)> {
        let entries = |path: String, decode: fn(&str) -> Vec<u8>| {
            let object = wait_for(&path, || api.get(&path));
            let data = object["data"].as_object().unwrap().iter();
            data.map(|(name, value)| (name.clone(), decode(text(value))))
                .collect()
        };
        if let Some(name) = source["configMap"]["name"].as_str() {
            let path = format!("configmaps/{name}");
            if source["configMap"]["optional"] == true && api.get(&path).is_none() {
                return Vec::new();
            }
            return entries(path, |text| text.into());
        }
        if let Some(name) = source["secret"]["secretName"].as_str() {
            let path = format!("secrets/{name}");
            if source["secret"]["optional"] == true && api.get(&path).is_none() {
                return Vec::new();
            }
            return entries(path, |text| BASE64_STANDARD.decode(text).unwrap());
        }
        if let Some(name) = source["serviceAccountToken"]["path"].as_str() {
            let path = format!(
                "serviceaccounts/{}/token",
                text(&self.pod["spec"]["serviceAccountName"])
            );
            let issued = api.send("POST", &path, &json!({"spec": {}})).unwrap();
            return vec![(name.into(), text(&issued["status"]["token"]).into())];
        }
        let items = list(&source["downwardAPI"]["items"]).iter();
        items
            .map(|item| (text(&item["path"]).into(), self.field(item).into()))
            .collect()
    }

    fn field(&self, source: &Value) -> &str {
        if source["fieldRef"]["fieldPath"] == "status.podIPs" {
            return &self.ip;
        }
        text(&source["fieldRef"]["fieldPath"])
            .split(['.', '[', ']', '\''])
            .filter(|key| !key.is_empty())
            .fold(&self.pod, |value, key| &value[key])
            .as_str()
            .unwrap()
    }

    fn root(&self, container: &Value) -> PathBuf {
        self.dir.join(text(&container["name"]))
    }

    /// Builds a container's root file system. The user root owns it, so the container can't write to it.
    fn make_root(&self, container: &Value, volumes: &BTreeMap<&str, PathBuf>) {
        let inside = |path: &str| self.root(container).join(path.trim_start_matches('/'));
        bind(&binary(), &inside("/usr/bin/quorate"), "ro");
        for path in [
            "/lib",
            "/lib64",
            "/proc",
            "/etc/hosts",
            "/dev/null",
            "/dev/urandom",
        ] {
            if Path::new(path).exists() {
                bind(Path::new(path), &inside(path), "ro");
            }
        }
        for folder in ["rules", "dashboards"] {
            let examples = inside("/usr/share/doc/quorate/examples");
            bind(&Path::new(DEPLOY).join(folder), &examples.join(folder), "ro");
        }
        for mount in list(&container["volumeMounts"]) {
            let options = if mount["readOnly"] == true { "ro" } else { "rw" };
            bind(
                &volumes[text(&mount["name"])],
                &inside(text(&mount["mountPath"])),
                options,
            );
        }
    }

    /// Returns a command that runs the image's entrypoint in a container, with these arguments.
    pub(super) fn command(&self, container: &Value, args: &[Value]) -> Command {
        let ids = &self.pod["spec"]["securityContext"];
        let mut command = command(&format!(
            "nsenter --net=/run/netns/{} unshare --root {} --wd {} --setuid {} --setgid {} /usr/bin/quorate",
            self.network,
            self.root(container).display(),
            container["workingDir"].as_str().unwrap_or("/"),
            ids["runAsUser"],
            ids["runAsGroup"],
        ));
        let mut variables = vec![
            ("PATH", std::env::var("PATH").unwrap()),
            ("KUBERNETES_SERVICE_HOST", format!("{NETWORK}.1")),
            ("KUBERNETES_SERVICE_PORT", "6443".into()),
        ];
        for variable in list(&container["env"]) {
            let value = variable["value"]
                .as_str()
                .unwrap_or_else(|| self.field(&variable["valueFrom"]));
            variables.push((text(&variable["name"]), value.into()));
        }
        for arg in args {
            let expand =
                |arg: String, (name, value): &(&str, String)| arg.replace(&format!("$({name})"), value);
            command.arg(variables.iter().fold(text(arg).to_owned(), expand));
        }
        command.env_clear().envs(variables);
        command
    }
}
