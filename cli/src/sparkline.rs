//! Charts that fit into a cell of a table.

/// The maximum width of a chart.
pub(crate) const CHART_WIDTH: usize = 16;
const BARS: [char; 8] = ['▁', '▂', '▃', '▄', '▅', '▆', '▇', '█'];

/// Divides the values into at most `CHART_WIDTH` consecutive ranges, and draws a bar for the mean of each range. A
/// range without values is drawn as a space.
pub(crate) fn chart(values: &[Option<f64>]) -> String {
    let mean = |stretch: &[Option<f64>]| {
        let count = stretch.iter().flatten().count();
        (count > 0).then(|| stretch.iter().flatten().sum::<f64>() / count as f64)
    };
    let width = CHART_WIDTH.min(values.len());
    let stretch = |at: usize| &values[at * values.len() / width..(at + 1) * values.len() / width];
    let means: Vec<Option<f64>> = (0..width).map(stretch).map(mean).collect();
    let low = means.iter().flatten().copied().fold(f64::INFINITY, f64::min);
    let high = means.iter().flatten().copied().fold(f64::NEG_INFINITY, f64::max);
    // For a constant series, the division gives NaN, which the cast turns into the index of the lowest bar.
    let bar =
        |mean: f64| BARS[(((mean - low) / (high - low) * BARS.len() as f64) as usize).min(BARS.len() - 1)];
    means.into_iter().map(|mean| mean.map_or(' ', bar)).collect()
}

/// Like [`chart`], but the scale begins at 0 instead of the lowest mean, and a range whose counts are all 0 is drawn as
/// a space.
pub(crate) fn count_chart(counts: &[u64]) -> String {
    let width = CHART_WIDTH.min(counts.len());
    let stretch = |at: usize| &counts[at * counts.len() / width..(at + 1) * counts.len() / width];
    let mean = |stretch: &[u64]| stretch.iter().sum::<u64>() as f64 / stretch.len() as f64;
    let means = Vec::from_iter((0..width).map(stretch).map(mean));
    let high = means.iter().copied().fold(0.0, f64::max);
    // If all counts are 0, the division gives NaN, which the cast turns into the height 0.
    let height = |mean: f64| (mean / high * BARS.len() as f64).ceil() as usize;
    let bar = |mean: f64| height(mean).checked_sub(1).map_or(' ', |at| BARS[at]);
    means.into_iter().map(bar).collect()
}
