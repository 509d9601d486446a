//! From a query's text to its tree, and back.

mod expression;
mod lexer;
mod parser;
mod print;
mod selection;
pub(crate) mod tree;

pub(crate) use expression::{Root, parse};
