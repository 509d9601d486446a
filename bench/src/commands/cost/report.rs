//! The tables of a run and of several runs.

use crate::servers::Product;
use crate::table;

/// The figures that were measured for one product in one run.
pub(crate) trait Figures: Sized {
    /// Returns the name of the product's row.
    fn product(&self) -> &str;

    /// Returns the cells of the row. All products have the same columns.
    fn columns(&self) -> Vec<Column>;

    /// Fills in the figures that depend on the other products of the run, and returns a remark to print below the
    /// table.
    fn conclude(_results: &mut [Self]) -> Option<String> {
        None
    }
}

pub(crate) struct Column {
    name: &'static str,
    value: Option<f64>,
    decimals: usize,
    has_ratio: bool,
}

impl Column {
    pub(crate) fn plain(name: &'static str, value: impl Into<Option<f64>>, decimals: usize) -> Column {
        Column {
            name,
            value: value.into(),
            decimals,
            has_ratio: false,
        }
    }

    /// Creates a column that also shows the ratio of its value to the value of the baseline, [`base`].
    pub(crate) fn compared(name: &'static str, value: f64, decimals: usize) -> Column {
        Column {
            has_ratio: true,
            ..Column::plain(name, value, decimals)
        }
    }
}

/// Returns the baseline that the other products are compared with: VictoriaMetrics if it is in the results, and
/// otherwise Prometheus.
fn base<F: Figures>(results: &[F]) -> Option<&F> {
    let of = |product: Product| results.iter().find(|figures| figures.product() == product.name());
    of(Product::VictoriaMetrics).or_else(|| of(Product::Prometheus))
}

/// Formats the results of one run.
pub(crate) fn show_run<F: Figures>(results: &[F]) -> String {
    let base = base(results);
    let rows: Vec<Vec<(&F, Option<&F>)>> = results.iter().map(|own| vec![(own, base)]).collect();
    render(&rows)
}

/// Formats the medians of several runs. Ratios are computed within each run, because the machine's speed drifts between
/// runs.
pub(crate) fn show_medians<F: Figures>(runs: &[Vec<F>]) -> String {
    // Use the same baseline product for all runs. A run in which that product has failed gives no ratios, rather than
    // ratios to another product.
    let bases: Vec<&F> = runs
        .iter()
        .filter_map(|results| base(results.as_slice()))
        .collect();
    let has_victoria = bases
        .iter()
        .any(|base| base.product() == Product::VictoriaMetrics.name());
    let mut rows: Vec<Vec<(&F, Option<&F>)>> = Vec::new();
    for results in runs {
        let base = base(results.as_slice())
            .filter(|base| !has_victoria || base.product() == Product::VictoriaMetrics.name());
        for own in results {
            match rows.iter().position(|row| row[0].0.product() == own.product()) {
                Some(at) => rows[at].push((own, base)),
                None => rows.push(vec![(own, base)]),
            }
        }
    }
    render(&rows)
}

/// Renders a table. Each row has one or more measurements of a product, each paired with the baseline of its run.
fn render<F: Figures>(rows: &[Vec<(&F, Option<&F>)>]) -> String {
    let mut lines = Vec::new();
    for row in rows {
        let Some((first, _)) = row.first() else { continue };
        let mut head = vec![String::new()];
        let mut line = vec![first.product().to_owned()];
        for (at, column) in first.columns().iter().enumerate() {
            let value = |figures: &F| figures.columns().get(at)?.value;
            let values: Vec<f64> = row.iter().filter_map(|&(own, _)| value(own)).collect();
            head.push(column.name.to_owned());
            line.push(match spread(values) {
                Some([_, median, _]) => format!("{median:.decimals$}", decimals = column.decimals),
                None => "-".to_owned(),
            });
            if column.has_ratio {
                let ratios = row
                    .iter()
                    .filter_map(|&(own, base)| Some(value(own)? / value(base?)?));
                head.push("ratio".to_owned());
                line.push(match spread(ratios.collect()) {
                    Some([least, median, most]) if least < most => {
                        format!("{median:.2} ({least:.2} to {most:.2})")
                    }
                    Some([_, median, _]) => format!("{median:.2}"),
                    None => "-".to_owned(),
                });
            }
        }
        if lines.is_empty() {
            lines.push(head);
        }
        lines.push(line);
    }
    table::render(&lines)
}

/// Returns the minimum, the median and the maximum, or `None` if there are no values.
fn spread(mut values: Vec<f64>) -> Option<[f64; 3]> {
    values.sort_by(f64::total_cmp);
    let least = *values.first()?;
    let most = *values.last()?;
    let median = f64::midpoint(values[(values.len() - 1) / 2], values[values.len() / 2]);
    Some([least, median, most])
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Cpu(&'static str, f64);

    impl Figures for Cpu {
        fn product(&self) -> &str {
            self.0
        }

        fn columns(&self) -> Vec<Column> {
            vec![Column::compared("CPU", self.1, 1)]
        }
    }

    #[test]
    fn ratios_are_taken_within_each_run_that_has_the_base() {
        let pair = |own: f64, peer: f64| vec![Cpu("quorate", own), Cpu("victoria-metrics", peer)];
        let without = vec![Cpu("quorate", 4.0), Cpu("prometheus", 100.0)];
        let table = show_medians(&[pair(1.0, 2.0), pair(9.0, 3.0), pair(2.0, 8.0), without]);
        let row: Vec<&str> = table.lines().nth(1).unwrap().split_whitespace().collect();
        assert_eq!(row.join(" "), "quorate 3.0 0.50 (0.25 to 3.00)");
    }
}
