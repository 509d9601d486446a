//! The conventions that all commands share.

use std::collections::{BTreeMap, BTreeSet};

use clap::{Arg, Command};

use super::help::GROUPS;

/// The former names of renamed flags that a different flag now uses.
const REASSIGNED: &[&str] = &["config", "end", "namespace", "nodes", "read", "state", "wait"];

fn visible(command: &Command) -> impl Iterator<Item = &Command> {
    let all = command.get_subcommands();
    all.filter(|below| !below.is_hide_set() && below.get_name() != "help")
}

/// All commands with their full names, except `server`, whose flags are the keys of the configuration.
fn commands() -> Vec<(String, Command)> {
    let mut program = super::command();
    program.build();
    let mut unvisited = Vec::from_iter(visible(&program));
    let mut all = Vec::new();
    // The help hides this command, but released charts call it.
    unvisited.extend(program.find_subcommand("stateful-set"));
    while let Some(command) = unvisited.pop() {
        let name = command.get_bin_name().unwrap().replace("quorate ", "");
        all.push((name, command.clone()));
        unvisited.extend(visible(command));
    }
    all.retain(|(name, _)| name != "server");
    all.sort_by(|a, b| a.0.cmp(&b.0));
    all
}

fn flags(command: &Command) -> impl Iterator<Item = (&str, &Arg)> {
    let visible = command.get_arguments().filter(|flag| !flag.is_hide_set());
    visible.filter_map(|flag| Some((flag.get_long()?, flag)))
}

#[test]
fn the_help_has_each_command_in_one_group() {
    let mut program = super::command();
    let mut grouped = Vec::from_iter(GROUPS.iter().flat_map(|(_, names)| names.split(' ')));
    let mut all = Vec::from_iter(visible(&program).map(Command::get_name));
    grouped.sort_unstable();
    all.sort_unstable();
    assert_eq!(grouped, all);
    let help = program.render_long_help().to_string();
    assert_eq!(help.lines().find(|line| line.len() > 100), None);
    insta::assert_snapshot!("help", help);
}

/// The snapshot lists the names of all flags. Before you add a name to it, look for an existing one with the same
/// meaning.
#[test]
fn a_flag_has_one_name_and_takes_the_same_value_everywhere() {
    let commands = commands();
    let mut forms: BTreeMap<&str, BTreeSet<String>> = BTreeMap::new();
    for (command, (name, flag)) in commands
        .iter()
        .flat_map(|(command, it)| flags(it).map(move |flag| (command, flag)))
    {
        assert_eq!(
            flag.get_visible_aliases().unwrap_or_default(),
            [""; 0],
            "{command} {flag}"
        );
        forms.entry(name).or_default().insert(flag.to_string());
    }
    let ambiguous = Vec::from_iter(forms.values().filter(|forms| forms.len() > 1));
    assert!(ambiguous.is_empty(), "{ambiguous:?}");
    let vocabulary = Vec::from_iter(forms.into_values().flatten());
    insta::assert_snapshot!("flags", vocabulary.join("\n"));
}

#[test]
fn old_spellings_stay_as_hidden_aliases_and_are_not_used_again() {
    let commands = commands();
    let current: BTreeSet<&str> = commands
        .iter()
        .flat_map(|(_, command)| flags(command).map(|(name, _)| name))
        .collect();
    let mut renamed = Vec::new();
    for (command, definition) in &commands {
        for (name, flag) in flags(definition) {
            for old in flag.get_all_aliases().unwrap_or_default() {
                assert_eq!(current.contains(old), REASSIGNED.contains(&old), "--{old}");
                renamed.push(format!("{command}: --{old} is now --{name}"));
            }
        }
    }
    insta::assert_snapshot!("old_spellings", renamed.join("\n"));
}

/// Every command that lists or shows something has `--json`. A command that prints a stored file unchanged is exempt,
/// and shows this by beginning its help with "Print".
#[test]
fn every_listing_has_json() {
    let mut listings = commands();
    listings.retain(|(name, command)| {
        let about = command.get_about().unwrap().to_string();
        let lists = ["List ", "Show "].iter().any(|verb| about.starts_with(verb))
            || [" list", " status", " dump"]
                .iter()
                .any(|last| name.ends_with(last));
        lists && !command.is_subcommand_required_set()
    });
    assert!(listings.len() > 20);
    listings.retain(|(_, command)| flags(command).all(|(name, _)| name != "json"));
    assert_eq!(Vec::from_iter(listings.iter().map(|(name, _)| name)), [""; 0]);
}

#[test]
fn the_short_help_of_the_server_has_a_dozen_flags() {
    let mut program = super::command();
    let server = program.find_subcommand_mut("server").unwrap();
    let count_flags = |help: String| help.lines().filter(|line| line.starts_with("      --")).count();
    assert_eq!(count_flags(server.render_help().to_string()), 12);
    assert!(count_flags(server.render_long_help().to_string()) > 200);
}
