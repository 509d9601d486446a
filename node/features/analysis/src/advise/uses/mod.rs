//! Finds the metrics and labels that dashboards, the templates of rules and the web UI need, whether or not anybody has
//! looked at them lately.

mod dashboard;
mod query;
mod template;
#[cfg(test)]
mod tests;
mod tokens;
mod variables;
mod web_ui;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Instant;

use quorate_api::ApiError;
use quorate_dashboard_format::Dashboard;
use quorate_dashboards_api::DashboardApi;
use quorate_proto::ErrorCode;
use quorate_read::Read;
use quorate_runtime::off_worker;
use quorate_series::{MatchOp, Matcher};

pub(super) use query::COUNTING;
use query::{Reading, Selection};
use variables::ANY;

use super::rules::{ParsedRule, Rules};
use super::run::{AdviceRun, DAY_MS, NAME, listed, quoted};

/// The memory limit for the distinct names and selectors of a tenant's dashboards and templates. About 100,000 of them
/// fit.
const MAX_BYTES: usize = 32 << 20;
/// The approximate memory that a selection needs beyond its text.
const SELECTION_BYTES: usize = 256;
/// The maximum number of labels that are tracked for a metric. If more are needed, all of its labels count as needed.
const MAX_LABELS: usize = 32;

/// A user of a metric, which is a dashboard, a rule or a view of the web UI. The text describes that user for a
/// message.
type User = Arc<str>;

/// What the users of a metric need from it. For each need, only one of the users is remembered.
#[derive(Debug, Clone)]
pub(super) struct Use {
    pub user: User,
    /// The labels by which a query filters or groups, each with one user that needs it.
    labels: BTreeMap<Arc<str>, User>,
    /// A user that doesn't sum the series, so that removing any label would change its result.
    all_labels: Option<User>,
    /// The shortest range of any query, in milliseconds, and the user of that query. The range is 0 for a query that
    /// needs every sample.
    shortest_range: Option<(i64, User)>,
}

impl Use {
    fn by(user: &User) -> Use {
        Use {
            user: user.clone(),
            labels: BTreeMap::new(),
            all_labels: None,
            shortest_range: None,
        }
    }

    fn of(user: &User, reading: &Reading, shared: &Reading) -> Use {
        let mut of = Use::by(user);
        of.shortest_range = reading.shortest_range_ms.map(|range_ms| (range_ms, user.clone()));
        for label in reading.labels.iter().chain(&shared.labels).take(4 * MAX_LABELS) {
            of.add_label(&label.as_str().into(), user);
        }
        of
    }

    fn add_label(&mut self, label: &Arc<str>, user: &User) {
        if label.contains(ANY) || (self.labels.len() >= MAX_LABELS && !self.labels.contains_key(label)) {
            self.all_labels.get_or_insert_with(|| user.clone());
        } else {
            self.labels.entry(label.clone()).or_insert_with(|| user.clone());
        }
    }

    fn add(&mut self, other: &Use) {
        for (label, user) in &other.labels {
            self.add_label(label, user);
        }
        self.all_labels = self.all_labels.take().or_else(|| other.all_labels.clone());
        let both = [self.shortest_range.take(), other.shortest_range.clone()];
        self.shortest_range = both.into_iter().flatten().min();
    }
}

/// The selections of all users, before they are matched with the tenant's metrics.
#[derive(Default)]
struct Mentions {
    uses: BTreeMap<Selection, Use>,
    /// The users that have a [`Selection::Unknown`].
    of_unknown: BTreeSet<User>,
    bytes: usize,
}

impl Mentions {
    fn of_web_ui() -> Mentions {
        let mut mentions = Mentions::default();
        for (user, patterns) in web_ui::READERS {
            let of_view = Use {
                all_labels: Some(user.into()),
                ..Use::by(&user.into())
            };
            let selection = Selection::Pattern(patterns.join("|"));
            mentions.uses.insert(selection, of_view);
        }
        mentions
    }

    fn add_dashboard(&mut self, uid: &str, text: &str) -> Result<(), ApiError> {
        let parsed = Dashboard::parse(text)
            .map_err(|error| ApiError::new(ErrorCode::Internal, format!("{}: {error}", quoted(uid))))?;
        let user = format!("the dashboard {} ({uid})", quoted(parsed.title())).into();
        let (readings, shared) = dashboard::readings(&parsed);
        readings
            .iter()
            .chain([&shared])
            .try_for_each(|reading| self.add(&user, reading, &shared))
    }

    fn add_templates(&mut self, parsed: &ParsedRule) -> Result<(), ApiError> {
        let templates = parsed
            .rule
            .labels
            .values()
            .chain(parsed.rule.annotations.values());
        for reading in templates.flat_map(|text| template::readings(text)) {
            self.add(&parsed.in_words().into(), &reading, &Reading::default())?;
        }
        // `Rules::inputs` already covers the names and selectors of the expression. So only an expression that reads
        // all series has to be recorded here.
        if Read::of_expr(&parsed.expr).contains(&Read::Everything) {
            self.of_unknown.insert(parsed.in_words().into());
        }
        Ok(())
    }

    fn add(&mut self, user: &User, reading: &Reading, shared: &Reading) -> Result<(), ApiError> {
        let of_query = Use::of(user, reading, shared);
        for (selection, is_summed) in &reading.selections {
            if !self.uses.contains_key(selection) {
                self.bytes += SELECTION_BYTES;
                if let Selection::Name(text) | Selection::Pattern(text) | Selection::Selector(text) =
                    selection
                {
                    self.bytes += text.len();
                }
            }
            if self.bytes > MAX_BYTES {
                let what = format!(
                    "their different names and selectors take more than {} MiB",
                    MAX_BYTES >> 20
                );
                return Err(ApiError::new(ErrorCode::TooLarge, what));
            }
            let known = self
                .uses
                .entry(selection.clone())
                .or_insert_with(|| Use::by(user));
            known.add(&of_query);
            if *selection == Selection::Unknown {
                self.of_unknown.insert(user.clone());
            } else if !is_summed {
                known.all_labels.get_or_insert_with(|| user.clone());
            }
        }
        Ok(())
    }

    async fn read_dashboards(&mut self, api: &dyn DashboardApi, tenant: &str) -> Result<(), ApiError> {
        let summaries = match api.list(tenant).await {
            // The cluster's format level doesn't support dashboards yet, so the tenant has none.
            Err(error) if error.code == ErrorCode::Disabled => Vec::new(),
            listed => listed?,
        };
        for summary in summaries {
            match api.get(tenant, &summary.uid).await {
                Ok((_, text)) => off_worker(true, || self.add_dashboard(&summary.uid, &text))?,
                // The dashboard was deleted after it was listed, so it is skipped.
                Err(error) if error.code == ErrorCode::NotFound => {}
                Err(error) => return Err(error),
            }
            // Yield, because the request's timeout couldn't otherwise interrupt this loop.
            tokio::task::yield_now().await;
        }
        Ok(())
    }
}

/// The uses of a tenant's metrics.
#[derive(Default)]
pub(super) struct Uses {
    by_metric: HashMap<String, Use>,
    /// The combined needs of the queries whose metrics can't be determined.
    unknown: Option<Use>,
    of_unknown: BTreeSet<User>,
}

impl Uses {
    /// Finds the uses of the tenant's metrics, whose names are in `names`. Fails unless all dashboards can be read.
    pub(super) async fn read(
        run: &AdviceRun<'_>,
        api: &dyn DashboardApi,
        rules: &Rules,
        names: &BTreeSet<String>,
    ) -> Result<Uses, ApiError> {
        let mut mentions = Mentions::of_web_ui();
        let deadline = run.caller.deadline;
        off_worker(true, || {
            rules
                .all
                .iter()
                .try_for_each(|parsed| mentions.add_templates(parsed))
        })?;
        let reading = mentions.read_dashboards(api, &run.caller.tenant);
        tokio::time::timeout_at(deadline.into(), reading)
            .await
            .map_err(|_| too_slow())??;
        let (mut uses, selectors) = off_worker(true, || Uses::of(mentions, names, deadline))?;
        for (selector, of_selector) in selectors {
            match run.values(NAME, vec![selector], run.now_ms - DAY_MS).await {
                Ok(metrics) => off_worker(true, || {
                    metrics.iter().for_each(|metric| uses.add(metric, &of_selector));
                }),
                Err(error) if error.code == ErrorCode::BadData => uses.add_unknown(&of_selector),
                Err(error) => return Err(error),
            }
        }
        Ok(uses)
    }

    /// Matches the mentions with the metrics in `names`. Also returns the selectors without a metric name, because
    /// their metrics have to be looked up in the index.
    fn of(
        mentions: Mentions,
        names: &BTreeSet<String>,
        deadline: Instant,
    ) -> Result<(Uses, Vec<(String, Use)>), ApiError> {
        let mut uses = Uses {
            of_unknown: mentions.of_unknown,
            ..Uses::default()
        };
        let mut selectors = Vec::new();
        for (selection, of_selection) in mentions.uses {
            match selection {
                Selection::Name(name) => uses.add(&name, &of_selection),
                Selection::Pattern(_) if Instant::now() >= deadline => return Err(too_slow()),
                Selection::Pattern(pattern) => match Matcher::new(MatchOp::Re, NAME, &pattern) {
                    Ok(matcher) => {
                        let matching = names.iter().filter(|name| matcher.matches(name));
                        matching.for_each(|name| uses.add(name, &of_selection));
                    }
                    Err(_) => uses.add_unknown(&of_selection),
                },
                Selection::Selector(selector) => selectors.push((selector, of_selection)),
                Selection::Unknown => uses.add_unknown(&of_selection),
            }
        }
        Ok((uses, selectors))
    }

    fn add(&mut self, metric: &str, more: &Use) {
        let known = self.by_metric.entry(metric.to_owned());
        known.or_insert_with(|| Use::by(&more.user)).add(more);
    }

    fn add_unknown(&mut self, more: &Use) {
        self.of_unknown.insert(more.user.clone());
        self.unknown.get_or_insert_with(|| Use::by(&more.user)).add(more);
    }

    pub(super) fn of_metric(&self, metric: &str) -> Option<&Use> {
        self.by_metric.get(metric)
    }

    /// Returns a user that would see a different result if the metric lost the label.
    pub(super) fn user_of_label(&self, metric: &str, label: &str) -> Option<&str> {
        let own = self.of_metric(metric);
        let own = own.and_then(|own| own.labels.get(label).or(own.all_labels.as_ref()));
        own.or_else(|| self.unknown.as_ref()?.labels.get(label))
            .map(|user| &**user)
    }

    /// Returns a user that may read the metric over a range shorter than `range_ms`, or that needs every sample.
    pub(super) fn user_of_shorter_range(&self, metric: &str, range_ms: i64) -> Option<&str> {
        let uses = self.of_metric(metric).into_iter().chain(&self.unknown);
        let mut ranges = uses.filter_map(|one| one.shortest_range.as_ref());
        ranges
            .find(|(shortest_ms, _)| *shortest_ms < range_ms)
            .map(|(_, user)| &**user)
    }

    /// Returns a sentence to append to the evidence if there are queries whose metrics can't be determined, and
    /// otherwise an empty string.
    pub(super) fn doubt(&self) -> String {
        if self.of_unknown.is_empty() {
            return String::new();
        }
        let users: Vec<String> = self.of_unknown.iter().map(ToString::to_string).collect();
        format!(" First check what may read any metric: {}.", listed(&users))
    }
}

fn too_slow() -> ApiError {
    ApiError::new(ErrorCode::Timeout, "that timed out; retry with a longer timeout")
}
