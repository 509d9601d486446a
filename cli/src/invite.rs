//! `quorate cluster invite`: prints the command with which a new node joins.

use clap::Args;
use quorate_client::{InviteRequest, InviteResponse};
use quorate_config::Config;
use serde_json::json;

use crate::connect::{NodesArgs, needs_newer_node};
use crate::print;

/// Flags of `quorate cluster invite`.
#[derive(Debug, Args)]
pub(super) struct InviteArgs {
    /// The name or address at which other nodes reach the new machine. Default: the printed command runs `hostname` on
    /// that machine.
    #[arg(long)]
    host: Option<String>,
    /// Invite a member that has lost its data, instead of a new node.
    #[arg(long, value_name = "NODE")]
    node: Option<u64>,
    /// Print JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connect: NodesArgs,
}

/// Runs `quorate cluster invite`.
pub(super) async fn run(args: InviteArgs) -> anyhow::Result<()> {
    let request = InviteRequest {
        host: args.host.unwrap_or_default(),
        node_id: args.node,
    };
    let client = args.connect.client().await?;
    let invited = client.invite(&request).await;
    let invitation = invited.map_err(|error| needs_newer_node(error, "invite nodes"))?;
    let command = command(&invitation, &request.host);
    // The invitation already exists, so it is printed even if this request fails.
    let store = client.backup_status(0).await.ok().map(|status| status.store);
    let store = store.filter(|store| !store.is_empty());
    if args.json {
        return print::line(json!({
            "command": command,
            "token": invitation.token,
            "join": invitation.join,
            "store": store,
            "expires_ms": invitation.expires_ms,
        }));
    }
    print::note(if invitation.is_loopback {
        "Run this within an hour, with a --data-dir, --http-listen and --grpc-listen of its own. It admits one node."
    } else {
        "Run this on the new machine within an hour. It admits one node."
    });
    if !invitation.has_certificates {
        print::note(
            "If the other nodes have oidc or credentials_dir, give the new one the same. Without them, it may admit \
             everybody.",
        );
    }
    if let Some(store) = store {
        print::note(format_args!(
            "Backups go to {store}. Give the new node the same sections store and backup, the file store.key_file, and \
             access to that store."
        ));
    }
    print::line(command)
}

/// Returns the shell command to run on the new machine. The cluster has checked that `host` needs no quoting.
fn command(invitation: &InviteResponse, host: &str) -> String {
    let defaults = Config::default();
    let join = invitation.join.join(",");
    let token = &invitation.token;
    let quote = if join.contains('[') { "'" } else { "" };
    let mut command = format!("quorate server --join {quote}{join}{quote} --join-token {token}");
    if !invitation.is_loopback {
        for (protocol, listen) in [("grpc", defaults.grpc_listen), ("http", defaults.http_listen)] {
            let port = listen.port();
            let (listen, advertise) = match host {
                "" => (format!("0.0.0.0:{port}"), format!("\"$(hostname):{port}\"")),
                host if host.contains(':') => (format!("'[::]:{port}'"), format!("'[{host}]:{port}'")),
                host => (format!("0.0.0.0:{port}"), format!("{host}:{port}")),
            };
            command.push_str(&format!(
                " --{protocol}-listen {listen} --{protocol}-advertise {advertise}"
            ));
        }
    }
    if invitation.has_certificates {
        let folder = defaults.data_dir.join("certificates");
        command.push_str(&format!(" --certificates-dir {}", folder.display()));
    } else if !invitation.is_loopback {
        command.push_str(" --insecure");
    }
    command
}

#[cfg(test)]
mod tests {
    use clap::FromArgMatches as _;
    use quorate_config::ServerArgs;

    use super::*;

    #[test]
    fn the_server_takes_the_command_as_it_is_printed() {
        for (has_certificates, host) in [(true, "host-4"), (false, "10.0.0.4"), (true, "fd00::4")] {
            let invitation = InviteResponse {
                token: "qrj_secret".into(),
                join: vec!["host-1:7401".into(), "[fd00::2]:7401".into()],
                has_certificates,
                ..InviteResponse::default()
            };
            let command = command(&invitation, host).replace('\'', "");
            let server = ServerArgs::augment_args(clap::Command::new("server"));
            let flags = server.try_get_matches_from(command.split(' ').skip(1)).unwrap();
            let config = ServerArgs::from_arg_matches(&flags)
                .unwrap()
                .load()
                .unwrap()
                .config;
            assert_eq!(
                (config.advertised_grpc().host.as_str(), config.join.0.len()),
                (host, 2)
            );
            assert_eq!(config.certificates_dir.is_some(), has_certificates);
        }
    }
}
