//! The syntax tree of a parsed template.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::escaper::Escaper;
use crate::value::Value;

/// A sequence of nodes.
pub(crate) type Block = Arc<[Node]>;

/// The bodies of defined templates, by name.
pub(crate) type Definitions = BTreeMap<String, Block>;

/// A piece of a template.
#[derive(Debug)]
pub(crate) enum Node {
    /// Text that is written as it is.
    Text(Arc<str>),
    /// A pipeline whose value is written, unless it declares or assigns a variable.
    Action(Pipeline),
    /// `if` or `with`. A `with` also sets the dot to the value of its condition.
    Branch {
        condition: Pipeline,
        is_with: bool,
        then: Block,
        otherwise: Block,
    },
    /// `range`.
    Range {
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

/// A sequence of commands. Each command gets the result of the previous one as its last argument.
#[derive(Debug)]
pub(crate) struct Pipeline {
    pub(crate) line: u32,
    /// The variables that the pipeline's value is stored in. A `range` can have two.
    pub(crate) variables: Vec<String>,
    /// Whether the variables are assigned (`=`) and not declared (`:=`).
    pub(crate) assigns: bool,
    pub(crate) commands: Vec<Command>,
}

impl Pipeline {
    /// If the pipeline has the form `$list = append $list …`, returns the variable's name and the appended items.
    pub(crate) fn as_append(&self) -> Option<(&str, &[Operand])> {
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

    /// If the last command is `html` or `urlquery`, returns the commands before it, the escaper and its operands.
    pub(crate) fn as_escaped(&self) -> Option<(&[Command], Escaper, &[Operand])> {
        let (Command(last), before) = self.commands.split_last()?;
        let [Operand::Function(name), operands @ ..] = last.as_slice() else {
            return None;
        };
        Some((before, Escaper::named(name)?, operands))
    }
}

/// A function, method or value, and its arguments.
#[derive(Debug)]
pub(crate) struct Command(pub(crate) Vec<Operand>);

#[derive(Debug)]
pub(crate) enum Operand {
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
