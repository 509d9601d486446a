//! The reference of the configuration, and the example file.

use quorate_config::{Key, declared_keys, environment_variable, flag};

use super::generated::{NOTICE, check, prose};

const INTRODUCTION: &str = "\
# Configuration

`quorate server` reads a YAML file, given by `--config FILE` or `QUORATE_CONFIG`. Every key is also a flag and an
environment variable. A flag overrides the variable, which overrides the file. A key such as `write.linger` is written
in its section:

```yaml
node_id: 1
write:
  linger: 10ms
```

`quorate config example` prints a file with all keys, and `quorate config check FILE` reports each error in a file with
its line. A node reads its configuration when it starts.

Durations are written as in Prometheus: `300ms`, `10s`, `1h30m`, `15d`. Sizes have a unit, as in `64MiB`, `1GiB` and
`500MB`, or are a number of bytes.
";

/// Returns a short name for a common type. `accepts` is the description of the type that error messages use, and is
/// returned unchanged for any other type.
fn type_name(accepts: &str) -> &str {
    let short = [
        ("a whole number", "integer"),
        ("a number", "number"),
        ("true or false", "boolean"),
        ("text", "string"),
        ("a path", "path"),
        ("a duration", "duration"),
        ("a size", "size"),
        ("an IP address and port", "IP address and port"),
        ("a list of names", "list of strings"),
    ];
    let found = short.into_iter().find(|(start, _)| accepts.starts_with(start));
    found.map_or(accepts, |(_, name)| name)
}

fn describe(key: &Key) -> String {
    let path = &key.path;
    let help = prose(&key.help);
    let Some(accepts) = key.accepts else {
        return format!("\n## `{path}`\n\n{help}\n");
    };
    let default = match key.default.as_str() {
        _ if path == "node_id" => "none".to_owned(),
        "" => "empty".to_owned(),
        value => format!("`{value}`"),
    };
    format!(
        "\n### `{path}`\n\n{help}\n\n- Type: {}\n- Default: {default}\n- Flag: `{}`\n- Variable: `{}`\n",
        prose(type_name(accepts)),
        flag(path),
        environment_variable(path),
    )
}

#[test]
fn the_reference_of_the_configuration_is_current() {
    let is_general = |key: &Key| key.accepts.is_some() && !key.path.contains('.');
    let (general, in_sections): (Vec<Key>, Vec<Key>) = declared_keys().into_iter().partition(is_general);
    let sections = in_sections.iter().filter(|key| key.accepts.is_none());
    let links: Vec<String> = sections.map(|key| format!("[`{0}`](#{0})", key.path)).collect();
    let mut page = format!(
        "{NOTICE}\n\n{INTRODUCTION}\nSections: {}.\n\n## Top-level keys\n",
        links.join(", ")
    );
    page.extend(general.iter().chain(&in_sections).map(describe));
    check("docs/reference/configuration.md", &page);
}

#[test]
fn the_example_configuration_is_current() {
    check("deploy/quorate.example.yaml", &quorate_config::example());
}
