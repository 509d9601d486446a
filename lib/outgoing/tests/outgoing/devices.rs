//! Tests with certificates and servers made by OpenSSL, which is what devices use.

use std::io::{BufRead as _, BufReader};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use bytes::Bytes;
use http::Method;
use quorate_outgoing::{Client, HttpConfig, Request, encrypt};
use tempfile::TempDir;
use tokio::net::TcpStream;

use crate::server::request;

const CURVE: &str = "-newkey ec -pkeyopt ec_paramgen_curve:P-256";
const SHORT: &str = "-newkey rsa:1024";
const NAMED: &str = "-addext subjectAltName=IP:127.0.0.1";
const AUTHORITY: &str = "-addext basicConstraints=CA:TRUE";
const NO_AUTHORITY: &str = "-addext basicConstraints=CA:FALSE";
const SKIP: &str = "insecure_skip_verify: true";

fn openssl(folder: &Path, words: &str) -> Command {
    let mut command = Command::new("openssl");
    command.args(words.split_whitespace()).current_dir(folder);
    command
}

/// Writes `NAME.crt` and `NAME.key`. Without extensions the certificate is of version 1.
fn issue(folder: &TempDir, name: &str, signer: Option<&str>, options: &[&str]) {
    let signer = signer.map(|signer| format!("-CA {signer}.crt -CAkey {signer}.key"));
    let words = format!(
        "req -x509 -config /dev/null -nodes -days 2 -subj /CN={name} -keyout {name}.key -out {name}.crt {} {}",
        signer.unwrap_or_default(),
        options.join(" ")
    );
    let run = |more| {
        openssl(folder.path(), &format!("{words} {more}"))
            .output()
            .unwrap()
    };
    // Since OpenSSL 3.2, a certificate of version 1 needs an explicit option.
    let made = Some(run("-x509v1"))
        .filter(|made| made.status.success())
        .unwrap_or_else(|| run(""));
    assert!(made.status.success(), "{made:?}");
}

fn with_authority() -> TempDir {
    let folder = tempfile::tempdir().unwrap();
    let more = "-addext keyUsage=keyCertSign -addext 2.25.329800735698586629295641978511506172918=DER:05:00";
    issue(&folder, "ca", None, &[CURVE, AUTHORITY, more]);
    folder
}

struct Device<'a> {
    process: Child,
    address: String,
    folder: &'a Path,
}

impl Drop for Device<'_> {
    fn drop(&mut self) {
        self.process.kill().unwrap();
        self.process.wait().unwrap();
    }
}

impl<'a> Device<'a> {
    fn start(folder: &'a TempDir, name: &str, options: &str) -> Device<'a> {
        let words = format!(
            "s_server -www -accept 127.0.0.1:0 -cipher ALL:@SECLEVEL=0 -cert {name}.crt -key {name}.key {options}"
        );
        let mut command = openssl(folder.path(), &words);
        let mut device = Device {
            process: command
                .stdout(Stdio::piped())
                .stderr(Stdio::null())
                .spawn()
                .unwrap(),
            address: String::new(),
            folder: folder.path(),
        };
        let mut lines = BufReader::new(device.process.stdout.as_mut().unwrap()).lines();
        device.address = lines
            .find_map(|line| Some(line.ok()?.strip_prefix("ACCEPT ")?.to_owned()))
            .unwrap();
        device
    }

    /// Sends a request, and returns "up" or the error.
    async fn ask(&self, tls: &str) -> String {
        let config = HttpConfig::from_yaml(&format!("tls_config: {{{tls}}}")).unwrap();
        let request = Request {
            method: Method::GET,
            body: Bytes::new(),
            max_response_bytes: 1 << 20,
            ..request(&format!("https://{}/", self.address))
        };
        let asked = async { Client::new(&config, self.folder)?.send(request).await };
        asked
            .await
            .map_or_else(|error| error.to_string(), |_| "up".into())
    }

    async fn expect(&self, tls: &str, words: &str) {
        let said = self.ask(tls).await;
        assert!(
            if words == "up" {
                said == words
            } else {
                said.contains(words)
            },
            "{tls}: {said}"
        );
    }
}

#[tokio::test]
async fn what_cannot_be_verified_is_named_and_can_be_skipped() {
    let folder = with_authority();
    issue(&folder, "short-ca", None, &[SHORT, AUTHORITY]);
    for (signer, options, words) in [
        ("ca", &[CURVE][..], "X.509 version 1"),
        (
            "ca",
            &[CURVE, "-addext keyUsage=digitalSignature"],
            "subjectAltName",
        ),
        (
            "ca",
            &[CURVE, NAMED, "-addext 1.2.3.4=critical,DER:05:00"],
            "marked as critical",
        ),
        (
            "ca",
            &[CURVE, NAMED, "-addext extendedKeyUsage=clientAuth"],
            "serverAuth",
        ),
        (
            "ca",
            &[CURVE, NAMED, "-addext certificatePolicies=critical,1.2.3.4"],
            "certificatePolicies",
        ),
        ("ca", &[CURVE, NAMED, "-sha1"], "SHA-1"),
        (
            "ca",
            &[CURVE, NAMED, AUTHORITY],
            "(CA:TRUE), which is not supported for a server",
        ),
        ("ca", &[SHORT, NAMED], "its RSA key has 1024 bits"),
        ("short-ca", &[CURVE, NAMED], "authority's RSA key has 1024 bits"),
    ] {
        issue(&folder, "device", Some(signer), options);
        let device = Device::start(&folder, "device", "");
        for version in ["max_version: TLS12", "min_version: TLS13"] {
            device
                .expect(&format!("ca_file: {signer}.crt, {version}"), words)
                .await;
            device.expect(&format!("{SKIP}, {version}"), "up").await;
        }
    }
}

#[tokio::test]
async fn a_listed_certificate_stands_for_its_own_server_only() {
    let folder = with_authority();
    for (options, words) in [
        (&[CURVE, NAMED, AUTHORITY][..], "up"),
        (
            &[CURVE, NAMED, AUTHORITY, "-addext extendedKeyUsage=serverAuth"],
            "up",
        ),
        (
            &[CURVE, NAMED, AUTHORITY, "-addext extendedKeyUsage=clientAuth"],
            "serverAuth",
        ),
        (
            &[CURVE, NAMED, "-addext extendedKeyUsage=clientAuth"],
            "serverAuth",
        ),
        (
            &[CURVE, NAMED, "-addext 1.2.3.4=critical,DER:05:00"],
            "marked as critical",
        ),
        (
            &[CURVE, "-addext subjectAltName=DNS:other"],
            "isn't for 127.0.0.1",
        ),
        (&[CURVE], "X.509 version 1"),
        (&[CURVE, NAMED], "up"),
        (&[CURVE, NAMED, NO_AUTHORITY], "up"),
    ] {
        issue(&folder, "device", Some("ca"), options);
        Device::start(&folder, "device", "")
            .expect("ca_file: device.crt", words)
            .await;
    }
    for (signer, words) in [("ca", "no trusted authority"), ("device", "(CA:FALSE)")] {
        issue(&folder, "other", Some(signer), &[CURVE, NAMED]);
        Device::start(&folder, "other", "")
            .expect("ca_file: device.crt", words)
            .await;
    }
}

#[tokio::test]
async fn a_root_vouches_for_others_unless_it_says_that_it_does_not() {
    let folder = tempfile::tempdir().unwrap();
    for (options, words) in [
        (&[CURVE, NAMED][..], "up"),
        (&[CURVE, "-addext keyUsage=keyCertSign"], "up"),
        (
            &[
                CURVE,
                AUTHORITY,
                "-addext extendedKeyUsage=clientAuth -addext 1.2.3.4=critical,DER:05:00",
            ],
            "up",
        ),
        (&[CURVE, NO_AUTHORITY], "is no authority (CA:FALSE)"),
        (
            &[CURVE, "-addext keyUsage=digitalSignature"],
            "without keyCertSign",
        ),
        (
            &[CURVE, AUTHORITY, "-addext keyUsage=digitalSignature"],
            "without keyCertSign",
        ),
    ] {
        issue(&folder, "ca", None, options);
        issue(&folder, "device", Some("ca"), &[CURVE, NAMED]);
        Device::start(&folder, "device", "")
            .expect("ca_file: ca.crt", words)
            .await;
    }
}

#[tokio::test]
async fn path_length_of_a_root_and_key_usage_of_an_intermediate_are_not_checked() {
    let folder = tempfile::tempdir().unwrap();
    issue(
        &folder,
        "ca",
        None,
        &[CURVE, "-addext basicConstraints=CA:TRUE,pathlen:0"],
    );
    issue(
        &folder,
        "between",
        Some("ca"),
        &[CURVE, AUTHORITY, "-addext keyUsage=digitalSignature"],
    );
    issue(&folder, "device", Some("between"), &[CURVE, NAMED]);
    let device = Device::start(&folder, "device", "-cert_chain between.crt");
    device.expect("ca_file: ca.crt", "up").await;
}

#[tokio::test]
async fn authorities_and_clients_may_have_version_1() {
    let folder = tempfile::tempdir().unwrap();
    issue(&folder, "ca", None, &[CURVE]);
    issue(&folder, "device", Some("ca"), &[CURVE, NAMED]);
    issue(&folder, "us", Some("ca"), &["-newkey rsa:2048"]);
    issue(&folder, "short", Some("ca"), &[SHORT]);
    let locking = openssl(
        folder.path(),
        "pkey -in us.key -aes128 -passout pass:hush -out locked.key",
    )
    .status();
    assert!(locking.unwrap().success());
    let device = Device::start(&folder, "device", "-Verify 1 -verify_return_error -CAfile ca.crt");
    for (keys, words) in [
        ("cert_file: us.crt, key_file: us.key", "up"),
        ("cert_file: us.crt, key_file: us.key, max_version: TLS12", "up"),
        ("max_version: TLS12", "want a client certificate"),
        ("cert_file: us.crt, key_file: device.key", "don't fit together"),
        ("cert_file: us.crt, key_file: locked.key", "has a password"),
        ("cert_file: short.crt, key_file: short.key", "RSA with 2048"),
    ] {
        device.expect(&format!("ca_file: ca.crt, {keys}"), words).await;
    }
}

/// Kafka and mail use `encrypt` instead of the HTTP client, so both paths are tested.
#[tokio::test]
async fn old_ciphers_and_versions_are_named_in_every_protocol() {
    let folder = tempfile::tempdir().unwrap();
    issue(&folder, "device", None, &["-newkey rsa:2048"]);
    let config = HttpConfig::from_yaml(&format!("tls_config: {{{SKIP}}}"))
        .unwrap()
        .tls_config
        .unwrap();
    for (options, words) in [
        ("-tls1_2", "up"),
        ("-tls1_2 -cipher ECDHE-RSA-AES128-SHA", "no cipher in common"),
        ("-tls1_2 -cipher AES128-GCM-SHA256", "no cipher in common"),
        ("-groups P-384", "up"),
        ("-groups P-521", "no curve for key exchange"),
        ("-tls1_2 -groups P-521", "no curve for key exchange"),
        ("-tls1", "TLS 1.0"),
    ] {
        let device = Device::start(&folder, "device", options);
        device.expect(SKIP, words).await;
        let encrypted = encrypt(
            TcpStream::connect(&device.address).await.unwrap(),
            "127.0.0.1",
            &config,
        )
        .await;
        let said = encrypted.map_or_else(|error| error.to_string(), |_| "up".into());
        assert!(said.contains(words), "{options}: {said}");
    }
}
