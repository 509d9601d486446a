//! Matchers on the command line, as amtool takes them.

use anyhow::anyhow;
use quorate_alerting::notify::parse_matchers;
use quorate_series::Matcher;

/// Rewrites the arguments as matchers. A first argument without an operator is an alert name.
pub(super) fn expand(arguments: &[String]) -> Vec<String> {
    let mut texts = arguments.to_vec();
    if let Some(first) = texts.first_mut() {
        let (name, labels) = first.split_at(first.find('{').unwrap_or(first.len()));
        if !name.trim().is_empty() && !name.contains('=') && !name.contains("!~") {
            let name = name.trim().replace('\\', "\\\\").replace('"', "\\\"");
            let labels = labels.to_owned();
            *first = format!("alertname=\"{name}\"");
            texts.extend(Some(labels).filter(|labels| !labels.is_empty()));
        }
    }
    texts
}

/// Parses the arguments as matchers.
pub(super) fn parse(arguments: &[String]) -> anyhow::Result<Vec<Matcher>> {
    let mut matchers = Vec::new();
    for text in expand(arguments) {
        matchers
            .extend(parse_matchers(&text).map_err(|error| anyhow!("{error}; expected one like job=node"))?);
    }
    Ok(matchers)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_first_argument_may_be_a_name() {
        let spelled = |arguments: &str| {
            let arguments: Vec<String> = arguments.split(' ').map(str::to_owned).collect();
            parse(&arguments).ok().map(|_| expand(&arguments).join(" "))
        };
        assert_eq!(
            spelled("DiskFull job=a").unwrap(),
            r#"alertname="DiskFull" job=a"#
        );
        assert_eq!(
            spelled("DiskFull{job=a}").unwrap(),
            r#"alertname="DiskFull" {job=a}"#
        );
        assert_eq!(spelled("job!~a{2}").unwrap(), "job!~a{2}");
        assert_eq!(spelled("{job=a}").unwrap(), "{job=a}");
        assert_eq!(spelled("job=a DiskFull"), None);
    }
}
