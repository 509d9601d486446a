//! Parses the text of a query into a syntax tree, and formats a tree as text.

mod expression;
mod lexer;
mod parser;
mod print;
mod selection;
pub(crate) mod tree;

pub(crate) use expression::{Root, parse};
