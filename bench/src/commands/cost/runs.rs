//! Repeats a load with the products in alternation, and prints each run when it ends.

use anyhow::{Result, ensure};

use super::args::Kind;
use super::report::{self, Figures};

/// The runs of one load.
pub(crate) struct Runs {
    pub(crate) kind: Kind,
    /// A description of the load.
    pub(crate) title: String,
    pub(crate) count: usize,
    /// Whether all products run at the same time.
    pub(crate) together: bool,
}

impl Runs {
    /// Performs and prints all runs. `measure` gets the subjects that run at the same time. If it fails, the other
    /// measurements are still made and shown, and an error is returned at the end.
    pub(crate) fn repeat<S, F: Figures>(
        &self,
        subjects: &[S],
        measure: impl Fn(&[S]) -> Result<Vec<F>>,
    ) -> Result<()> {
        ensure!(!subjects.is_empty(), "none of the products is installed");
        let kind = self.kind;
        let mut all = Vec::new();
        let mut failures = 0_usize;
        for run in 1..=self.count {
            let mut results: Vec<F> = Vec::new();
            for group in subjects.chunks(if self.together { subjects.len() } else { 1 }) {
                match measure(group) {
                    Ok(figures) => results.extend(figures),
                    Err(error) => {
                        eprintln!("FAILED in run {run} of {kind:?}: {error:#}");
                        failures += 1;
                    }
                }
            }
            if results.is_empty() {
                continue;
            }
            let remark = F::conclude(&mut results);
            println!("{kind:?}: {}\n{}", self.title, report::show_run(&results));
            if let Some(remark) = remark {
                println!("{remark}\n");
            }
            all.push(results);
        }
        if all.len() > 1 {
            println!(
                "{kind:?}: medians of {} runs\n{}",
                all.len(),
                report::show_medians(&all)
            );
        }
        ensure!(failures == 0, "{failures} of its measurements failed");
        Ok(())
    }
}

/// Calls `work` for all items in parallel. `work` must not start servers, because a server ends when the thread that
/// started it ends.
pub(crate) fn in_parallel<I: Send, T: Send>(
    items: impl IntoIterator<Item = I>,
    work: impl Fn(I) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let work = &work;
    std::thread::scope(|scope| {
        let threads: Vec<_> = items
            .into_iter()
            .map(|item| scope.spawn(move || work(item)))
            .collect();
        threads
            .into_iter()
            .map(|thread| {
                thread
                    .join()
                    .unwrap_or_else(|panic| std::panic::resume_unwind(panic))
            })
            .collect()
    })
}
