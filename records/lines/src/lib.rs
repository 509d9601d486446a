//! Log lines in the store of records.
