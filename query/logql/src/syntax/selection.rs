//! Parses selectors and stages.

use std::sync::Arc;

use memchr::memmem::Finder;
use quorate_promql::ast::BinaryOp;
use quorate_series::regex::Search;
use quorate_series::{MatchOp, Matcher};

use super::lexer::Token;
use super::parser::{Parsed, Parser};
use super::tree::{
    Anywhere, Choice, Condition, ERROR, LabelParser, NewLabel, Stage, TextFilter, TextTest, Unwrap, Written,
};
use crate::template::Format;
use crate::text::ip::IpRange;
use crate::text::json::parse_path;
use crate::text::pattern::Pattern;
use crate::text::units::Unit;

const MATCH_OPS: [MatchOp; 4] = [MatchOp::Eq, MatchOp::Ne, MatchOp::Re, MatchOp::Nre];
const COMPARISONS: [BinaryOp; 6] = [
    BinaryOp::Eq,
    BinaryOp::Ne,
    BinaryOp::Gt,
    BinaryOp::Ge,
    BinaryOp::Lt,
    BinaryOp::Le,
];
const CONVERSIONS: [(&str, Unit); 3] = [
    ("bytes", Unit::Bytes),
    ("duration", Unit::Seconds),
    ("duration_seconds", Unit::Seconds),
];

impl Parser<'_> {
    pub(super) fn selector(&mut self) -> Parsed<Vec<Matcher>> {
        let at = self.at();
        self.expect("{")?;
        let matchers = if self.sees("}") {
            Vec::new()
        } else {
            self.list(Self::matcher)?
        };
        self.expect("}")?;
        if !self.may_match_all && matchers.iter().all(Matcher::matches_empty) {
            let message = "a selector needs a matcher that the empty value fails; write app=~\".+\" in place of app=~\".*\"";
            return Err(self.error(at, message));
        }
        Ok(matchers)
    }

    fn matcher(&mut self) -> Parsed<Matcher> {
        self.count_term()?;
        let name = self.name()?;
        let op = MATCH_OPS.into_iter().find(|op| self.takes(op.as_str()));
        let op = op.ok_or_else(|| self.unexpected("=, !=, =~ or !~"))?;
        let matcher = self.compiled(|value| Matcher::new(op, &name, value))?.compiled;
        self.count_regex(matcher.regex_bytes())?;
        Ok(matcher)
    }

    /// Parses stages, and stops before `| unwrap`.
    pub(super) fn stages(&mut self) -> Parsed<Vec<Stage>> {
        let mut stages = Vec::new();
        loop {
            if let Some(operator) = self.take_any(&["|=", "!=", "|~", "!~", "|>", "!>"]) {
                if operator.ends_with('=') && self.takes("anywhere") {
                    stages.push(self.anywhere(operator)?);
                    continue;
                }
                let mut tests = vec![self.text_test(operator)?];
                while self.takes("or") {
                    tests.push(self.text_test(operator)?);
                }
                // Dashboards rely on Loki's rule that an empty alternative, from an unset variable, is ignored.
                if matches!(operator, "|=" | "|~") && tests.iter().any(|test| !test.source.is_empty()) {
                    tests.retain(|test| !test.source.is_empty());
                }
                stages.push(Stage::TextFilter(TextFilter { operator, tests }));
            } else if !self.sees_unwrap() && self.takes("|") {
                stages.push(self.stage()?);
            } else {
                return Ok(stages);
            }
        }
    }

    fn anywhere(&mut self, operator: &str) -> Parsed<Stage> {
        self.count_term()?;
        self.expect("(")?;
        let text = self.string()?;
        self.expect(")")?;
        let is_negated = operator == "!=";
        Ok(Stage::Anywhere(Anywhere { is_negated, text }))
    }

    fn text_test(&mut self, operator: &str) -> Parsed<Written<TextTest>> {
        self.count_term()?;
        if operator.ends_with('=') && self.sees("ip") {
            let Written { source, compiled } = self.ip_range()?;
            let compiled = TextTest::Ip(compiled);
            return Ok(Written { source, compiled });
        }
        let test = match &operator[1..] {
            "~" => {
                self.compiled(|text| Search::with_syntax(text).map(|regex| TextTest::Regex(Arc::new(regex))))
            }
            ">" => self.compiled(|text| Pattern::of_filter(text).map(TextTest::Pattern)),
            _ => self.string().map(|source| Written {
                compiled: TextTest::Contains(Arc::new(Finder::new(&source).into_owned())),
                source,
            }),
        }?;
        if let TextTest::Regex(regex) = &test.compiled {
            self.count_regex(regex.0.automaton().memory_usage())?;
        }
        Ok(test)
    }

    fn ip_range(&mut self) -> Parsed<Written<IpRange>> {
        self.expect("ip")?;
        self.expect("(")?;
        let wrong =
            "ip() takes an address, a range such as 10.0.0.1-10.0.0.9, or a network such as 10.0.0.0/8";
        let range = self.compiled(|text| IpRange::parse(text).ok_or(wrong))?;
        self.expect(")")?;
        Ok(range)
    }

    fn stage(&mut self) -> Parsed<Stage> {
        let keywords = [
            "json",
            "logfmt",
            "pattern",
            "regexp",
            "unpack",
            "decolorize",
            "line_format",
            "label_format",
            "drop",
            "keep",
        ];
        let Some(keyword) = self.take_any(&keywords) else {
            return self.condition(0).map(Stage::LabelFilter);
        };
        self.count_term()?;
        Ok(match keyword {
            "json" => Stage::Parser(self.json()?),
            "logfmt" => Stage::Parser(self.logfmt()?),
            "pattern" => Stage::Parser(LabelParser::Pattern(self.compiled(Pattern::of_parser)?)),
            "regexp" => Stage::Parser(self.regexp()?),
            "unpack" => Stage::Unpack,
            "decolorize" => Stage::Decolorize,
            "line_format" => Stage::LineFormat(self.compiled(|text| Format::parse("line", text))?.compiled),
            "label_format" => self.label_format()?,
            "drop" => Stage::Drop(self.list(Self::choice)?),
            _ => Stage::Keep(self.list(Self::choice)?),
        })
    }

    /// Parses a comma-separated list, which may be empty, of `label="expression"` or `label`. Returns each label with
    /// its expression, which defaults to the label's name.
    fn extractions(&mut self) -> Parsed<Vec<(String, String)>> {
        if *self.peek() != Token::Word {
            return Ok(Vec::new());
        }
        self.list(|parser| {
            parser.count_term()?;
            let name = parser.name()?;
            let expression = if parser.takes("=") {
                parser.string()?
            } else {
                name.clone()
            };
            Ok((name, expression))
        })
    }

    fn json(&mut self) -> Parsed<LabelParser> {
        let at = self.at();
        let mut paths = Vec::new();
        for (name, source) in self.extractions()? {
            let Some(compiled) = parse_path(&source) else {
                let message =
                    format!("{source:?} is no path into JSON, such as servers[0][\"host name\"].port");
                return Err(self.error(at, message));
            };
            paths.push((name, Written { source, compiled }));
        }
        Ok(if paths.is_empty() {
            LabelParser::Json
        } else {
            LabelParser::JsonPaths(paths)
        })
    }

    fn logfmt(&mut self) -> Parsed<LabelParser> {
        let flags: Vec<_> = std::iter::from_fn(|| self.take_any(&["--strict", "--keep-empty"])).collect();
        Ok(LabelParser::Logfmt {
            is_strict: flags.contains(&"--strict"),
            keeps_empty: flags.contains(&"--keep-empty"),
            keys: self.extractions()?,
        })
    }

    fn regexp(&mut self) -> Parsed<LabelParser> {
        let at = self.at();
        let regex = self.compiled(|text| Search::new(text).map(Arc::new))?;
        let automaton = regex.compiled.automaton();
        self.count_regex(automaton.memory_usage())?;
        if automaton
            .group_info()
            .all_names()
            .all(|(.., name)| name.is_none())
        {
            return Err(self.error(
                at,
                "at least one named capture is required, such as (?P<status>\\d+)",
            ));
        }
        Ok(LabelParser::Regexp(regex))
    }

    fn label_format(&mut self) -> Parsed<Stage> {
        let mut names = Vec::new();
        let labels = self.list(|parser| {
            parser.count_term()?;
            let at = parser.at();
            let name = parser.name()?;
            if name == ERROR {
                return Err(parser.error(at, "__error__ can't be formatted; remove it with drop"));
            }
            if names.contains(&name) {
                return Err(parser.error(at, format_args!("{name} is set twice in one label_format")));
            }
            names.push(name.clone());
            parser.expect("=")?;
            let new = match parser.peek() {
                Token::Word => NewLabel::Renamed(parser.name()?),
                _ => NewLabel::Formatted(parser.compiled(|text| Format::parse("label", text))?.compiled),
            };
            Ok((name, new))
        });
        labels.map(Stage::LabelFormat)
    }

    fn sees_matcher(&self) -> bool {
        MATCH_OPS.iter().any(|op| op.as_str() == self.ahead(1).text)
            && matches!(self.ahead(2).token, Token::String(_))
    }

    fn choice(&mut self) -> Parsed<Choice> {
        if self.sees_matcher() {
            return self.matcher().map(Choice::Matching);
        }
        self.count_term()?;
        self.name().map(Choice::Name)
    }

    /// Parses a label filter. `and` binds more tightly than `or`. As in Loki, a comma or a space is an `and` whose
    /// right operand is the whole rest of the filter.
    fn condition(&mut self, min_precedence: u8) -> Parsed<Condition> {
        self.nested(|parser| {
            let mut left = parser.simple_condition()?;
            loop {
                let (join, precedence): (fn(_) -> _, _) = match parser.peek() {
                    _ if parser.sees("or") => (Condition::Or, Some(1)),
                    _ if parser.sees("and") => (Condition::And, Some(2)),
                    Token::Word | Token::Sign("," | "(") => (Condition::And, None),
                    _ => return Ok(left),
                };
                match precedence {
                    Some(precedence) if precedence < min_precedence => return Ok(left),
                    None if !parser.sees(",") => {}
                    _ => parser.advance(),
                }
                let right = parser.condition(precedence.map_or(0, |precedence| precedence + 1))?;
                left = join(Box::new([left, right]));
            }
        })
    }

    fn simple_condition(&mut self) -> Parsed<Condition> {
        if self.takes("(") {
            let inner = self.condition(0)?;
            return self.expect(")").map(|()| inner);
        }
        if self.sees_matcher() {
            return self.matcher().map(Condition::Text);
        }
        if *self.peek() != Token::Word {
            return Err(self.unexpected("a stage or a label filter"));
        }
        self.count_term()?;
        let name = self.name()?;
        let op = COMPARISONS.into_iter().find(|op| self.takes(op.as_str()));
        let op = op.or_else(|| self.takes("=").then_some(BinaryOp::Eq));
        let op = op.ok_or_else(|| self.unexpected(&format!("a comparison, because {name} is no stage")))?;
        if matches!(op, BinaryOp::Eq | BinaryOp::Ne) && self.sees("ip") {
            let is_negated = op == BinaryOp::Ne;
            let range = self.ip_range()?;
            return Ok(Condition::Ip {
                name,
                is_negated,
                range,
            });
        }
        Ok(Condition::Compare(
            name,
            op,
            self.quantity("a number, a duration or a size", Some)?,
        ))
    }

    fn sees_unwrap(&self) -> bool {
        self.sees("|") && self.ahead(1).text.eq_ignore_ascii_case("unwrap")
    }

    pub(super) fn unwrap_stage(&mut self) -> Parsed<Option<Unwrap>> {
        if !self.sees_unwrap() {
            return Ok(None);
        }
        self.expect("|")?;
        self.expect("unwrap")?;
        let is_call = self.ahead(1).text == "(";
        let conversion = CONVERSIONS
            .into_iter()
            .find(|(name, _)| is_call && self.takes(name));
        let name = match conversion {
            Some(_) => {
                self.expect("(")?;
                let name = self.name()?;
                self.expect(")")?;
                name
            }
            None => self.name()?,
        };
        let mut filters = Vec::new();
        while self.takes("|") {
            filters.push(self.condition(0)?);
        }
        Ok(Some(Unwrap {
            name,
            conversion,
            filters,
        }))
    }
}
