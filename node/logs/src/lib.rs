//! Log lines in record groups.
