//! Runs templates.

use std::ops::ControlFlow;
use std::sync::Arc;

use crate::budget::{Bounds, Budget, shown};
use crate::error::ExecError;
use crate::escaper::Escaper;
use crate::functions::Functions;
use crate::html::Html;
use crate::library::Library;
use crate::methods::Methods;
use crate::tree::{Block, Command, Definitions, Node, Operand, Pipeline};
use crate::value::{ListKind, MapKind, Value};
use crate::{builtin, url};

/// How a loop's body was left early.
enum Leave {
    Break,
    Continue,
}

type Flow = Result<ControlFlow<Leave>, ExecError>;

/// How values are escaped.
pub(crate) enum Format {
    Text,
    Html(Html),
    Url,
}

pub(crate) struct Run<'a> {
    /// The templates that can be called, in the order of lookup: the template's own definitions, and then the shared
    /// ones.
    templates: [&'a Definitions; 2],
    functions: &'a dyn Functions,
    budget: Budget,
    library: Library,
    methods: Methods,
    format: Format,
    variables: Vec<(&'a str, Value)>,
    pub(crate) written: String,
    pub(crate) line: u32,
}

impl<'a> Run<'a> {
    pub(crate) fn new(
        templates: [&'a Definitions; 2],
        functions: &'a dyn Functions,
        bounds: Bounds,
        format: Format,
    ) -> Run<'a> {
        Run {
            templates,
            functions,
            budget: Budget::new(bounds),
            library: Library::default(),
            methods: Methods::default(),
            format,
            variables: Vec::new(),
            written: String::new(),
            line: 1,
        }
    }

    pub(crate) fn start(
        &mut self,
        block: &'a Block,
        data: &Value,
        variables: &[(&'a str, Value)],
    ) -> Result<(), ExecError> {
        self.variables.push(("$", data.clone()));
        self.variables.extend_from_slice(variables);
        self.block(block, data).map(drop)
    }

    fn block(&mut self, block: &'a Block, dot: &Value) -> Flow {
        self.budget.enter()?;
        let known = self.variables.len();
        let mut flow = ControlFlow::Continue(());
        for node in block.iter() {
            self.budget.steps(1)?;
            flow = self.node(node, dot)?;
            if flow.is_break() {
                break;
            }
        }
        self.variables.truncate(known);
        self.budget.leave();
        Ok(flow)
    }

    fn node(&mut self, node: &'a Node, dot: &Value) -> Flow {
        let ran = match node {
            Node::Text(text) => self.text(text),
            Node::Action(pipeline) => self.action(pipeline, dot),
            Node::Branch {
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
            Node::Range {
                over,
                body,
                otherwise,
            } => return self.range(over, body, otherwise, dot),
            Node::Call { name, data, line } => self.call_template(name, data.as_ref(), *line, dot),
            Node::Break => return Ok(ControlFlow::Break(Leave::Break)),
            Node::Continue => return Ok(ControlFlow::Break(Leave::Continue)),
        };
        ran.map(ControlFlow::Continue)
    }

    fn write(&mut self, text: &str) -> Result<(), ExecError> {
        self.budget.room_in_output(self.written.len() + text.len())?;
        self.written.push_str(text);
        Ok(())
    }

    fn text(&mut self, text: &str) -> Result<(), ExecError> {
        let Format::Html(html) = &mut self.format else {
            return self.write(text);
        };
        let kept = html.text(text);
        // The output limit bounds the text that is written. Text that is dropped, such as comments, still had to be
        // read, so it is charged here.
        self.budget.work(text.len().saturating_sub(kept.len()))?;
        self.write(&kept)
    }

    fn action(&mut self, pipeline: &'a Pipeline, dot: &Value) -> Result<(), ExecError> {
        if !pipeline.variables.is_empty() {
            return match pipeline.as_append() {
                Some((variable, more)) => self.append(pipeline.line, variable, more, dot),
                None => self.pipeline(pipeline, dot).map(drop),
            };
        }
        // In HTML, a final `html` or `urlquery` isn't run here. It is passed on to the HTML escaping, so that nothing
        // is escaped twice.
        let (value, escaper) = match pipeline
            .as_escaped()
            .filter(|_| matches!(self.format, Format::Html(_)))
        {
            Some((commands, escaper, operands)) => {
                let last = self.commands(pipeline.line, commands, dot)?;
                let arguments = self.arguments(operands, last, dot)?;
                (
                    builtin::print(&arguments, &mut self.budget)?.into(),
                    Some(escaper),
                )
            }
            None => (self.pipeline(pipeline, dot)?, None),
        };
        self.value(&value, escaper)
    }

    fn value(&mut self, value: &Value, escaper: Option<Escaper>) -> Result<(), ExecError> {
        let text = match (&mut self.format, value.as_text()) {
            (Format::Url, _) => url::escaped(value, &self.written, &mut self.budget)?,
            (Format::Html(html), _) => html.value(value, escaper, &mut self.budget)?,
            (Format::Text, Some(text)) => return self.write(text),
            (Format::Text, None) => shown(value, &mut self.budget)?,
        };
        self.write(&text)
    }

    /// Runs `$list = append $list …` without copying the list if possible. With a copy in each iteration, a loop over
    /// alerts would take quadratic time, unlike in Go.
    fn append(
        &mut self,
        line: u32,
        variable: &str,
        more: &'a [Operand],
        dot: &Value,
    ) -> Result<(), ExecError> {
        self.line = line;
        let mut arguments = self.arguments(more, None, dot)?;
        let at = self.find(variable)?;
        if let Value::List(list) = &mut self.variables[at].1
            && list.kind == ListKind::Plain
            && self.budget.extend_in_place(list, &arguments)?
        {
            return Ok(());
        }
        arguments.insert(0, self.variables[at].1.clone());
        self.variables[at].1 = self.call("append", &arguments)?;
        Ok(())
    }

    fn range(&mut self, over: &'a Pipeline, body: &'a Block, otherwise: &'a Block, dot: &Value) -> Flow {
        let known = self.variables.len();
        // Evaluate only the commands of the pipeline. Its variables are bound to each item later, and not to the whole
        // value.
        let whole = self
            .commands(over.line, &over.commands, dot)?
            .unwrap_or(Value::Nil);
        let mut items = items_of(&whole)?.peekable();
        if items.peek().is_none() {
            self.bind_all(over, &whole)?;
            let flow = self.block(otherwise, dot);
            self.variables.truncate(known);
            return flow;
        }
        let mark = self.variables.len();
        for (key, item) in items {
            self.bind_item(over, key, &item)?;
            let flow = self.block(body, &item)?;
            self.variables.truncate(mark);
            if matches!(flow, ControlFlow::Break(Leave::Break)) {
                break;
            }
        }
        self.variables.truncate(known);
        Ok(ControlFlow::Continue(()))
    }

    fn bind_item(&mut self, over: &'a Pipeline, key: Value, item: &Value) -> Result<(), ExecError> {
        self.budget.steps(1)?;
        let key = self.budget.adopt(key)?;
        match over.variables.as_slice() {
            [first, second] => {
                self.bind(first, key, over.assigns)?;
                self.bind(second, item.clone(), over.assigns)
            }
            _ => self.bind_all(over, item),
        }
    }

    fn call_template(
        &mut self,
        name: &str,
        data: Option<&'a Pipeline>,
        line: u32,
        dot: &Value,
    ) -> Result<(), ExecError> {
        let data = match data {
            Some(pipeline) => self.pipeline(pipeline, dot)?,
            None => Value::Nil,
        };
        self.line = line;
        self.budget.work(name.len())?;
        let Some(block) = self.templates.iter().find_map(|templates| templates.get(name)) else {
            return Err(ExecError::UndefinedTemplate(name.into()));
        };
        // The caller's variables can stay on the stack, because the parser has ensured that the block refers to none of
        // them.
        let known = self.variables.len();
        self.variables.push(("$", data.clone()));
        let ran = self.block(block, &data);
        self.variables.truncate(known);
        ran.map(drop)
    }

    /// Returns the index of the innermost variable of this name.
    fn find(&mut self, name: &str) -> Result<usize, ExecError> {
        let found = self.variables.iter().rposition(|(known, _)| *known == name);
        let at = found.ok_or_else(|| ExecError::UndefinedVariable(name.into()))?;
        self.budget.work((self.variables.len() - at) * name.len())?;
        Ok(at)
    }

    fn bind(&mut self, variable: &'a str, value: Value, assigns: bool) -> Result<(), ExecError> {
        if assigns {
            let at = self.find(variable)?;
            self.variables[at].1 = value;
        } else {
            self.budget.room_for_items(2 * self.variables.len())?;
            self.variables.push((variable, value));
        }
        Ok(())
    }

    fn bind_all(&mut self, pipeline: &'a Pipeline, value: &Value) -> Result<(), ExecError> {
        let mut variables = pipeline.variables.iter();
        variables.try_for_each(|variable| self.bind(variable, value.clone(), pipeline.assigns))
    }

    fn pipeline(&mut self, pipeline: &'a Pipeline, dot: &Value) -> Result<Value, ExecError> {
        let value = self.commands(pipeline.line, &pipeline.commands, dot)?;
        let value = value.unwrap_or(Value::Nil);
        self.bind_all(pipeline, &value).map(|()| value)
    }

    fn commands(
        &mut self,
        line: u32,
        commands: &'a [Command],
        dot: &Value,
    ) -> Result<Option<Value>, ExecError> {
        self.line = line;
        let mut value = None;
        for command in commands {
            self.budget.steps(1)?;
            value = Some(self.command(command, value, dot)?);
        }
        Ok(value)
    }

    fn command(
        &mut self,
        command: &'a Command,
        last: Option<Value>,
        dot: &Value,
    ) -> Result<Value, ExecError> {
        match command.0.as_slice() {
            [] => Ok(Value::Nil),
            [Operand::Function(name), rest @ ..] if name == "and" || name == "or" => {
                self.first_that_decides(name == "or", rest, last, dot)
            }
            [first, rest @ ..] => {
                let arguments = self.arguments(rest, last, dot)?;
                self.operand(first, &arguments, dot)
            }
        }
    }

    /// Evaluates `or` if `decides` is true, and `and` otherwise. Returns the first argument whose truth value equals
    /// `decides`, without evaluating the rest. If there is no such argument, it returns the last one.
    fn first_that_decides(
        &mut self,
        decides: bool,
        operands: &'a [Operand],
        last: Option<Value>,
        dot: &Value,
    ) -> Result<Value, ExecError> {
        let mut value = None;
        for operand in operands {
            let next = self.operand(operand, &[], dot)?;
            if next.is_true() == decides {
                return Ok(next);
            }
            value = Some(next);
        }
        last.or(value).ok_or(ExecError::NoArguments)
    }

    fn arguments(
        &mut self,
        operands: &'a [Operand],
        last: Option<Value>,
        dot: &Value,
    ) -> Result<Vec<Value>, ExecError> {
        let mut arguments = Vec::new();
        for operand in operands {
            arguments.push(self.operand(operand, &[], dot)?);
        }
        arguments.extend(last);
        Ok(arguments)
    }

    fn operand(
        &mut self,
        operand: &'a Operand,
        arguments: &[Value],
        dot: &Value,
    ) -> Result<Value, ExecError> {
        self.budget.items(1)?;
        let (receiver, fields): (Value, &[String]) = match operand {
            Operand::Function(name) => return self.call(name, arguments),
            Operand::Dot => (dot.clone(), &[]),
            Operand::Constant(value) => (value.clone(), &[]),
            Operand::Field(fields) => (dot.clone(), fields),
            Operand::Variable(name, fields) => {
                let at = self.find(name)?;
                (self.variables[at].1.clone(), fields)
            }
            Operand::Nested(pipeline, fields) => {
                self.budget.enter()?;
                let value = self.pipeline(pipeline, dot)?;
                self.budget.leave();
                (value, fields)
            }
        };
        self.members(receiver, fields, arguments)
    }

    fn call(&mut self, name: &str, arguments: &[Value]) -> Result<Value, ExecError> {
        let budget = &mut self.budget;
        budget.work(16 * name.len())?;
        let called = builtin::call(name, arguments, budget)
            .or_else(|| self.library.call(name, arguments, budget))
            .unwrap_or_else(|| self.functions.call_within(name, arguments, budget));
        budget.adopt(called.map_err(|error| error.in_call(name))?)
    }

    /// Evaluates a chain of fields and methods. Only the last member of the chain gets the arguments.
    fn members(
        &mut self,
        mut value: Value,
        fields: &[String],
        arguments: &[Value],
    ) -> Result<Value, ExecError> {
        if fields.is_empty() && !arguments.is_empty() {
            return Err(ExecError::NotAFunction(value.type_name()));
        }
        for (at, field) in fields.iter().enumerate() {
            let arguments = if at + 1 == fields.len() { arguments } else { &[] };
            value = self.member(&value, field, arguments)?;
        }
        Ok(value)
    }

    fn member(&mut self, value: &Value, name: &str, arguments: &[Value]) -> Result<Value, ExecError> {
        self.budget.work(8 + name.len())?;
        if let Some(called) = self.methods.call(value, name, arguments, &mut self.budget) {
            return self.budget.adopt(called.map_err(|error| error.in_call(name))?);
        }
        let found = match value {
            Value::Nil => Some(Value::Nil),
            Value::Map(map) => map.entries.get(name).cloned().or_else(|| map.kind.absent()),
            _ => None,
        };
        match found {
            None => Err(ExecError::NoField {
                name: name.into(),
                of: value.type_name(),
            }),
            Some(_) if !arguments.is_empty() => Err(ExecError::FieldWithArguments(name.into())),
            Some(found) => Ok(found),
        }
    }
}

/// Returns the keys and items lazily, so that a loop that ends early doesn't pay for the rest.
fn items_of(whole: &Value) -> Result<Box<dyn Iterator<Item = (Value, Value)> + '_>, ExecError> {
    Ok(match whole {
        Value::Nil => Box::new(std::iter::empty()),
        Value::List(list) => Box::new((0..).map(Value::Int).zip(list.items.iter().cloned())),
        Value::Map(map) if !matches!(map.kind, MapKind::Struct(_)) => {
            let entries = map.entries.iter();
            Box::new(entries.map(|(name, value)| (Value::Text(Arc::from(name.as_str())), value.clone())))
        }
        Value::Int(count) => Box::new((0..*count).map(|number| (Value::Int(number), Value::Int(number)))),
        other => {
            return Err(ExecError::NotIterable(other.type_name()));
        }
    })
}
