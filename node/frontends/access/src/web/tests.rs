use std::process::Command;

use super::*;
use crate::Authority;

/// Each case has the text of a file, whether Prometheus accepts the file, and a part of Quorate's error message.
const FILES: &[(&str, bool, &str)] = &[
    ("", true, ""),
    ("tls_server_config:\n", true, ""),
    (
        "tls_server_config: {cert_file: tls.crt, key_file: tls.key}",
        true,
        "",
    ),
    (
        "tls_server_config: {cert_file: tls.crt}",
        false,
        "missing one of key",
    ),
    (
        "tls_server_config: {cert_file: tls.crt, key_file: other.key}",
        false,
        "other.key",
    ),
    (
        "tls_server_config: {cert_file: tls.crt, key_file: ca.crt}",
        false,
        "private key",
    ),
    (
        "tls_server_config: {cert_file: tls.crt, key_file: tls.key, client_ca_file: ca.crt}",
        false,
        "client_auth_type",
    ),
    (
        "tls_server_config: {cert_file: tls.crt, key_file: tls.key, client_ca_file: ca.crt, client_auth_type: RequireAndVerifyClientCert}",
        true,
        "",
    ),
    (
        "tls_server_config: {cert_file: tls.crt, key_file: tls.key, client_auth_type: RequestClientCert}",
        true,
        "",
    ),
    (
        "tls_server_config: {cert_file: tls.crt, key_file: tls.key, client_auth_type: Sometimes}",
        false,
        "Sometimes",
    ),
    (
        "tls_server_config: {cert_file: tls.crt, key_file: tls.key, min_version: TLS13, curve_preferences: [X25519, CurveP256]}",
        true,
        "",
    ),
    (
        "tls_server_config: {cert_file: tls.crt, key_file: tls.key, min_version: SSL3}",
        false,
        "SSL3",
    ),
    (
        "tls_server_config: {cert_file: tls.crt, key_file: tls.key, curve_preferences: [P1]}",
        false,
        "P1",
    ),
    (
        "tls_server_config: {cert_file: tls.crt, key_file: tls.key, cipher_suites: [TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256, TLS_RSA_WITH_AES_128_CBC_SHA]}",
        true,
        "",
    ),
    (
        "tls_server_config: {cert_file: tls.crt, key_file: tls.key, cipher_suites: [ROT13]}",
        false,
        "ROT13",
    ),
    ("tls_server_config: {certificate: tls.crt}", false, "certificate"),
    (
        "http_server_config: {http2: false, headers: {X-Frame-Options: deny, Strict-Transport-Security: max-age=1}}",
        true,
        "",
    ),
    (
        "http_server_config: {headers: {X-Frame-Options: maybe}}",
        false,
        "deny or sameorigin",
    ),
    ("http_server_config: {headers: {Server: me}}", false, "Server"),
    ("basic_auth_users: {ann: HASH}", true, ""),
    ("basic_auth_users: {ann: secret}", false, "bcrypt"),
    ("basic_auth_users:\n", true, ""),
    ("users: {ann: HASH}", false, "users"),
    ("[", false, ""),
];

/// Also checks that `promtool` gives the same verdict on each file.
#[test]
fn files_are_validated_as_by_prometheus() {
    let tmp = tempfile::tempdir().unwrap();
    let mut authority = Authority::new("c").unwrap();
    let issued = authority.node(1, &[], 1).unwrap();
    authority.save_issued(&issued, tmp.path()).unwrap();
    let hash = bcrypt::hash("secret", 4).unwrap();
    let has_promtool = Command::new("promtool").arg("--version").output().is_ok();
    assert!(
        has_promtool || std::env::var("QUORATE_TEST_REQUIRE").as_deref() != Ok("1"),
        "promtool is missing"
    );
    for (text, is_good, complaint) in FILES {
        let path = tmp.path().join("web.yml");
        std::fs::write(&path, text.replace("HASH", &format!("\"{hash}\""))).unwrap();
        let opened = WebConfig::open(&path).err().map(|error| format!("{error:#}"));
        assert_eq!(opened.is_none(), *is_good, "{text}: {opened:?}");
        assert!(opened.unwrap_or_default().contains(complaint), "{text}");
        if has_promtool {
            let verified = Command::new("promtool")
                .args(["check", "web-config"])
                .arg(&path)
                .output()
                .unwrap();
            assert_eq!(verified.status.success(), *is_good, "{text}: {verified:?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn requests_beyond_the_rate_are_refused_until_time_has_passed() {
    let tmp = tempfile::tempdir().unwrap();
    let path = tmp.path().join("web.yml");
    std::fs::write(&path, "rate_limit: {burst: 2, interval: 1s}").unwrap();
    let web = WebConfig::open(&path).unwrap();
    assert!(web.take().is_ok() && web.take().is_ok());
    assert_eq!(
        web.take().map_err(|error| error.code),
        Err(ErrorCode::RateLimited)
    );
    tokio::time::advance(std::time::Duration::from_secs(1)).await;
    assert!(web.take().is_ok() && web.take().is_err());
}

#[test]
fn a_set_up_stays_until_a_file_changes() {
    let tmp = tempfile::tempdir().unwrap();
    let mut authority = Authority::new("c").unwrap();
    let mut renew = || {
        let issued = authority.node(1, &[], 1).unwrap();
        authority.save_issued(&issued, tmp.path()).unwrap();
    };
    renew();
    let path = tmp.path().join("web.yml");
    std::fs::write(
        &path,
        "tls_server_config: {cert_file: tls.crt, key_file: tls.key}",
    )
    .unwrap();
    let web = WebConfig::open(&path).unwrap();
    let first = web.tls().unwrap();
    web.reload().unwrap();
    assert!(Arc::ptr_eq(&first, &web.tls().unwrap()));
    renew();
    web.reload().unwrap();
    let second = web.tls().unwrap();
    assert!(!Arc::ptr_eq(&first, &second));
    std::fs::write(&path, "tls_server_config: {cert_file: tls.crt}").unwrap();
    assert!(web.reload().is_err() && Arc::ptr_eq(&second, &web.tls().unwrap()));
}
