//! Runs templates.

use std::ops::ControlFlow;

use super::tree::{Block, Command, Node, Operand, Pipeline};
use super::value::{List, ListKind, MapKind, Value};
use super::{Bounds, Functions, TemplateError, Templates, builtin, methods};

/// How deep templates may call each other.
const MAX_CALLS: usize = 100;

/// Where a run writes.
pub(super) trait Out {
    /// Text of the template itself.
    fn text(&mut self, text: &str);
    /// A value.
    fn value(&mut self, value: &Value);
    /// Bytes so far.
    fn len(&self) -> usize;
}

/// Writes everything as it is.
#[derive(Default)]
pub(super) struct TextOut(pub(super) String);

impl Out for TextOut {
    fn text(&mut self, text: &str) {
        self.0.push_str(text);
    }

    fn value(&mut self, value: &Value) {
        self.0.push_str(&value.to_string());
    }

    fn len(&self) -> usize {
        self.0.len()
    }
}

/// What `break` and `continue` leave.
enum Leave {
    Break,
    Continue,
}

type Flow = Result<ControlFlow<Leave>, TemplateError>;

pub(super) struct Run<'a> {
    name: &'a str,
    /// Those of the template first.
    templates: [&'a Templates; 2],
    functions: &'a dyn Functions,
    bounds: Bounds,
    out: &'a mut dyn Out,
    variables: Vec<(String, Value)>,
    line: u32,
    steps: u32,
    calls: usize,
}

impl<'a> Run<'a> {
    pub(super) fn new(
        name: &'a str,
        templates: [&'a Templates; 2],
        functions: &'a dyn Functions,
        bounds: Bounds,
        out: &'a mut dyn Out,
    ) -> Run<'a> {
        Run {
            name,
            templates,
            functions,
            bounds,
            out,
            variables: Vec::new(),
            line: 1,
            steps: 0,
            calls: 0,
        }
    }

    pub(super) fn start(
        &mut self,
        block: &Block,
        data: &Value,
        variables: &[(&str, Value)],
    ) -> Result<(), TemplateError> {
        self.variables.push(("$".to_owned(), data.clone()));
        let given = variables
            .iter()
            .map(|(name, value)| ((*name).to_owned(), value.clone()));
        self.variables.extend(given);
        self.block(block, data).map(drop)
    }

    fn error(&self, what: impl std::fmt::Display) -> TemplateError {
        TemplateError::at(self.name, self.line, format!("executing {:?}: {what}", self.name))
    }

    fn over_budget(&self, what: String) -> TemplateError {
        TemplateError {
            over_budget: true,
            ..self.error(what)
        }
    }

    fn step(&mut self) -> Result<(), TemplateError> {
        self.steps += 1;
        if self.steps > self.bounds.steps {
            return Err(self.over_budget(format!("it takes more than {} steps", self.bounds.steps)));
        }
        if self.out.len() > self.bounds.output_bytes {
            return Err(self.over_budget(format!("it writes more than {} bytes", self.bounds.output_bytes)));
        }
        Ok(())
    }

    fn block(&mut self, block: &Block, dot: &Value) -> Flow {
        let known = self.variables.len();
        for node in block.iter() {
            self.step()?;
            if let ControlFlow::Break(leave) = self.node(node, dot)? {
                self.variables.truncate(known);
                return Ok(ControlFlow::Break(leave));
            }
        }
        self.variables.truncate(known);
        Ok(ControlFlow::Continue(()))
    }

    fn node(&mut self, node: &Node, dot: &Value) -> Flow {
        match node {
            Node::Text(text) => self.out.text(text),
            Node::Action(pipeline) => {
                let value = self.pipeline(pipeline, dot)?;
                if pipeline.variables.is_empty() {
                    self.out.value(&value);
                }
            }
            Node::Choice {
                condition,
                is_with,
                then,
                otherwise,
            } => {
                let known = self.variables.len();
                let value = self.pipeline(condition, dot)?;
                let flow = match (value.is_true(), is_with) {
                    (true, true) => self.block(then, &value),
                    (true, false) => self.block(then, dot),
                    (false, _) => self.block(otherwise, dot),
                };
                self.variables.truncate(known);
                return flow;
            }
            Node::Repeat {
                over,
                body,
                otherwise,
            } => return self.repeat(over, body, otherwise, dot),
            Node::Call { name, data, line } => self.call_template(name, data.as_ref(), *line, dot)?,
            Node::Break => return Ok(ControlFlow::Break(Leave::Break)),
            Node::Continue => return Ok(ControlFlow::Break(Leave::Continue)),
        }
        Ok(ControlFlow::Continue(()))
    }

    fn repeat(&mut self, over: &Pipeline, body: &Block, otherwise: &Block, dot: &Value) -> Flow {
        let known = self.variables.len();
        // The variables take the items, not the whole.
        let whole = self.commands(over, dot)?;
        let items = self.items(&whole)?;
        if items.is_empty() {
            return self.block(otherwise, dot);
        }
        for (key, item) in items {
            self.step()?;
            let mark = self.variables.len();
            let values = match over.variables.len() {
                2 => vec![key, item.clone()],
                _ => vec![item.clone()],
            };
            for (variable, value) in over.variables.iter().zip(values) {
                self.bind(variable, value, over.assigns);
            }
            let flow = self.block(body, &item)?;
            self.variables.truncate(mark);
            if matches!(flow, ControlFlow::Break(Leave::Break)) {
                break;
            }
        }
        self.variables.truncate(known);
        Ok(ControlFlow::Continue(()))
    }

    fn items(&self, whole: &Value) -> Result<Vec<(Value, Value)>, TemplateError> {
        Ok(match whole {
            Value::Nil => Vec::new(),
            Value::List(list) => (0..).map(Value::Int).zip(list.items.iter().cloned()).collect(),
            Value::Map(map) if !matches!(map.kind, MapKind::Struct(_)) => {
                let entries = map.entries.iter();
                entries
                    .map(|(name, value)| (Value::from(name.as_str()), value.clone()))
                    .collect()
            }
            Value::Int(count) => {
                let count = (*count).min(i64::from(self.bounds.steps) + 1);
                (0..count)
                    .map(|number| (Value::Int(number), Value::Int(number)))
                    .collect()
            }
            other => return Err(self.error(format!("range can't iterate over {other}"))),
        })
    }

    fn call_template(
        &mut self,
        name: &str,
        data: Option<&Pipeline>,
        line: u32,
        dot: &Value,
    ) -> Result<(), TemplateError> {
        let data = match data {
            Some(pipeline) => self.pipeline(pipeline, dot)?,
            None => Value::Nil,
        };
        self.line = line;
        let found = self.templates.iter().find_map(|templates| templates.0.get(name));
        let Some(block) = found.cloned() else {
            return Err(self.error(format!("template {name:?} not defined")));
        };
        self.calls += 1;
        if self.calls > MAX_CALLS {
            return Err(self.error(format!("templates call each other more than {MAX_CALLS} deep")));
        }
        let outer = std::mem::replace(&mut self.variables, vec![("$".to_owned(), data.clone())]);
        let ran = self.block(&block, &data);
        self.variables = outer;
        self.calls -= 1;
        ran.map(drop)
    }

    fn bind(&mut self, variable: &str, value: Value, assigns: bool) {
        let known = self.variables.iter_mut().rev().find(|(name, _)| name == variable);
        match known {
            Some((_, place)) if assigns => *place = value,
            _ => self.variables.push((variable.to_owned(), value)),
        }
    }

    fn pipeline(&mut self, pipeline: &Pipeline, dot: &Value) -> Result<Value, TemplateError> {
        let value = self.commands(pipeline, dot)?;
        for variable in &pipeline.variables {
            self.bind(variable, value.clone(), pipeline.assigns);
        }
        Ok(value)
    }

    fn commands(&mut self, pipeline: &Pipeline, dot: &Value) -> Result<Value, TemplateError> {
        self.line = pipeline.line;
        let mut value = None;
        for command in &pipeline.commands {
            self.step()?;
            value = Some(self.command(command, value, dot)?);
        }
        Ok(value.unwrap_or(Value::Nil))
    }

    fn command(
        &mut self,
        command: &Command,
        last: Option<Value>,
        dot: &Value,
    ) -> Result<Value, TemplateError> {
        let Some((first, rest)) = command.0.split_first() else {
            return Ok(Value::Nil);
        };
        if let Operand::Function(name) = first {
            if name == "and" || name == "or" {
                return self.first_that_decides(name == "or", rest, last, dot);
            }
            let arguments = self.arguments(rest, last, dot)?;
            return self.call(name, &arguments);
        }
        let arguments = self.arguments(rest, last, dot)?;
        let (receiver, fields): (Value, &[String]) = match first {
            Operand::Field(fields) => (dot.clone(), fields),
            Operand::Variable(name, fields) => (self.variable(name), fields),
            Operand::Nested(pipeline, fields) => (self.pipeline(pipeline, dot)?, fields),
            Operand::Constant(value) => (value.clone(), &[]),
            Operand::Dot | Operand::Function(_) => (dot.clone(), &[]),
        };
        if fields.is_empty() && !arguments.is_empty() {
            return Err(self.error(format!("can't give argument to non-function {receiver}")));
        }
        self.members(receiver, fields, &arguments)
    }

    /// `and` and `or` look at no more arguments than they need.
    fn first_that_decides(
        &mut self,
        decides: bool,
        operands: &[Operand],
        last: Option<Value>,
        dot: &Value,
    ) -> Result<Value, TemplateError> {
        let mut value = None;
        for operand in operands {
            let next = self.operand(operand, dot)?;
            if next.is_true() == decides {
                return Ok(next);
            }
            value = Some(next);
        }
        match last.or(value) {
            Some(value) => Ok(value),
            None => Err(self.error("wrong number of args: want at least 1 got 0")),
        }
    }

    fn arguments(
        &mut self,
        operands: &[Operand],
        last: Option<Value>,
        dot: &Value,
    ) -> Result<Vec<Value>, TemplateError> {
        let mut arguments = Vec::with_capacity(operands.len() + 1);
        for operand in operands {
            arguments.push(self.operand(operand, dot)?);
        }
        arguments.extend(last);
        Ok(arguments)
    }

    /// The value of an argument.
    fn operand(&mut self, operand: &Operand, dot: &Value) -> Result<Value, TemplateError> {
        match operand {
            Operand::Dot => Ok(dot.clone()),
            Operand::Constant(value) => Ok(value.clone()),
            Operand::Field(fields) => self.members(dot.clone(), fields, &[]),
            Operand::Variable(name, fields) => self.members(self.variable(name), fields, &[]),
            Operand::Function(name) => self.call(name, &[]),
            Operand::Nested(pipeline, fields) => {
                let value = self.pipeline(pipeline, dot)?;
                self.members(value, fields, &[])
            }
        }
    }

    fn variable(&self, name: &str) -> Value {
        let known = self.variables.iter().rev().find(|(known, _)| known == name);
        known.map_or(Value::Nil, |(_, value)| value.clone())
    }

    fn call(&mut self, name: &str, arguments: &[Value]) -> Result<Value, TemplateError> {
        let called = match builtin::call(name, arguments) {
            Some(called) => called,
            None => self.functions.call(name, arguments),
        };
        called.map_err(|what| self.error(format!("error calling {name}: {what}")))
    }

    /// Follows fields and methods; only the last one gets the arguments.
    fn members(
        &self,
        mut value: Value,
        fields: &[String],
        arguments: &[Value],
    ) -> Result<Value, TemplateError> {
        for (at, field) in fields.iter().enumerate() {
            let arguments = if at + 1 == fields.len() { arguments } else { &[] };
            value = self.member(&value, field, arguments)?;
        }
        Ok(value)
    }

    fn member(&self, value: &Value, name: &str, arguments: &[Value]) -> Result<Value, TemplateError> {
        if let Some(called) = methods::call(value, name, arguments) {
            return called.map_err(|what| self.error(format!("error calling {name}: {what}")));
        }
        let found = match value {
            Value::Nil => Err(format!("nil data; no entry for key {name:?}")),
            Value::Map(map) => match (map.entries.get(name), map.kind) {
                (Some(found), _) => Ok(found.clone()),
                (None, MapKind::Texts | MapKind::Labels) => Ok(Value::from("")),
                (None, MapKind::Any) => Ok(Value::Nil),
                (None, MapKind::Struct(_)) => Err(format!("can't evaluate field {name} in type struct")),
            },
            other => Err(format!(
                "can't evaluate field {name} in type {}",
                other.type_name()
            )),
        };
        match found {
            Ok(_) if !arguments.is_empty() => {
                Err(self.error(format!("{name} has arguments but cannot be invoked as function")))
            }
            Ok(found) => Ok(found),
            Err(what) => Err(self.error(what)),
        }
    }
}

/// Items as a list without methods.
pub(super) fn plain_list(items: Vec<Value>) -> Value {
    Value::List(
        List {
            kind: ListKind::Plain,
            items,
        }
        .into(),
    )
}
