//! The keys that sign a call.

use std::collections::BTreeMap;

use crate::answer::element;

/// The credentials of an AWS principal.
#[derive(Clone)]
pub struct Credentials {
    /// The access key id.
    pub access_key: String,
    /// The secret key. It is never sent.
    pub secret_key: String,
    /// The token of temporary credentials.
    pub session_token: Option<String>,
}

impl Credentials {
    /// Looks up the access key, the secret key and the session token by their names, using `value`. Returns `None` if
    /// either key is missing. The token is optional.
    pub fn gather(
        value: impl Fn(&str) -> Option<String>,
        [access_key, secret_key, token]: [&str; 3],
    ) -> Option<Credentials> {
        Some(Credentials {
            access_key: value(access_key)?,
            secret_key: value(secret_key)?,
            session_token: value(token),
        })
    }

    /// Reads credentials from a response of STS.
    pub fn of_role(answer: &str) -> Option<Credentials> {
        Credentials::gather(
            |name| element(answer, name),
            ["AccessKeyId", "SecretAccessKey", "SessionToken"],
        )
    }

    /// Reads the credentials of a profile from the text of an AWS shared credentials file.
    pub fn of_profile(file: &str, profile: &str) -> Option<Credentials> {
        let head = format!("[{profile}]");
        let lines = file.trim_start_matches('\u{feff}').lines().map(str::trim);
        let lines = lines.skip_while(|line| !line.starts_with(&head)).skip(1);
        let entries: BTreeMap<String, &str> = lines
            .take_while(|line| !line.starts_with('['))
            .filter_map(|line| line.split_once('='))
            .map(|(key, value)| (key.trim().to_ascii_lowercase(), value))
            .collect();
        // No credential contains whitespace or a quote. So a value ends at the first whitespace, and a comment may
        // follow it.
        let value = |name: &str| {
            Some(
                entries
                    .get(name)?
                    .split_whitespace()
                    .next()?
                    .trim_matches('"')
                    .to_owned(),
            )
        };
        Credentials::gather(
            value,
            ["aws_access_key_id", "aws_secret_access_key", "aws_session_token"],
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_profile_is_read_as_people_write_it() {
        let file = "\u{feff}[a] # first\r\nAWS_ACCESS_KEY_ID = one ; old\r\n# aws_secret_access_key=no\r\n\
                    aws_secret_access_key=\"s/1=\"\r\naws_session_token =\r\n[ab]\naws_access_key_id=two\n";
        let found = Credentials::of_profile(file, "a").unwrap();
        assert_eq!(
            (&*found.access_key, &*found.secret_key, found.session_token),
            ("one", "s/1=", None)
        );
        assert!(
            Credentials::of_profile(file, "ab").is_none() && Credentials::of_profile(file, "b").is_none()
        );
    }
}
