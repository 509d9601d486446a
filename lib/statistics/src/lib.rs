//! Baselines, forecasts, clustering and correlation, as pure functions of columns of numbers.
