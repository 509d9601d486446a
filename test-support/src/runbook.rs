//! The commands in the manual, for tests that run them as they are written.

use anyhow::{Context as _, Result};

/// Returns the lines in the `sh` blocks of the section of `page` that has this second-level heading.
pub fn commands<'a>(page: &'a str, heading: &str) -> Result<Vec<&'a str>> {
    let (_, rest) = page
        .split_once(&format!("\n## {heading}\n"))
        .with_context(|| format!("the page has no section {heading:?}"))?;
    let section = rest.split("\n## ").next().unwrap_or(rest);
    let blocks = section.split("```").skip(1).step_by(2);
    let scripts = blocks.filter_map(|block| block.strip_prefix("sh\n"));
    let lines = scripts.flat_map(str::lines).map(str::trim);
    Ok(lines.filter(|line| !line.is_empty()).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_scripts_of_one_section_count() {
        let page = "# T\n## A\n```sh\none\n```\n```text\noutput\n```\n1.\n   ```sh\n   two\n   ```\n## B\n```sh\nthree\n```\n";
        assert_eq!(commands(page, "A").unwrap(), ["one", "two"]);
        assert!(commands(page, "C").is_err());
    }
}
