//! The report of one part of the benchmark: its figures, each with its target (*bar*), and the query results that have
//! changed.

use crate::commands::months::{mebibytes, yes_or_no};
use crate::differential::compare::{Answer, difference};
use crate::table;

#[derive(Debug, Default)]
pub(super) struct Report {
    /// What was stored, in a sentence.
    pub(super) load: String,
    figures: Vec<Figure>,
    /// The problems that were found. Any problem makes the run fail.
    pub(super) problems: Vec<String>,
}

#[derive(Debug)]
struct Figure {
    what: String,
    figure: String,
    bar: Option<Bar>,
}

#[derive(Debug)]
struct Bar {
    text: String,
    /// Whether the figure meets its bar, or `None` if the figure is not known.
    is_met: Option<bool>,
}

/// The answer to a query, with the query's name.
pub(super) type Named = (String, Answer);

impl Report {
    fn push(&mut self, what: &str, figure: String, bar: Option<Bar>) {
        let what = what.to_owned();
        self.figures.push(Figure { what, figure, bar });
    }

    /// Adds a figure that has no bar. The figure is `None` if only the proxy can count it and the run has no proxy.
    pub(super) fn note(&mut self, what: &str, figure: impl Into<Option<f64>>) {
        self.push(what, show(figure.into()), None);
    }

    /// Adds a size that has no bar.
    pub(super) fn note_bytes(&mut self, what: &str, bytes: impl Into<Option<u64>>) {
        self.note(&format!("{what}, MiB"), bytes.into().map(mebibytes));
    }

    /// Adds a figure with its highest allowed value.
    pub(super) fn at_most(&mut self, what: &str, figure: impl Into<Option<f64>>, limit: f64) {
        let figure = figure.into();
        let bar = Bar {
            text: if limit == 0.0 {
                "none".to_owned()
            } else {
                format!("at most {}", show(Some(limit)))
            },
            is_met: figure.map(|figure| figure <= limit),
        };
        self.push(what, show(figure), Some(bar));
    }

    /// Adds a count that has to reach a total.
    pub(super) fn all_of(&mut self, what: &str, count: usize, total: usize) {
        let bar = Bar {
            text: "all".to_owned(),
            is_met: Some(count == total),
        };
        self.push(what, format!("{count} of {total}"), Some(bar));
    }

    /// Records the error of a step as a problem, so that the other steps can continue.
    pub(super) fn note_failure(&mut self, step: anyhow::Result<()>) {
        self.problems.extend(step.err().map(|error| format!("{error:#}")));
    }

    /// Compares two sets of answers to the same queries, and reports each difference as a problem. It is also a problem
    /// if a query in `before` was refused, or if all answers in `before` are empty, because equal answers would then
    /// prove nothing.
    pub(super) fn compare(&mut self, what: &str, before: &[Named], after: &[Named]) {
        let mut same = 0;
        for ((name, before), (_, after)) in before.iter().zip(after) {
            let problem = match before {
                Answer::Refused(kind, text) => Some(format!("it was refused before: {kind}: {text}")),
                Answer::Values(_) => difference(after, before, false),
            };
            match problem {
                Some(problem) => self.problems.push(format!("{what}: {name}: {problem:.500}")),
                None => same += 1,
            }
        }
        if before.iter().all(|(_, answer)| answer.is_empty()) {
            self.problems.push(format!("{what}: no query has a result"));
        }
        self.all_of(&format!("identical answers {what}"), same, before.len());
    }

    pub(super) fn show(&self, part: &str) -> String {
        let mut rows = vec![[part, "figure", "bar", "met"].map(str::to_owned).to_vec()];
        for Figure { what, figure, bar } in &self.figures {
            let mut row = vec![what.clone(), figure.clone()];
            if let Some(Bar { text, is_met }) = bar {
                row.extend([text.clone(), is_met.map(yes_or_no).unwrap_or_default()]);
            }
            rows.push(row);
        }
        format!("{}\n{}", self.load, table::render(&rows))
    }
}

fn show(figure: Option<f64>) -> String {
    match figure {
        None => "not counted".to_owned(),
        Some(figure) if figure.fract() == 0.0 || figure >= 100.0 => format!("{figure:.0}"),
        Some(figure) if figure >= 10.0 => format!("{figure:.1}"),
        Some(figure) => format!("{figure:.2}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn answers(values: &[f64]) -> Vec<Named> {
        let answer = |value: &f64| Answer::Values([("up".to_owned(), [(1, *value)].into())].into());
        Vec::from_iter(values.iter().map(|value| ("a query".to_owned(), answer(value))))
    }

    #[test]
    fn a_changed_answer_is_a_problem_and_a_missed_bar_is_shown() {
        let mut report = Report::default();
        report.at_most("seconds", 5.25, 5.0);
        report.at_most("requests", None, 0.0);
        report.compare("now", &answers(&[1.0, 2.0]), &answers(&[1.0, 2.0]));
        assert!(report.problems.is_empty());
        report.compare("later", &answers(&[1.0, 2.0]), &answers(&[1.0, 3.0]));
        assert_eq!(report.problems, ["later: a query: up is 3 instead of 2 at 1"]);
        let table = "
part                          figure        bar  met
seconds                         5.25  at most 5   NO
requests                 not counted       none
identical answers now         2 of 2        all  yes
identical answers later       1 of 2        all   NO
";
        assert_eq!(report.show("part"), table);
    }

    #[test]
    fn refusals_and_empty_answers_prove_nothing() {
        let refused = vec![("a query".to_owned(), Answer::Refused("500".into(), "no".into()))];
        for same in [refused, answers(&[0.0])] {
            let mut report = Report::default();
            report.compare("later", &same, &same);
            assert!(!report.problems.is_empty());
        }
    }
}
