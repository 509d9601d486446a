//! Elasticsearch's parameter `filter_path`, with which a sender selects the fields of the response.

use quorate_api::ApiError;
use quorate_proto::ErrorCode;

/// The maximum size of all patterns together.
const MAX_BYTES: usize = 1_024;

/// Patterns such as `items.*.status`. `*` is any name, `**` is any path, and a leading `-` excludes.
#[derive(Default)]
pub(super) struct Filter {
    included: Vec<Vec<String>>,
    excluded: Vec<Vec<String>>,
}

impl Filter {
    pub(super) fn of(parameters: &[(String, String)]) -> Result<Filter, ApiError> {
        let lists = parameters.iter().filter(|(name, _)| name == "filter_path");
        if lists.clone().map(|(_, list)| list.len()).sum::<usize>() > MAX_BYTES {
            let what = format!("filter_path may have at most {MAX_BYTES} bytes");
            return Err(ApiError::new(ErrorCode::BadData, what));
        }
        let mut filter = Filter::default();
        let patterns = lists.flat_map(|(_, list)| list.split(',')).map(str::trim);
        for pattern in patterns.filter(|pattern| !pattern.is_empty()) {
            let (list, pattern) = match pattern.strip_prefix('-') {
                Some(pattern) => (&mut filter.excluded, pattern),
                None => (&mut filter.included, pattern),
            };
            let mut names = Vec::from_iter(pattern.split('.').map(String::from));
            // Collapse repeated `**`, because each repetition multiplies the cost of matching.
            names.dedup_by(|one, other| one == "**" && other == "**");
            list.push(names);
        }
        Ok(filter)
    }

    /// Whether the value at this path is kept in the response. The items of a list have the same path as the list.
    pub(super) fn keeps(&self, path: &[&str]) -> bool {
        let any = |patterns: &[Vec<String>]| patterns.iter().any(|pattern| covers(pattern, path));
        (self.included.is_empty() || any(&self.included)) && !any(&self.excluded)
    }
}

/// Whether the pattern matches the path, or the path of an object that encloses it.
fn covers(pattern: &[String], path: &[&str]) -> bool {
    match (pattern, path) {
        ([], _) => true,
        ([first, rest @ ..], _) if first == "**" => (0..=path.len()).any(|at| covers(rest, &path[at..])),
        ([first, rest @ ..], [name, below @ ..]) => {
            let matches = match first.split_once('*') {
                Some((start, end)) => name.strip_prefix(start).is_some_and(|it| it.ends_with(end)),
                None => first == name,
            };
            matches && covers(rest, below)
        }
        (_, []) => false,
    }
}
