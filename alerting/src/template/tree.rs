//! What a template is made of, once it is parsed.

use std::sync::Arc;

use super::builtin::Escaper;
use super::value::Value;

/// Nodes in a row.
pub(super) type Block = Arc<[Node]>;

/// A piece of a template.
#[derive(Debug)]
pub(super) enum Node {
    /// Written as it is.
    Text(Arc<str>),
    /// Its value is written, unless it declares a variable.
    Action(Pipeline),
    /// `if`, and `with`, which also makes the value the dot.
    Choice {
        condition: Pipeline,
        is_with: bool,
        then: Block,
        otherwise: Block,
    },
    /// `range`.
    Repeat {
        over: Pipeline,
        body: Block,
        otherwise: Block,
    },
    /// `template`.
    Call {
        name: String,
        data: Option<Pipeline>,
        line: u32,
    },
    /// `break`.
    Break,
    /// `continue`.
    Continue,
}

/// Commands, each given the value of the one before.
#[derive(Debug)]
pub(super) struct Pipeline {
    pub(super) line: u32,
    /// Variables that take the value; two for `range`.
    pub(super) variables: Vec<String>,
    /// Whether they are there already.
    pub(super) assigns: bool,
    pub(super) commands: Vec<Command>,
}

impl Pipeline {
    /// The variable and the new items of `$list = append $list …`.
    pub(super) fn as_append(&self) -> Option<(&str, &[Operand])> {
        let ([target], [Command(operands)]) = (self.variables.as_slice(), self.commands.as_slice()) else {
            return None;
        };
        let [
            Operand::Function(name),
            Operand::Variable(source, fields),
            more @ ..,
        ] = operands.as_slice()
        else {
            return None;
        };
        (self.assigns && name == "append" && source == target && fields.is_empty()).then_some((target, more))
    }

    /// If the last command is `html` or `urlquery`: the commands before it, which one it is, and its operands.
    pub(super) fn as_escaped(&self) -> Option<(&[Command], Escaper, &[Operand])> {
        let (Command(last), before) = self.commands.split_last()?;
        let [Operand::Function(name), operands @ ..] = last.as_slice() else {
            return None;
        };
        Some((before, Escaper::named(name)?, operands))
    }
}

/// A function, method or value, and its arguments.
#[derive(Debug)]
pub(super) struct Command(pub(super) Vec<Operand>);

#[derive(Debug)]
pub(super) enum Operand {
    Dot,
    Constant(Value),
    /// Fields of the dot.
    Field(Vec<String>),
    /// A variable and fields of its value.
    Variable(String, Vec<String>),
    Function(String),
    /// A pipeline in parentheses and fields of its value.
    Nested(Box<Pipeline>, Vec<String>),
}
