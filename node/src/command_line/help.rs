//! The top-level help, which lists the commands in groups. clap has headings only for flags.

use clap::Command;

/// Each heading with the names of its commands, separated by spaces.
pub(super) const GROUPS: &[(&str, &str)] = &[
    ("Basic", "dev server agent"),
    ("Query", "query series labels traces logs dashboards"),
    ("Analysis", "explain diagnose advise tsdb"),
    ("Ingestion", "write scrape cleaning import export"),
    ("Alerting", "rules slos alerts silence on-call"),
    (
        "Administration",
        "cluster backup archive access audit cert config",
    ),
    ("Offline", "storage raft-log accept-rollback"),
    ("Other", "promqltest completions"),
];

/// Replaces the flat list of commands in the program's help by the `GROUPS`.
pub(super) fn with_groups(program: Command) -> Command {
    let styles = program.get_styles();
    let header = styles.get_header();
    let literal = styles.get_literal();
    let names = program.get_subcommands().map(Command::get_name);
    let width = names.map(str::len).max().unwrap_or_default();
    let mut template = "{about}\n\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        template += &format!("\n{header}{title} commands:{header:#}\n");
        for command in names.split(' ').filter_map(|name| program.find_subcommand(name)) {
            let name = command.get_name();
            let about = command.get_about().unwrap_or_default();
            template += &format!("  {literal}{name:width$}{literal:#}  {about}\n");
        }
    }
    template += &format!("\n{header}Options:{header:#}\n{{options}}\n\n");
    program.help_template(template + "Run `quorate COMMAND --help` for the details of a command.")
}
