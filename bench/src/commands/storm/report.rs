//! The figures of alert storms, and the table that shows them.

use super::probes::Worst;
use super::{Grouping, Kill};
use crate::table;

/// The results of one storm.
#[derive(Debug)]
pub(crate) struct Figures {
    pub grouping: Grouping,
    pub kill: Kill,
    pub delivered: u64,
    pub missing: u64,
    /// The number of repeated deliveries, which are all deliveries of an alert after its first.
    pub repeated: u64,
    /// The seconds from the evaluation that starts the storm (the tick) to the first delivery. `last_s` and `killed_s`
    /// count from the tick too.
    pub first_s: Option<f64>,
    pub last_s: Option<f64>,
    pub killed_s: Option<f64>,
    pub election_s: Option<f64>,
    /// The index of the node that was killed.
    pub killed: Option<usize>,
    /// By how much the peak memory of each node exceeded its memory before the storm.
    pub memory_growth_mib: Vec<u64>,
    pub other_alerts: Worst,
    /// The waits of the storm's tenant and of the other tenant.
    pub silences: [Worst; 2],
    pub deletions: [Worst; 2],
    pub final_deletion_s: Option<f64>,
    pub last_error: String,
    pub failures: Vec<String>,
}

impl Figures {
    /// Returns the rows of the table. Each has a name, a target (*bar*) and the measured value.
    fn rows(&self) -> Vec<(String, &'static str, String)> {
        let seconds = |value: Option<f64>| value.map_or("-".to_owned(), |value| format!("{value:.2} s"));
        let mut rows = Vec::new();
        let mut row = |name: &str, bar, value| rows.push((name.to_owned(), bar, value));
        row("grouping", "bar", format!("{:?}", self.grouping).to_lowercase());
        row("kill", "", format!("{:?}", self.kill).to_lowercase());
        row("alerts delivered", "", self.delivered.to_string());
        row("  missing", "0", self.missing.to_string());
        row("  repeated", "", self.repeated.to_string());
        row("from the tick to the first", "10 s", seconds(self.first_s));
        row("  to the last", "", seconds(self.last_s));
        row("  to the kill", "", seconds(self.killed_s));
        row("election", "", seconds(self.election_s));
        for (node, growth) in self.memory_growth_mib.iter().enumerate() {
            let note = if self.killed == Some(node) {
                "(killed) "
            } else {
                ""
            };
            let name = format!("more memory on node {}", node + 1);
            row(&name, "1024 MiB", format!("{note}{growth} MiB"));
        }
        for (name, bar, worst) in [
            ("other tenant's alert, interval 1 s", "3 s", &self.other_alerts),
            ("silence", "2 s", &self.silences[0]),
            ("other tenant's silence", "2 s", &self.silences[1]),
            ("deletion of a rule", "2 s", &self.deletions[0]),
            ("other tenant's deletion", "2 s", &self.deletions[1]),
        ] {
            row(name, bar, seconds(worst.usual_s));
            row("  during the election", "", seconds(worst.election_s));
        }
        row(
            "deletion of the storm's rule",
            "2 s",
            seconds(self.final_deletion_s),
        );
        rows
    }
}

/// Renders a table with a column for each storm. It shows the longest wait of each kind.
pub(crate) fn render(storms: &[Figures]) -> String {
    let mut rows: Vec<Vec<String>> = Vec::new();
    for storm in storms {
        for (at, (name, bar, value)) in storm.rows().into_iter().enumerate() {
            match rows.get_mut(at) {
                Some(row) => row.push(value),
                None => rows.push(vec![name, bar.to_owned(), value]),
            }
        }
    }
    let mut text = table::render(&rows);
    for storm in storms.iter().filter(|storm| !storm.last_error.is_empty()) {
        text.push_str(&format!("\nThe rule's lastError: {}\n", storm.last_error));
    }
    text
}
