//! Finds out which fields and functions a template may use, so that a caller needs to prepare only those.

use std::collections::BTreeSet;

use crate::tree::{Block, Node, Operand, Pipeline};

/// The fields and functions that a template uses. It may list more than a run uses, but never less.
#[derive(Clone, Debug, Default)]
pub struct Usage {
    /// The fields of the data that the template names.
    pub fields: BTreeSet<String>,
    /// Whether the template passes the data on as a whole, so that it may read any field.
    pub reads_all: bool,
    /// The functions that the template calls.
    pub functions: BTreeSet<String>,
}

impl Usage {
    pub(crate) fn add_block(&mut self, block: &Block) {
        for node in block.iter() {
            match node {
                Node::Action(pipeline)
                | Node::Call {
                    data: Some(pipeline), ..
                } => self.add_pipeline(pipeline),
                Node::Branch {
                    condition: head,
                    then: body,
                    otherwise,
                    ..
                }
                | Node::Range {
                    over: head,
                    body,
                    otherwise,
                } => {
                    self.add_pipeline(head);
                    self.add_block(body);
                    self.add_block(otherwise);
                }
                Node::Text(_) | Node::Call { .. } | Node::Break | Node::Continue => {}
            }
        }
    }

    fn add_pipeline(&mut self, pipeline: &Pipeline) {
        for operand in pipeline.commands.iter().flat_map(|command| &command.0) {
            match operand {
                Operand::Dot => self.reads_all = true,
                Operand::Field(path) => self.fields.extend(path.first().cloned()),
                Operand::Variable(name, path) if name == "$" => {
                    self.reads_all |= path.is_empty();
                    self.fields.extend(path.first().cloned());
                }
                Operand::Function(name) => self.functions.extend([name.clone()]),
                Operand::Nested(pipeline, _) => self.add_pipeline(pipeline),
                Operand::Constant(_) | Operand::Variable(..) => {}
            }
        }
    }
}
