//! Lists the commands and flags that the program's help shows, and the keys of the configuration.

use std::collections::BTreeSet;
use std::process::Command;

fn output(mut command: Command, arguments: &[&str]) -> String {
    crate::support::commands::output(command.args(arguments))
}

/// Returns one line for each command, argument and flag, and for each flag's default, environment variable and possible
/// values.
///
/// `promised` is the list of such lines that was recorded for a release. The help doesn't list old spellings of
/// commands, so `--help` is also run for each command in `promised`.
pub(crate) fn commands(program: &dyn Fn() -> Command, promised: &str) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    let mut asked = BTreeSet::new();
    let paths = promised
        .lines()
        .map(|line| line.split(' ').skip(1).map(str::to_owned).collect());
    let mut todo: Vec<Vec<String>> = paths.chain([Vec::new()]).collect();
    todo.retain(|path| path.iter().all(|word| word.starts_with(char::is_alphabetic)));
    while let Some(path) = todo.pop() {
        if !asked.insert(path.clone()) {
            continue;
        }
        let mut arguments: Vec<&str> = path.iter().map(String::as_str).collect();
        arguments.push("--help");
        let help = output(program(), &arguments);
        let name = ["quorate"].into_iter().chain(path.iter().map(String::as_str));
        let name = name.collect::<Vec<_>>().join(" ");
        for below in Help::read(&help, &name, &mut found) {
            todo.push(path.iter().cloned().chain([below]).collect());
        }
        found.insert(name);
    }
    found
}

/// Returns `lines` and, for each line about a flag with hidden aliases, a copy of the line with each alias. The aliases
/// come from this version's parser, because the help doesn't list them.
pub(crate) fn with_old_spellings(lines: &BTreeSet<String>) -> BTreeSet<String> {
    let program = quorate_node::command_line::command();
    let respell = |line: &String| {
        let (path, rest) = line.split_once(" --")?;
        let name = rest.split(' ').next()?;
        let mut words = path.split(' ').skip(1);
        let command = words.try_fold(&program, |command, word| command.find_subcommand(word))?;
        let flag = command
            .get_arguments()
            .find(|flag| flag.get_long() == Some(name))?;
        let aliases = flag.get_all_aliases()?.into_iter();
        Some(Vec::from_iter(
            aliases.map(|old| format!("{path} --{old}{}", &rest[name.len()..])),
        ))
    };
    lines
        .iter()
        .filter_map(respell)
        .flatten()
        .chain(lines.iter().cloned())
        .collect()
}

/// The parser's position within a help text.
#[derive(Default)]
struct Help {
    heading: String,
    /// All names of the flag that the current lines of the help describe.
    flags: Vec<String>,
}

impl Help {
    /// Reads the help text of the command `name`, and adds a line to `found` for each fact about its arguments and
    /// flags. Returns the command's subcommands.
    fn read(text: &str, name: &str, found: &mut BTreeSet<String>) -> Vec<String> {
        let mut help = Help::default();
        let mut below = Vec::new();
        for line in text.lines() {
            let words = line.trim();
            if !line.starts_with(' ') && line.ends_with(':') {
                let is_group = line.ends_with(" commands:");
                help = Help {
                    heading: if is_group { "Commands:" } else { line }.to_owned(),
                    ..Help::default()
                };
                continue;
            }
            let is_entry = line.starts_with("  ") && !line.starts_with("   ");
            match help.heading.as_str() {
                "Commands:" if is_entry => {
                    let command = words.split(' ').next().unwrap();
                    if command != "help" {
                        below.push(command.to_owned());
                    }
                }
                "Arguments:" if is_entry => {
                    found.insert(format!("{name} {}", shape(words.split("  ").next().unwrap())));
                }
                "" | "Commands:" | "Arguments:" => {}
                _ => help.flag_line(words, name, found),
            }
        }
        below
    }

    fn flag_line(&mut self, words: &str, name: &str, found: &mut BTreeSet<String>) {
        if words.starts_with('-') && !words.starts_with("- ") {
            let signature = words.split("  ").next().unwrap();
            let (names, value) = match signature.find(['<', '[']) {
                Some(at) => (&signature[..at], shape(&signature[at..])),
                None => (signature, String::new()),
            };
            self.flags = names
                .split(", ")
                .map(|flag| format!("{name} {}", flag.trim()))
                .collect();
            let aliases = bracketed(words, "alias")
                .into_iter()
                .chain(bracketed(words, "aliases"));
            let aliases = aliases.flat_map(|names| names.split(", "));
            self.flags.extend(aliases.map(|flag| format!("{name} {flag}")));
            // Leave out `-h` and `--help`, because every command has them.
            self.flags
                .retain(|flag| !flag.ends_with(" -h") && !flag.ends_with(" --help"));
            found.extend(
                self.flags
                    .iter()
                    .map(|flag| format!("{flag} {value}").trim_end().to_owned()),
            );
        }
        let default = bracketed(words, "default").map(|value| format!("= {value}"));
        let variable = bracketed(words, "env").map(|value| format!("${}", value.split('=').next().unwrap()));
        let listed = bracketed(words, "possible values").into_iter();
        let listed = listed.flat_map(|values| values.split(", ")).map(str::to_owned);
        let described = words.strip_prefix("- ").and_then(|rest| rest.split(':').next());
        let facts = default
            .into_iter()
            .chain(variable)
            .chain(listed)
            .chain(described.map(str::to_owned));
        for fact in facts {
            found.extend(self.flags.iter().map(|flag| format!("{flag} {fact}")));
        }
    }
}

/// Returns the text in the brackets that begin with `[what: `.
fn bracketed<'a>(words: &'a str, what: &str) -> Option<&'a str> {
    let (_, rest) = words.split_once(&format!("[{what}: "))?;
    let end = rest.find("] [").or_else(|| rest.rfind(']'))?;
    Some(&rest[..end])
}

/// Removes the name from an argument as the help shows it: `<FILE>...` becomes `<>...`.
fn shape(argument: &str) -> String {
    argument.chars().filter(|c| "<>[]=.".contains(*c)).collect()
}

/// Every key of the configuration file with its default.
pub(crate) fn configuration(program: &dyn Fn() -> Command) -> BTreeSet<String> {
    let text = output(program(), &["check", "example"]);
    let mut section = "";
    let mut found = BTreeSet::new();
    for line in text.lines().filter(|line| !line.trim().starts_with('#')) {
        let Some((key, value)) = line.split_once(':') else {
            continue;
        };
        if !key.starts_with(' ') {
            section = key;
            found.insert(line.trim().to_owned());
        } else if section != "peers" {
            found.insert(format!("{section}.{}:{value}", key.trim()));
        }
    }
    found
}

#[test]
fn help_is_read() {
    let text = "Does.\n\nUsage: quorate do [OPTIONS] <FILE>...\n\nCommands:\n  it    Do it\n  help  Print\n\n\
                Arguments:\n  <FILE>...  What\n\nOptions:\n  -t, --to <TIME>\n          When\n          \n          \
                [env: TO=]\n          [default: 1m]\n\n      --how <HOW>\n          Possible values:\n          \
                - well: Good\n      --for <A>  Whom [alias: --tenant]\n      --all[=<VALUE>]  All [default: false] [env: ALL=]\n";
    let mut found = BTreeSet::new();
    assert_eq!(Help::read(text, "quorate do", &mut found), ["it"]);
    let expected = [
        "--all $ALL",
        "--all = false",
        "--all [=<>]",
        "--for <>",
        "--how <>",
        "--how well",
        "--tenant <>",
        "--to $TO",
        "--to <>",
        "--to = 1m",
        "-t $TO",
        "-t <>",
        "-t = 1m",
        "<>...",
    ];
    let found: Vec<&str> = found.iter().map(|line| &line["quorate do ".len()..]).collect();
    assert_eq!(found, expected);
}
