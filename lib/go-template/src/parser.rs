//! The parser. It reports unknown functions and variables as errors, before anything runs.

use std::sync::Arc;

use crate::budget::MAX_DEPTH;
use crate::error::TemplateError;
use crate::lexer::{Spanned, Token, tokens};
use crate::scope::Scope;
use crate::tree::{Block, Command, Definitions, Node, Operand, Pipeline};
use crate::value::Value;

pub(crate) struct Parser<'a> {
    name: &'a str,
    tokens: std::vec::IntoIter<Spanned>,
    next: Option<Spanned>,
    line: u32,
    variables: Scope,
    is_function: &'a dyn Fn(&str) -> bool,
    /// The map to which the templates that the text defines are added.
    defined: &'a mut Definitions,
    depth: usize,
    /// The number of enclosing loops.
    loops: usize,
}

/// What ended a block.
#[derive(PartialEq)]
enum End {
    Text,
    Closed,
    Else,
    /// `else if` or `else with`. The `if` or `with` is still to be consumed as the next token.
    ElseBranch,
}

impl<'a> Parser<'a> {
    /// Parses `text`, in which `variables` are predeclared. The templates that the text defines are added to `defined`.
    pub(crate) fn parse(
        name: &'a str,
        text: &str,
        variables: &[&str],
        is_function: &'a dyn Fn(&str) -> bool,
        defined: &'a mut Definitions,
    ) -> Result<Block, TemplateError> {
        let mut tokens = tokens(name, text)?.into_iter();
        let next = tokens.next();
        let mut parser = Parser {
            name,
            tokens,
            next,
            line: 1,
            variables: Scope::of(variables),
            is_function,
            defined,
            depth: 0,
            loops: 0,
        };
        match parser.block()? {
            (block, End::Text) => Ok(block),
            (_, End::Closed) => Err(parser.error("unexpected {{end}}")),
            _ => Err(parser.error("unexpected {{else}}")),
        }
    }

    fn error(&self, what: impl std::fmt::Display) -> TemplateError {
        TemplateError::at(self.name, self.line, what)
    }

    fn enter(&mut self) -> Result<(), TemplateError> {
        self.depth += 1;
        if self.depth > MAX_DEPTH {
            return Err(self.error(format!("actions nest more than {MAX_DEPTH} deep")));
        }
        Ok(())
    }

    fn advance(&mut self) -> Option<Spanned> {
        let taken = std::mem::replace(&mut self.next, self.tokens.next());
        if let Some(taken) = &taken {
            self.line = taken.line;
        }
        taken
    }

    /// Parses nodes up to the end of the block. Variables that are declared in the block go out of scope after it.
    fn block(&mut self) -> Result<(Block, End), TemplateError> {
        self.enter()?;
        let known = self.variables.len();
        let mut nodes = Vec::new();
        let end = loop {
            let Some(spanned) = self.advance() else {
                break End::Text;
            };
            match spanned.token {
                Token::Outside(text) => nodes.push(Node::Text(text)),
                Token::Open => match self.action(&mut nodes)? {
                    Some(end) => break end,
                    None => continue,
                },
                _ => return Err(self.error("unexpected token outside of an action")),
            }
        };
        self.variables.truncate(known);
        self.depth -= 1;
        Ok((Arc::from(nodes), end))
    }

    /// Returns the next token if it is a keyword or a function name, and otherwise an empty string.
    fn next_word(&self) -> &str {
        match self.next.as_ref().map(|next| &next.token) {
            Some(Token::Word(word)) => word,
            _ => "",
        }
    }

    /// Parses an action, and appends its node, if it has one, to `nodes`. Returns `Some` if the action ends the block.
    /// This function is on the stack once for each level of nesting, so it delegates the work to keep its frame small.
    fn action(&mut self, nodes: &mut Vec<Node>) -> Result<Option<End>, TemplateError> {
        let node = match self.next_word() {
            "end" | "else" => return self.end().map(Some),
            "define" => return self.define().map(|()| None),
            "if" | "with" => self.branch(),
            "range" => self.range(),
            "break" | "continue" => self.leave_loop(),
            "template" | "block" => self.call(),
            _ => self.output(),
        };
        nodes.push(node?);
        Ok(None)
    }

    /// Parses `end` or `else`, which must be the next token.
    fn end(&mut self) -> Result<End, TemplateError> {
        let is_else = self.next_word() == "else";
        self.advance();
        if is_else && matches!(self.next_word(), "if" | "with") {
            return Ok(End::ElseBranch);
        }
        self.close()?;
        Ok(if is_else { End::Else } else { End::Closed })
    }

    /// Parses `break` or `continue`, which must be the next token.
    fn leave_loop(&mut self) -> Result<Node, TemplateError> {
        let word = self.next_word().to_owned();
        self.advance();
        self.close()?;
        if self.loops == 0 {
            return Err(self.error(format!("{{{{{word}}}}} outside {{{{range}}}}")));
        }
        Ok(if word == "break" {
            Node::Break
        } else {
            Node::Continue
        })
    }

    fn output(&mut self) -> Result<Node, TemplateError> {
        let pipeline = self.pipeline(false)?;
        self.close()?;
        Ok(Node::Action(pipeline))
    }

    fn close(&mut self) -> Result<(), TemplateError> {
        match self.advance().map(|spanned| spanned.token) {
            Some(Token::Close) => Ok(()),
            Some(token) => Err(self.error(format!("unexpected {} in command", describe(&token)))),
            None => Err(self.error("unclosed action")),
        }
    }

    /// Parses `if` or `with`, which must be the next token.
    fn branch(&mut self) -> Result<Node, TemplateError> {
        let is_with = self.next_word() == "with";
        self.advance();
        let known = self.variables.len();
        let condition = self.pipeline(false)?;
        self.close()?;
        let (then, end) = self.block()?;
        let otherwise = match end {
            End::ElseBranch => {
                self.enter()?;
                let chained = self.branch()?;
                self.depth -= 1;
                Arc::from([chained])
            }
            end => self.otherwise(end)?,
        };
        self.variables.truncate(known);
        Ok(Node::Branch {
            condition,
            is_with,
            then,
            otherwise,
        })
    }

    /// Parses the `else` block, if there is one. The argument `end` says how the preceding block ended.
    fn otherwise(&mut self, end: End) -> Result<Block, TemplateError> {
        match end {
            End::Closed => Ok(Arc::from([])),
            End::Else => match self.block()? {
                (block, End::Closed) => Ok(block),
                (_, End::Text) => Err(self.error("unexpected EOF")),
                _ => Err(self.error("expected end; found {{else}}")),
            },
            End::Text => Err(self.error("unexpected EOF")),
            End::ElseBranch => Err(self.error("unexpected condition behind {{else}}")),
        }
    }

    fn range(&mut self) -> Result<Node, TemplateError> {
        self.advance();
        let known = self.variables.len();
        let over = self.pipeline(true)?;
        self.close()?;
        self.loops += 1;
        let (body, end) = self.block()?;
        self.loops -= 1;
        let otherwise = self.otherwise(end)?;
        self.variables.truncate(known);
        Ok(Node::Range {
            over,
            body,
            otherwise,
        })
    }

    fn name_of_template(&mut self) -> Result<String, TemplateError> {
        match self.advance().map(|spanned| spanned.token) {
            Some(Token::Constant(Value::Text(name))) => Ok(name.to_string()),
            _ => Err(self.error("expected the name of a template in quotes")),
        }
    }

    fn define(&mut self) -> Result<(), TemplateError> {
        self.advance();
        if self.depth > 1 {
            return Err(self.error("unexpected {{define}}"));
        }
        let name = self.name_of_template()?;
        self.close()?;
        let block = self.isolated_block()?;
        self.defined.insert(name, block);
        Ok(())
    }

    /// Parses a block that sees no variables from outside.
    fn isolated_block(&mut self) -> Result<Block, TemplateError> {
        let outer = std::mem::replace(&mut self.variables, Scope::of(&[]));
        let loops = std::mem::take(&mut self.loops);
        let (block, end) = self.block()?;
        self.variables = outer;
        self.loops = loops;
        match end {
            End::Closed => Ok(block),
            End::Text => Err(self.error("unexpected EOF")),
            _ => Err(self.error("unexpected {{else}}")),
        }
    }

    fn call(&mut self) -> Result<Node, TemplateError> {
        let is_block = self.next_word() == "block";
        self.advance();
        let line = self.line;
        let name = self.name_of_template()?;
        let has_data = !matches!(
            self.next,
            Some(Spanned {
                token: Token::Close,
                ..
            })
        );
        let data = if has_data {
            Some(self.pipeline(false)?)
        } else {
            None
        };
        self.close()?;
        if is_block {
            let block = self.isolated_block()?;
            self.defined.insert(name.clone(), block);
        }
        Ok(Node::Call { name, data, line })
    }

    fn pipeline(&mut self, in_range: bool) -> Result<Pipeline, TemplateError> {
        let line = self.next.as_ref().map_or(self.line, |next| next.line);
        let (variables, assigns) = self.declaration(in_range)?;
        let mut commands = Vec::new();
        loop {
            let command = self.command()?;
            let is_value = matches!(command.0.first(), Some(Operand::Constant(_) | Operand::Dot));
            if is_value && !commands.is_empty() {
                let number = commands.len() + 1;
                return Err(self.error(format!("non executable command in pipeline stage {number}")));
            }
            commands.push(command);
            match &self.next {
                Some(Spanned {
                    token: Token::Pipe, ..
                }) => self.advance(),
                _ => break,
            };
        }
        if !assigns {
            variables.iter().for_each(|name| self.variables.declare(name));
        }
        Ok(Pipeline {
            line,
            variables,
            assigns,
            commands,
        })
    }

    /// Parses `$a :=`, `$a =` or, in a range, `$a, $b :=`. Returns the variables, and whether they are assigned rather
    /// than declared.
    fn declaration(&mut self, in_range: bool) -> Result<(Vec<String>, bool), TemplateError> {
        let Some(Spanned {
            token: Token::Variable(first),
            ..
        }) = &self.next
        else {
            return Ok((Vec::new(), false));
        };
        let first = first.clone();
        // Only the tokens after the variable show whether this is a declaration, so peek at them before consuming it.
        let ahead = self.tokens.as_slice();
        let kind = |at: usize| ahead.get(at).map(|spanned| &spanned.token);
        let (count, assigns) = match (kind(0), kind(1), kind(2)) {
            (Some(Token::Declare), ..) => (1, false),
            (Some(Token::Assign), ..) => (1, true),
            (Some(Token::Comma), Some(Token::Variable(_)), Some(Token::Declare)) if in_range => (2, false),
            (Some(Token::Comma), Some(Token::Variable(_)), Some(Token::Assign)) if in_range => (2, true),
            _ => return Ok((Vec::new(), false)),
        };
        let mut variables = vec![first];
        self.advance();
        if count == 2 {
            self.advance();
            if let Some(Spanned {
                token: Token::Variable(second),
                ..
            }) = self.advance()
            {
                variables.push(second);
            }
        }
        self.advance();
        for variable in variables.iter().filter(|_| assigns) {
            self.known(variable)?;
        }
        Ok((variables, assigns))
    }

    fn known(&self, variable: &str) -> Result<(), TemplateError> {
        if !self.variables.contains(variable) {
            return Err(self.error(format!("undefined variable {variable:?}")));
        }
        Ok(())
    }

    fn command(&mut self) -> Result<Command, TemplateError> {
        let mut operands = Vec::new();
        while let Some(next) = &self.next {
            match next.token {
                Token::Close | Token::Pipe | Token::Right => break,
                _ if !operands.is_empty() && !next.spaced && !matches!(next.token, Token::Left) => {
                    let what = format!("unexpected {} in operand", describe(&next.token));
                    return Err(self.error(what));
                }
                _ => {}
            }
            let operand = self.operand()?;
            operands.push(operand);
        }
        match operands.first() {
            None => Err(self.error("missing value for command")),
            Some(Operand::Constant(Value::Nil)) => Err(self.error("nil is not a command")),
            Some(_) => Ok(Command(operands)),
        }
    }

    fn operand(&mut self) -> Result<Operand, TemplateError> {
        let Some(spanned) = self.advance() else {
            return Err(self.error("unclosed action"));
        };
        Ok(match spanned.token {
            Token::Dot => Operand::Dot,
            Token::Constant(value) => Operand::Constant(value),
            Token::Field(name) => {
                let mut fields = vec![name];
                fields.extend(self.fields());
                Operand::Field(fields)
            }
            Token::Variable(name) => {
                self.known(&name)?;
                Operand::Variable(name, self.fields())
            }
            Token::Word(name) => {
                if !(self.is_function)(&name) {
                    return Err(self.error(format!("function {name:?} not defined")));
                }
                self.function(name)
            }
            Token::Left => {
                self.enter()?;
                let pipeline = self.pipeline(false)?;
                self.depth -= 1;
                match self.advance().map(|spanned| spanned.token) {
                    Some(Token::Right) => Operand::Nested(Box::new(pipeline), self.fields()),
                    _ => return Err(self.error("unclosed left paren")),
                }
            }
            token => return Err(self.error(format!("unexpected {} in operand", describe(&token)))),
        })
    }

    /// Parses a function name and any fields after it. `now.Unix` means `(now).Unix`.
    fn function(&mut self, name: String) -> Operand {
        let fields = self.fields();
        if fields.is_empty() {
            return Operand::Function(name);
        }
        let call = Pipeline {
            line: self.line,
            variables: Vec::new(),
            assigns: false,
            commands: vec![Command(vec![Operand::Function(name)])],
        };
        Operand::Nested(Box::new(call), fields)
    }

    /// Parses a chain of fields, such as `.a.b`, that follows without a space.
    fn fields(&mut self) -> Vec<String> {
        let mut fields = Vec::new();
        while let Some(Spanned {
            token: Token::Field(name),
            spaced: false,
            ..
        }) = &self.next
        {
            fields.push(name.clone());
            self.advance();
        }
        fields
    }
}

fn describe(token: &Token) -> String {
    match token {
        Token::Outside(_) => "text".to_owned(),
        Token::Open => "\"{{\"".to_owned(),
        Token::Close => "\"}}\"".to_owned(),
        Token::Dot => "<.>".to_owned(),
        Token::Field(name) => format!("<.{name}>"),
        Token::Variable(name) | Token::Word(name) => format!("<{name}>"),
        Token::Constant(value) => format!("{:?}", value.to_string()),
        Token::Pipe => "\"|\"".to_owned(),
        Token::Comma => "\",\"".to_owned(),
        Token::Declare => "\":=\"".to_owned(),
        Token::Assign => "\"=\"".to_owned(),
        Token::Left => "\"(\"".to_owned(),
        Token::Right => "\")\"".to_owned(),
    }
}
