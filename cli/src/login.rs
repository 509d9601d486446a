//! Chooses the credentials of a command if several are given.
//!
//! A flag overrides an environment variable. Between two flags or two variables, one is chosen and a warning says
//! which.

use std::path::PathBuf;

use clap::parser::ValueSource;
use clap::{ArgMatches, Args, Command, FromArgMatches};
use quorate_client::TlsConfig;

/// Flags and variables with credentials.
#[derive(Debug, Clone, Args)]
pub(super) struct LoginArgs {
    #[command(flatten)]
    sources: Sources,
    /// A directory with the cluster's CA certificates (ca.crt), and optionally a client certificate and key (tls.crt,
    /// tls.key) to authenticate with. `cert init` creates one for the administrator.
    #[arg(long, env = "QUORATE_CERTIFICATES_DIR", value_name = "DIR")]
    certificates_dir: Option<PathBuf>,
    /// A file with the token to authenticate with. Alternatively, set QUORATE_TOKEN to the token itself. Credentials
    /// from flags override those from the environment.
    #[arg(long, env = "QUORATE_TOKEN_FILE", value_name = "FILE")]
    token_file: Option<PathBuf>,
}

/// Where the value of each argument came from. This must be the first field of the struct that contains it, because
/// clap forgets the source of a value once it has parsed that value into a field.
#[derive(Debug, Clone, Default)]
pub(super) struct Sources(Vec<(String, ValueSource)>);

impl Sources {
    /// Returns the source of the argument with this name.
    pub(super) fn of(&self, name: &str) -> Option<ValueSource> {
        let found = self.0.iter().find(|(id, _)| id == name);
        found.map(|(_, source)| *source)
    }
}

impl FromArgMatches for Sources {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let sources = matches
            .ids()
            .filter_map(|id| Some((id.to_string(), matches.value_source(id.as_str())?)));
        Ok(Sources(sources.collect()))
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl Args for Sources {
    fn augment_args(command: Command) -> Command {
        command
    }

    fn augment_args_for_update(command: Command) -> Command {
        command
    }
}

/// A token, or the file that contains it.
#[derive(Clone, PartialEq, Eq)]
pub(super) enum Token {
    File(PathBuf),
    Text(String),
}

/// The credentials that a command uses.
pub(super) struct Login {
    pub(super) tls: Option<TlsConfig>,
    pub(super) token: Option<Token>,
    /// Warnings about credentials that were given but are not used.
    pub(super) warnings: Vec<String>,
}

impl LoginArgs {
    /// Whether connections are encrypted.
    pub(super) fn has_certificates(&self) -> bool {
        self.certificates_dir.is_some()
    }

    /// Whether the certificates directory was given as a flag.
    pub(super) fn names_certificates(&self) -> bool {
        self.sources.of("certificates_dir") == Some(ValueSource::CommandLine)
    }

    /// Whether the token file was given as a flag.
    pub(super) fn names_token(&self) -> bool {
        self.sources.of("token_file") == Some(ValueSource::CommandLine)
    }

    /// Chooses among the flags and the environment.
    pub(super) fn choose(&self) -> Login {
        let text = std::env::var("QUORATE_TOKEN").ok();
        self.choose_with(text.filter(|text| !text.trim().is_empty()))
    }

    fn choose_with(&self, text: Option<String>) -> Login {
        let has_text = text.is_some();
        let mut token = self.token_file.clone().map(Token::File).or(text.map(Token::Text));
        let token_is_first = self.names_token() && !self.names_certificates();
        let folder = self.certificates_dir.as_ref();
        // Leave out the client certificate if the token takes precedence. A node that gets both would use the token
        // only if the certificate has no roles.
        let own = folder.filter(|folder| !token_is_first && folder.join("tls.crt").exists());
        let mut warnings = Vec::new();
        match own {
            Some(_) if self.names_certificates() && !self.names_token() => {
                token = token.filter(|token| !matches!(token, Token::File(file) if !file.exists()));
            }
            Some(folder) if token.is_some() => {
                let (source, advice) = match (self.names_token(), &self.token_file) {
                    (true, _) => ("--token-file", "pass the directory in QUORATE_CERTIFICATES_DIR"),
                    (false, Some(_)) => ("QUORATE_TOKEN_FILE", "pass it as --token-file"),
                    (false, None) => ("QUORATE_TOKEN", "pass it as --token-file"),
                };
                warnings.push(format!(
                    "the certificate in {} is the login, not the token of {source}; to use the token, {advice}, or use \
                     a directory with only ca.crt",
                    folder.display()
                ));
            }
            _ if has_text && self.token_file.is_some() && !self.names_token() => warnings.push(
                "the token of QUORATE_TOKEN_FILE is the login, not QUORATE_TOKEN; unset one of them".into(),
            ),
            _ => {}
        }
        let tls = folder.map(|folder| TlsConfig {
            ca_file: Some(folder.join("ca.crt")),
            cert_file: own.map(|folder| folder.join("tls.crt")),
            key_file: own.map(|folder| folder.join("tls.key")),
            ..TlsConfig::default()
        });
        Login { tls, token, warnings }
    }
}

#[cfg(test)]
mod tests {
    use ValueSource::{CommandLine as Flag, EnvVariable as Variable};

    use super::*;

    #[test]
    fn a_flag_overrides_a_variable_and_ties_cause_a_warning() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("tls.crt");
        std::fs::write(&file, "").unwrap();
        for (certificate, token_file, has_text, login, is_named) in [
            (Some(Variable), Some(Flag), true, "file", false),
            (Some(Flag), Some(Variable), true, "certificate", false),
            (Some(Flag), None, true, "certificate", false),
            (None, Some(Flag), true, "file", false),
            (None, None, true, "text", false),
            (Some(Variable), None, false, "certificate", false),
            (Some(Flag), Some(Flag), false, "certificate", true),
            (Some(Variable), Some(Variable), false, "certificate", true),
            (Some(Variable), None, true, "certificate", true),
            (None, Some(Variable), true, "file", true),
        ] {
            let sources = [("certificates_dir", certificate), ("token_file", token_file)].into_iter();
            let sources = sources.filter_map(|(id, source)| Some((id.to_owned(), source?)));
            let args = LoginArgs {
                sources: Sources(sources.collect()),
                certificates_dir: certificate.map(|_| folder.path().to_owned()),
                token_file: token_file.map(|_| file.clone()),
            };
            let chosen = args.choose_with(has_text.then(|| "text".into()));
            assert_eq!(chosen.tls.is_some(), certificate.is_some());
            let found = match (chosen.tls.and_then(|tls| tls.cert_file), chosen.token) {
                (Some(_), _) => "certificate",
                (None, Some(Token::File(_))) => "file",
                (None, Some(Token::Text(_))) => "text",
                (None, None) => "nothing",
            };
            assert_eq!(
                (found, !chosen.warnings.is_empty()),
                (login, is_named),
                "{args:?}"
            );
        }
    }
}
