//! Generates the command reference from the commands' clap definitions.

use std::collections::BTreeMap;

use clap::{Arg, Command};

use super::generated::{NOTICE, check, prose, row, table_head};

/// A flag is described only once if at least this number of commands have it in the same form.
const SHARED_FROM: usize = 10;

const INTRODUCTION: &str = "\
# Commands

The program `quorate` is the server, the agent and the client. `quorate COMMAND --help` prints the same text as this
page, and `quorate --version` prints the version.
";

fn subcommands(command: &Command) -> impl Iterator<Item = &Command> {
    command
        .get_subcommands()
        .filter(|below| !below.is_hide_set() && below.get_name() != "help")
}

/// Returns all subcommands of a command, recursively. Each command comes before its own subcommands.
fn descendants(command: &Command) -> Vec<&Command> {
    subcommands(command)
        .flat_map(|below| [below].into_iter().chain(descendants(below)))
        .collect()
}

fn full_name(command: &Command) -> &str {
    command.get_bin_name().unwrap()
}

/// Returns the arguments and flags to list. For `quorate server`, only `--config` is listed, because the configuration
/// reference describes its other flags.
fn arguments(command: &Command) -> impl Iterator<Item = &Arg> {
    let is_server = full_name(command) == "quorate server";
    command
        .get_arguments()
        .filter(|arg| !arg.is_hide_set() && arg.get_id() != "help")
        .filter(move |arg| !is_server || arg.get_id() == "config")
}

fn argument_row(arg: &Arg) -> String {
    let mut names = vec![format!("`{arg}`")];
    names.extend(
        arg.get_short()
            .filter(|_| arg.get_long().is_some())
            .map(|short| format!("`-{short}`")),
    );
    let help = arg.get_long_help().or(arg.get_help());
    let help = help.unwrap_or_else(|| panic!("{arg} has no help")).to_string();
    let help = help.split(" [env: ").next().unwrap();
    let mut meaning = format!("{}.", prose(help.trim_end_matches('.')));
    let mut add = |title: &str, values: Vec<String>| {
        if !values.is_empty() {
            meaning += &format!(" {title}: `{}`.", values.join("`, `"));
        }
    };
    if arg.get_action().takes_values() {
        let values = arg
            .get_possible_values()
            .into_iter()
            .filter(|value| !value.is_hide_set());
        add(
            "Values",
            values.map(|value| value.get_name().to_owned()).collect(),
        );
        if !arg.is_hide_default_value_set() {
            let defaults = arg.get_default_values().iter().filter(|value| !value.is_empty());
            add(
                "Default",
                defaults.map(|value| value.display().to_string()).collect(),
            );
        }
    }
    add(
        "Variable",
        arg.get_env()
            .iter()
            .map(|name| name.display().to_string())
            .collect(),
    );
    row(&[&names.join(", "), &meaning])
}

fn command_table(command: &Command) -> String {
    let rows = subcommands(command).map(|below| {
        let name = full_name(below);
        let link = format!("[`{name}`](#{})", name.replace(' ', "-"));
        row(&[&link, &prose(&below.get_about().unwrap().to_string())])
    });
    table_head(&["Command", "Description"]) + &rows.collect::<String>()
}

fn describe(command: &Command, is_shared: impl Fn(&Arg) -> bool) -> String {
    let name = full_name(command);
    let heading = if name.split(' ').count() == 2 { "##" } else { "###" };
    let about = command
        .get_long_about()
        .or(command.get_about())
        .unwrap()
        .to_string();
    let usage = command.clone().render_usage().to_string();
    let usage: Vec<&str> = usage
        .trim_start_matches("Usage:")
        .lines()
        .map(str::trim)
        .collect();
    let mut text = format!(
        "\n{heading} `{name}`\n\n{}.\n\n```text\n{}\n```\n",
        prose(about.trim_end().trim_end_matches('.')),
        usage.join("\n"),
    );
    if subcommands(command).next().is_some() {
        text += &format!("\n{}", command_table(command));
    }
    let (shared, own): (Vec<&Arg>, Vec<&Arg>) = arguments(command).partition(|arg| is_shared(arg));
    if !own.is_empty() {
        text += &format!("\n{}", table_head(&["Argument", "Description"]));
        text.extend(own.into_iter().map(argument_row));
    }
    if !shared.is_empty() {
        let flags: Vec<&str> = shared.iter().map(|arg| arg.get_long().unwrap()).collect();
        text += &format!("\n[Shared flags](#shared-flags): `--{}`.\n", flags.join("`, `--"));
    }
    if name == "quorate server" {
        text += "\nEvery key of the [configuration](configuration.md) is a flag as well.\n";
    }
    if let Some(more) = command.get_after_long_help().or(command.get_after_help()) {
        text += &format!("\n```text\n{}\n```\n", more.to_string().trim_end());
    }
    text
}

#[test]
fn the_reference_of_the_commands_is_current() {
    let mut program = quorate_node::command_line::command();
    program.build();
    let commands = descendants(&program);
    let mut uses: BTreeMap<String, usize> = BTreeMap::new();
    for arg in commands
        .iter()
        .flat_map(|command| arguments(command))
        .filter(|arg| arg.get_long().is_some())
    {
        *uses.entry(argument_row(arg)).or_default() += 1;
    }
    uses.retain(|_, count| *count >= SHARED_FROM);

    let mut page = format!("{NOTICE}\n\n{INTRODUCTION}\n{}", command_table(&program));
    page += "\n## Shared flags\n\nMany commands have these flags. Each command below lists those that it accepts.\n\n";
    page += &table_head(&["Flag", "Description"]);
    page.extend(uses.keys().cloned());
    let is_shared = |arg: &Arg| uses.contains_key(&argument_row(arg));
    page.extend(commands.iter().map(|command| describe(command, is_shared)));
    check("docs/reference/commands.md", &page);
}
