//! Derives two things from the path of a file: its labels, and the names of the files that it may have been rotated
//! from.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::path::Path;

const COMPRESSED: [&[u8]; 6] = [b".gz", b".zst", b".xz", b".bz2", b".lz4", b".zip"];
/// The minimum number of digits after `-` or `_` that count as a date. A shorter number is more likely a port or the
/// number of a worker.
const DATE_DIGITS: usize = 6;

/// Returns the name without its compression extension, or `None` if it has no such extension.
pub(super) fn decompressed(name: &[u8]) -> Option<&[u8]> {
    COMPRESSED
        .iter()
        .find_map(|extension| name.strip_suffix(*extension))
}

/// Returns the names that a file called `name` may have been rotated from. For example, `a.log.1` and `a.log-20240305`
/// both yield `a.log`.
pub(super) fn rotated_from(name: &[u8]) -> impl Iterator<Item = &[u8]> {
    let in_suffix = |byte: &&u8| byte.is_ascii_digit() || b".-_:T".contains(byte);
    let first = name.len() - name.iter().rev().take_while(in_suffix).count();
    (first.max(1)..name.len()).filter_map(move |at| {
        let is_suffix = match &name[at..] {
            [b'.', b'0'..=b'9', ..] => true,
            rest @ [b'-' | b'_', b'0'..=b'9', ..] => {
                rest.iter().filter(|byte| byte.is_ascii_digit()).count() >= DATE_DIGITS
            }
            _ => false,
        };
        is_suffix.then_some(&name[..at])
    })
}

/// Like `rotated_from`, but for a suffix before the extension. For example, `a.1.log` and `a-2024-03-05.log` both yield
/// `a.log`.
pub(super) fn rotated_within(name: &[u8]) -> impl Iterator<Item = Vec<u8>> {
    let (stem, extension) = name.split_at(stem(name).len());
    rotated_from(stem).map(move |stem| [stem, extension].concat())
}

/// Returns the name without its extension.
pub(super) fn stem(name: &[u8]) -> &[u8] {
    &name[..memchr::memrchr(b'.', name)
        .filter(|at| *at > 0)
        .unwrap_or(name.len())]
}

/// Returns each prefix of `name` that is followed by a character other than a letter or a digit, longest first. A file
/// whose stem is such a prefix has a similar name. For example, `a.1.log` and `a.log.old` both yield `a`, the stem of
/// `a.log`.
pub(super) fn resembled_stems(name: &[u8]) -> impl Iterator<Item = &[u8]> {
    let ends = (1..name.len())
        .rev()
        .filter(move |at| !name[*at].is_ascii_alphanumeric());
    ends.map(move |at| &name[..at])
}

/// Returns the labels that are derived from a path.
pub(super) fn labels(path: &Path) -> BTreeMap<String, String> {
    let path = path.to_string_lossy();
    let parts = Vec::from_iter(path.split('/'));
    let of_pod =
        |namespace, pod, container| vec![("namespace", namespace), ("pod", pod), ("container", container)];
    let known = match parts[..] {
        [.., "pods", pod, container, _] => match Vec::from_iter(pod.split('_'))[..] {
            [namespace, pod, _uid] => Some(of_pod(namespace, pod, container)),
            _ => None,
        },
        [.., "containers", name] => match Vec::from_iter(name.split('_'))[..] {
            [pod, namespace, rest] => rest
                .rsplit_once('-')
                .map(|(container, _id)| of_pod(namespace, pod, container)),
            _ => None,
        },
        [.., "containers", id, name] if name.starts_with(id) && name.contains("-json.log") => Some(vec![
            ("job", "docker"),
            ("container_id", id.get(..12).unwrap_or(id)),
        ]),
        _ => None,
    };
    let name = parts.last().copied().unwrap_or_default();
    let mut labels = known.unwrap_or_else(|| vec![("job", job_of(name))]);
    labels.push(("filename", &path));
    labels
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()))
        .collect()
}

/// Returns the `job` label for a file, which is its name without extensions and without a trailing date or number. If
/// the name is a host name, its dots are kept.
fn job_of(name: &str) -> &str {
    let is_address = |text: &str| text.parse::<Ipv4Addr>().is_ok();
    if is_address(name) {
        return name;
    }
    let unnumbered = without_number(name);
    let extension = unnumbered.find(".log.").or_else(|| unnumbered.rfind('.'));
    match &unnumbered[..extension.filter(|at| *at > 0).unwrap_or(unnumbered.len())] {
        stem if is_address(stem) => stem,
        stem => without_number(stem),
    }
}

/// Removes the digits at the end of a name if a separator precedes them. So `shop-2024-03-05` becomes `shop`, but
/// `php8` is unchanged.
fn without_number(name: &str) -> &str {
    const SEPARATORS: [char; 3] = ['-', '_', '.'];
    let letters = name.trim_end_matches(|last: char| last.is_ascii_digit() || SEPARATORS.contains(&last));
    let separator = name[letters.len()..]
        .find(SEPARATORS)
        .filter(|_| !letters.is_empty());
    separator.map_or(name, |at| &name[..letters.len() + at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_give_labels() {
        let pod = "container=web-1 namespace=shop pod=cart-5d";
        for (path, expected) in [
            ("/var/log/pods/shop_cart-5d_1f-2e/web-1/0.log", pod),
            ("/host/log/containers/cart-5d_shop_web-1-9a8b.log", pod),
            (
                "/d/containers/0123456789abcdef/0123456789abcdef-json.log",
                "container_id=0123456789ab job=docker",
            ),
            ("/var/log/shop-2024-03-05.log", "job=shop"),
            (
                "/var/log/www.example.com.access.log",
                "job=www.example.com.access",
            ),
            ("/var/log/10.0.0.7.log", "job=10.0.0.7"),
            ("/var/log/10.0.0.7", "job=10.0.0.7"),
            ("/var/log/catalina.2024-03-05.out", "job=catalina"),
            ("/var/log/shop.log.2024-03-05", "job=shop"),
            ("/var/log/shop.log.json", "job=shop"),
            ("/var/log/syslog.1", "job=syslog"),
            ("/var/log/pods/fail2ban/x/php8.log", "job=php8"),
        ] {
            let mut labels = labels(Path::new(path));
            assert_eq!(labels.remove("filename").unwrap(), path);
            let pairs = Vec::from_iter(labels.iter().map(|(name, value)| format!("{name}={value}")));
            assert_eq!(pairs.join(" "), expected);
        }
    }

    #[test]
    fn only_numbers_and_dates_mark_a_rotated_name() {
        let first = |name: &'static str| rotated_from(name.as_bytes()).next();
        for name in [
            "a.log.1",
            "a.log-20240305",
            "a.log.2024-03-05.1",
            "a.log.20240305-140709",
        ] {
            assert_eq!(first(name), Some(&b"a.log"[..]), "{name}");
        }
        assert_eq!(
            ["a.log", "worker-1", "access_8080", "a.1.log"].map(first),
            [None; 4]
        );
    }
}
