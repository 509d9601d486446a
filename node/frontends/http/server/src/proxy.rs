//! What the configuration says about a proxy in front of the node.

use quorate_config::Config;

use super::long_uri::escaped;

#[derive(Debug)]
pub(super) struct Proxy {
    /// The additional path prefix below which every route is served, such as `/quorate`. Empty if there is none.
    prefix: String,
    /// Whether the prefix comes from `http_route_prefix`. Otherwise the prefix is the path of the external URL, which a
    /// proxy may strip.
    pub(super) keeps_prefix: bool,
    /// The origin of the external URL, as browsers write it.
    origin: Option<String>,
}

impl Proxy {
    pub(super) fn new(config: &Config) -> Proxy {
        let url = config.alerting.external_url.split(['?', '#']).next();
        let (origin, path) =
            url.and_then(|url| url.split_once("://"))
                .map_or((None, ""), |(scheme, rest)| {
                    let (authority, path) = rest.split_once('/').unwrap_or((rest, ""));
                    (Some(origin(scheme, authority)), path)
                });
        let keeps_prefix = !config.http_route_prefix.is_empty();
        let path = if keeps_prefix {
            &config.http_route_prefix
        } else {
            path
        };
        let segments = path.split('/').filter(|segment| !segment.is_empty());
        Proxy {
            prefix: segments
                .flat_map(|segment| ["/".to_owned(), escaped(segment.as_bytes())])
                .collect(),
            keeps_prefix,
            origin,
        }
    }

    pub(super) fn prefix(&self) -> &str {
        &self.prefix
    }

    /// Returns the rest of `path` after the prefix, which is either empty or a path. Returns `None` if `path` isn't
    /// below a prefix.
    pub(super) fn below<'a>(&self, path: &'a str) -> Option<&'a str> {
        let rest = path
            .strip_prefix(&self.prefix)
            .filter(|_| !self.prefix.is_empty())?;
        (rest.is_empty() || rest.starts_with('/')).then_some(rest)
    }

    /// Whether a page of this origin is the node's own page, seen through the proxy.
    pub(super) fn is_own(&self, origin: &[u8]) -> bool {
        self.origin.as_ref().is_some_and(|own| own.as_bytes() == origin)
    }
}

fn origin(scheme: &str, authority: &str) -> String {
    let host = authority.rsplit('@').next().unwrap_or_default();
    let origin = format!("{scheme}://{host}").to_ascii_lowercase();
    let usual_port = if origin.starts_with("https:") {
        ":443"
    } else {
        ":80"
    };
    origin.strip_suffix(usual_port).unwrap_or(&origin).to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prefix_and_origin_follow_from_the_configuration() {
        for (url, given, prefix, origin) in [
            ("", "", "", None),
            ("example.org/q", "", "", None),
            ("", "a//b/", "/a/b", None),
            (
                "https://Example.org:443/q/?a",
                "",
                "/q",
                Some("https://example.org"),
            ),
            (
                "http://me:pw@example.org:8080/q",
                "/",
                "",
                Some("http://example.org:8080"),
            ),
            ("http://[::1]:80/ü", "", "/%C3%BC", Some("http://[::1]")),
        ] {
            let mut config = Config::default();
            config.alerting.external_url = url.into();
            config.http_route_prefix = given.into();
            let proxy = Proxy::new(&config);
            assert_eq!(
                (proxy.prefix(), proxy.origin.as_deref()),
                (prefix, origin),
                "{url}"
            );
        }
    }
}
