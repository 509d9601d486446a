//! `quorate access`: manages tokens, users and sessions.

use std::io::Read as _;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context as _, bail};
use clap::{Args, Subcommand};
use quorate_api::Scope;
use quorate_client::{Session, Token, User};
use rand::RngExt as _;
use rand::distr::Alphanumeric;
use serde_json::{Value, json};

use super::connect::{NodesArgs, needs_newer_node, parse_duration};
use super::time::show_second;
use super::{print, table};

/// Flags of `quorate access`.
#[derive(Debug, Args)]
pub struct AccessArgs {
    #[command(subcommand)]
    command: AccessCommand,
}

#[derive(Debug, Subcommand)]
enum AccessCommand {
    /// Manage API tokens.
    #[command(subcommand, alias = "tokens")]
    Token(TokenCommand),
    /// Manage users, who log in over HTTP with a password.
    #[command(subcommand, alias = "users")]
    User(UserCommand),
    /// Manage the sessions of people who have signed in by OpenID Connect.
    #[command(subcommand, alias = "sessions")]
    Session(SessionCommand),
}

#[derive(Debug, Subcommand)]
enum SessionCommand {
    /// List who is signed in.
    List {
        /// Print JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        nodes: NodesArgs,
    },
    /// End all sessions of a person. They can sign in again unless the identity provider refuses them.
    #[command(aliases = ["delete", "remove", "revoke"])]
    End {
        /// The person's name or subject, as shown by `list`.
        person: String,
        #[command(flatten)]
        nodes: NodesArgs,
    },
}

#[derive(Debug, Subcommand)]
enum UserCommand {
    /// Add a user, or replace an existing user's password and roles.
    #[command(alias = "create")]
    Add {
        /// The user name.
        name: String,
        /// A role to grant: write, read, rules or admin, for one tenant or all, such as read@team-a or read@*. Can be
        /// repeated.
        #[arg(long = "role", required = true, value_name = "ROLE@TENANT")]
        roles: Vec<Scope>,
        /// Read the password from this file, or from stdin if it is -. Default: generate a password and print it.
        #[arg(long, value_name = "FILE")]
        password_file: Option<PathBuf>,
        #[command(flatten)]
        nodes: NodesArgs,
    },
    /// List users.
    List {
        /// Print JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        nodes: NodesArgs,
    },
    /// Delete a user. This takes effect immediately.
    #[command(aliases = ["remove", "revoke"])]
    Delete {
        /// The user name.
        name: String,
        #[command(flatten)]
        nodes: NodesArgs,
    },
}

/// The length of a generated password: long enough to be unguessable, and short enough to type.
const PASSWORD_LENGTH: usize = 20;

#[derive(Debug, Subcommand)]
enum TokenCommand {
    /// Create a token and print it. It is shown only once.
    #[command(alias = "create")]
    Add {
        /// A name that says what the token is for.
        name: String,
        /// A role to grant: write, read, rules or admin, for one tenant or all, such as write@team-a or read@*. Can be
        /// repeated.
        #[arg(long = "role", required = true, value_name = "ROLE@TENANT")]
        roles: Vec<Scope>,
        /// How long the token is valid.
        #[arg(long, default_value = "1y", value_parser = parse_duration, value_name = "DURATION")]
        expires: Duration,
        #[command(flatten)]
        nodes: NodesArgs,
    },
    /// List valid tokens.
    List {
        /// Print JSON.
        #[arg(long)]
        json: bool,
        #[command(flatten)]
        nodes: NodesArgs,
    },
    /// Revoke a token. This takes effect immediately.
    #[command(aliases = ["revoke", "remove"])]
    Delete {
        /// The token's name, or its id as shown by `list`.
        token: String,
        #[command(flatten)]
        nodes: NodesArgs,
    },
}

/// Runs `quorate access`.
pub async fn run(args: AccessArgs) -> anyhow::Result<()> {
    match args.command {
        AccessCommand::Token(command) => run_token(command).await,
        AccessCommand::User(command) => run_user(command).await,
        AccessCommand::Session(command) => run_session(command).await,
    }
}

async fn run_session(command: SessionCommand) -> anyhow::Result<()> {
    let too_old = |error| needs_newer_node(error, "manage sessions");
    match command {
        SessionCommand::List { json, nodes } => {
            let sessions = nodes.client().await?.sessions().await.map_err(too_old)?;
            if json {
                print::line(sessions.iter().map(session_as_json).collect::<Value>())
            } else {
                print::line(describe_sessions(&sessions))
            }
        }
        SessionCommand::End { person, nodes } => {
            let ended = nodes
                .client()
                .await?
                .end_sessions(&person)
                .await
                .map_err(too_old)?;
            print::line(format_args!(
                "ended {} of {person}",
                print::counted(ended.into(), "session")
            ))
        }
    }
}

fn session_as_json(session: &Session) -> Value {
    json!({
        "name": session.name,
        "subject": session.subject,
        "roles": session.scopes,
        "createdMs": session.created_ms,
        "expiresMs": session.expires_ms,
    })
}

fn describe_sessions(sessions: &[Session]) -> String {
    if sessions.is_empty() {
        return "nobody is signed in".to_owned();
    }
    let mut rows = table::table(["person", "subject", "roles", "signed in", "expires"], &[]);
    for session in sessions {
        rows.add_row([
            print::one_line(&session.name),
            print::one_line(&session.subject),
            session.scopes.join(", "),
            show_second(session.created_ms),
            show_second(session.expires_ms),
        ]);
    }
    rows.to_string()
}

async fn run_user(command: UserCommand) -> anyhow::Result<()> {
    match command {
        UserCommand::Add {
            name,
            roles,
            password_file,
            nodes,
        } => {
            let given = password_file.map(read_password).transpose()?;
            let is_random = given.is_none();
            let password = given.unwrap_or_else(|| {
                let random = rand::rng().sample_iter(Alphanumeric);
                random.take(PASSWORD_LENGTH).map(char::from).collect()
            });
            let scopes: Vec<String> = roles.iter().map(ToString::to_string).collect();
            nodes.client().await?.add_user(&name, &scopes, &password).await?;
            if is_random { print::line(password) } else { Ok(()) }
        }
        UserCommand::List { json, nodes } => {
            let users = nodes.client().await?.users().await?;
            if json {
                print::line(users.iter().map(user_as_json).collect::<Value>())
            } else {
                print::text(describe_users(&users))
            }
        }
        UserCommand::Delete { name, nodes } => {
            nodes.client().await?.remove_user(&name).await?;
            print::line(format_args!("deleted user {name}"))
        }
    }
}

/// Reads a password and strips the trailing newline that editors and `echo` add.
fn read_password(file: PathBuf) -> anyhow::Result<String> {
    let mut text = String::new();
    if file.as_os_str() == "-" {
        std::io::stdin().read_to_string(&mut text).map(drop)
    } else {
        std::fs::File::open(&file).and_then(|mut file| file.read_to_string(&mut text).map(drop))
    }
    .with_context(|| format!("can't read {}", file.display()))?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

fn describe_users(users: &[User]) -> String {
    let mut rows = table::table(["name", "roles", "password set"], &[]);
    for user in users {
        rows.add_row([
            user.name.clone(),
            user.scopes.join(" "),
            show_second(user.created_ms),
        ]);
    }
    format!("{rows}\n")
}

fn user_as_json(user: &User) -> Value {
    json!({"name": user.name, "roles": user.scopes, "createdMs": user.created_ms})
}

async fn run_token(command: TokenCommand) -> anyhow::Result<()> {
    match command {
        TokenCommand::Add {
            name,
            roles,
            expires,
            nodes,
        } => {
            let scopes: Vec<String> = roles.iter().map(ToString::to_string).collect();
            let made = nodes
                .client()
                .await?
                .create_token(&name, &scopes, expires)
                .await?;
            // Print only the token, so that it can be redirected to a file.
            print::line(made.text)
        }
        TokenCommand::List { json, nodes } => {
            let tokens = nodes.client().await?.tokens().await?;
            if json {
                print::line(tokens.iter().map(as_json).collect::<Value>())
            } else {
                print::text(describe(&tokens))
            }
        }
        TokenCommand::Delete { token, nodes } => {
            let client = nodes.client().await?;
            let tokens = client.tokens().await?;
            let Token { id, name, .. } = find(&tokens, &token)?;
            client.revoke_token(id).await?;
            print::line(format_args!("revoked {id} ({name})"))
        }
    }
}

/// Finds the token with this id, or the only one with this name.
fn find<'a>(tokens: &'a [Token], wanted: &str) -> anyhow::Result<&'a Token> {
    if let Some(token) = tokens.iter().find(|token| token.id == wanted) {
        return Ok(token);
    }
    let named: Vec<&Token> = tokens.iter().filter(|token| token.name == wanted).collect();
    match named.as_slice() {
        // Don't echo the argument: it may be the secret itself.
        [] => bail!("no token has this name or id; `quorate access token list` shows all"),
        [token] => Ok(token),
        several => {
            let ids = several
                .iter()
                .map(|token| format!("{} (added {})", token.id, show_second(token.created_ms)));
            let ids = ids.collect::<Vec<_>>().join(", ");
            bail!(
                "{} tokens have the name {wanted}; specify one by its id: {ids}",
                several.len()
            )
        }
    }
}

fn describe(tokens: &[Token]) -> String {
    let mut rows = table::table(["id", "name", "roles", "created", "expires"], &[]);
    for token in tokens {
        rows.add_row([
            token.id.clone(),
            token.name.clone(),
            token.scopes.join(" "),
            show_second(token.created_ms),
            show_second(token.expires_ms),
        ]);
    }
    format!("{rows}\n")
}

fn as_json(token: &Token) -> Value {
    json!({
        "id": token.id, "name": token.name, "roles": token.scopes, "createdMs": token.created_ms,
        "expiresMs": token.expires_ms,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_found_by_its_id_or_by_a_name_that_only_it_has() {
        let token = |id: &str, name: &str| Token {
            id: id.into(),
            name: name.into(),
            ..Token::default()
        };
        let tokens = [
            token("1", "agents"),
            token("2", "agents"),
            token("3", "grafana"),
            token("4", "1"),
        ];
        let found =
            |wanted| find(&tokens, wanted).map_or_else(|error| error.to_string(), |token| token.id.clone());
        assert_eq!([found("grafana"), found("1")], ["3", "1"]);
        assert!(found("agents").starts_with("2 tokens have the name agents; specify one by its id: 1 ("));
        assert!(found("other").starts_with("no token"));
    }

    #[test]
    fn tokens_and_users_are_listed() {
        let scopes = vec!["read@*".to_owned(), "write@team-a".to_owned()];
        let tokens = [Token {
            id: "4f2a".into(),
            name: "agents".into(),
            scopes: scopes.clone(),
            created_ms: 1_000,
            expires_ms: 86_400_000,
        }];
        assert_listing!("tokens", describe(&tokens), as_json(&tokens[0]));
        let users = [User {
            name: "ann".into(),
            scopes,
            created_ms: 2_000,
        }];
        assert_listing!("users", describe_users(&users), user_as_json(&users[0]));
    }
}
