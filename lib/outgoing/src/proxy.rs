//! Which proxy a request goes through, if any.

use std::collections::BTreeMap;
use std::net::IpAddr;

use http::{HeaderMap, Uri};
use hyper_util::client::proxy::matcher::{Intercept, Matcher};

use crate::ProxyKeys;
use crate::credentials::{header_name, secret_value};
use crate::{Error, MaskedUrl, Secret};

const SCHEMES: [&str; 4] = ["http", "https", "socks5", "socks5h"];

/// The parsed proxy settings.
#[derive(Debug, Default)]
pub(crate) struct Proxies {
    matcher: Option<Matcher>,
    /// The entries of `no_proxy` that name a host and a port. The proxy is bypassed only for that port.
    hosts_with_port: Vec<(Matcher, u16)>,
    /// Whether loopback addresses bypass the proxy. As in Go's clients, they do if the proxy comes from the environment
    /// or if `no_proxy` is set.
    spares_loopback: bool,
    /// The headers of `CONNECT` requests.
    pub(crate) connect_header: HeaderMap,
}

impl Proxies {
    /// Parses the proxy settings. `environment` looks up an environment variable.
    pub(crate) fn new(
        keys: ProxyKeys<'_>,
        environment: impl Fn(&str) -> Option<String>,
    ) -> Result<Proxies, Error> {
        let given = |text: Option<&str>| text.filter(|text| !text.is_empty()).map(str::to_owned);
        let url = given(keys.url);
        let except = given(keys.except);
        if url.is_none() && !keys.from_environment {
            return Ok(Proxies::default());
        }
        let variable = |name: &str| {
            let value = environment(name).or_else(|| environment(&name.to_ascii_lowercase()));
            value.filter(|value| !value.is_empty())
        };
        let (plain, encrypted, except) = if keys.from_environment {
            (
                variable("HTTP_PROXY"),
                variable("HTTPS_PROXY"),
                variable("NO_PROXY"),
            )
        } else {
            (url.clone(), url, except)
        };
        let spares_loopback = keys.from_environment || except.is_some();
        for proxy in plain.iter().chain(&encrypted) {
            check(proxy)?;
        }
        let mut hosts_with_port = Vec::new();
        let mut hosts = Vec::new();
        for entry in except.iter().flat_map(|list| list.split(',')).map(str::trim) {
            match host_and_port(entry) {
                Some((host, port)) => hosts_with_port.push((only(host), port)),
                None => hosts.push(entry),
            }
        }
        let matcher = Matcher::builder()
            .http(plain.unwrap_or_default())
            .https(encrypted.unwrap_or_default())
            .no(hosts.join(","));
        Ok(Proxies {
            matcher: Some(matcher.build_lossy()),
            hosts_with_port,
            spares_loopback,
            connect_header: connect_header(keys.connect_header)?,
        })
    }

    /// Returns the proxy to use for this URI, if any.
    pub(crate) fn to(&self, uri: &Uri) -> Option<Intercept> {
        let host = uri.host()?.trim_matches(['[', ']']);
        let is_loopback = host.eq_ignore_ascii_case("localhost")
            || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback());
        if self.spares_loopback && is_loopback {
            return None;
        }
        let default_port = if uri.scheme_str() == Some("https") {
            443
        } else {
            80
        };
        let port = uri.port_u16().unwrap_or(default_port);
        let is_spared = |(host, at): &(Matcher, u16)| *at == port && host.intercept(uri).is_none();
        if self.hosts_with_port.iter().any(is_spared) {
            return None;
        }
        self.matcher.as_ref()?.intercept(uri)
    }
}

/// Checks the URL of a proxy. The URL may be just `host:port`.
fn check(proxy: &str) -> Result<(), Error> {
    let scheme = proxy.split_once("://").map_or("http", |(scheme, _)| scheme);
    let is_known = SCHEMES.contains(&scheme.to_ascii_lowercase().as_str());
    let anywhere = Uri::from_static("http://anywhere");
    if !is_known
        || Matcher::builder()
            .all(proxy)
            .build_lossy()
            .intercept(&anywhere)
            .is_none()
    {
        return Err(Error::Config(format!(
            "the proxy {:?} is no URL with http://, https:// or socks5://",
            MaskedUrl::new(proxy).to_string()
        )));
    }
    Ok(())
}

/// Returns a matcher that bypasses the proxy for this host alone.
fn only(host: &str) -> Matcher {
    Matcher::builder().all("http://proxy").no(host).build_lossy()
}

fn host_and_port(entry: &str) -> Option<(&str, u16)> {
    // A bare IPv6 address has colons, but no port.
    let (host, port) = entry.rsplit_once(':')?;
    let is_whole = !host.contains(':') || host.ends_with(']');
    is_whole.then(|| Some((host.trim_matches(['[', ']']), port.parse().ok()?)))?
}

fn connect_header(given: Option<&BTreeMap<String, Vec<Secret>>>) -> Result<HeaderMap, Error> {
    let mut headers = HeaderMap::new();
    for (name, values) in given.into_iter().flatten() {
        for value in values {
            headers.append(header_name(name)?, secret_value(value.reveal(), name)?);
        }
    }
    Ok(headers)
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOTHING: ProxyKeys<'static> = ProxyKeys {
        url: None,
        except: None,
        from_environment: false,
        connect_header: None,
    };

    fn proxy(proxies: &Proxies, to: &str) -> Option<String> {
        proxies
            .to(&to.parse().unwrap())
            .map(|found| found.uri().to_string())
    }

    #[test]
    fn some_hosts_are_reached_without_the_proxy() {
        let keys = ProxyKeys {
            url: Some("http://proxy:3128"),
            except: Some("near.example, 10.0.0.0/8,far.example:8443,[::2]:80"),
            ..NOTHING
        };
        let proxies = Proxies::new(keys, |_| None).unwrap();
        let through = Some("http://proxy:3128/".to_owned());
        for (to, expected) in [
            ("https://far.example/", &through),
            ("https://far.example:8443/", &None),
            ("https://near.example/", &None),
            ("http://a.near.example:1/", &None),
            ("http://10.1.2.3/", &None),
            ("http://11.1.2.3/", &through),
            ("http://[::2]/", &None),
            ("http://[::2]:81/", &through),
            ("http://localhost:1/", &None),
            ("http://127.0.0.2/", &None),
        ] {
            assert_eq!(proxy(&proxies, to), *expected, "{to}");
        }
    }

    #[test]
    fn the_environment_names_proxies_by_the_kind_of_connection() {
        let keys = ProxyKeys {
            from_environment: true,
            ..NOTHING
        };
        let environment = |name: &str| match name {
            "HTTP_PROXY" => Some("one:1".to_owned()),
            "https_proxy" => Some("socks5://two:2".to_owned()),
            _ => None,
        };
        let proxies = Proxies::new(keys, environment).unwrap();
        assert_eq!(proxy(&proxies, "http://a"), Some("http://one:1/".into()));
        assert_eq!(proxy(&proxies, "https://a"), Some("socks5://two:2/".into()));
        assert_eq!(proxy(&Proxies::new(keys, |_| None).unwrap(), "http://a"), None);
    }
}
