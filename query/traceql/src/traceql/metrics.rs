//! Checks a metrics query: its function, what follows it, and its hints.

use quorate_attribute::{Comparison, Text, Value, Window};
use quorate_span::Scope;

use super::conditions::{Type, arithmetic, comparison};
use super::lexer::{KEY_ENDS, Token};
use super::parser::{METRICS_FUNCTIONS, Node, Parsed, Shape};
use super::stages::Stages;
use crate::error::{QueryError, within};
use crate::function::{Compare, Function, MetricsProgram, SampleFilter};
use crate::limits::{MAX_COMPARED_VALUES, MAX_GROUPINGS, MAX_SAMPLE_FILTERS};
use crate::program::{Expression, Program, Stage, as_float};
use crate::property::Property;

/// Tempo's default of the second argument of `compare()`.
const DEFAULT_COMPARED_VALUES: usize = 10;

/// One element of a metrics query: a stage of the pipeline, or a comparison. The elements are listed in the order of
/// the query's text.
enum Element<'n, 'a> {
    Piped(&'n Node<'a>),
    /// The right side of a comparison of samples.
    Compared(Comparison, &'n Node<'a>),
}

/// Checks a metrics query. Returns the program that selects the spans, and the one that computes metrics from them.
pub(super) fn check(query: &str, parsed: &Parsed<'_>) -> Result<(Program, MetricsProgram), QueryError> {
    let mut stages = Stages::new(query);
    let mut elements = Vec::new();
    flatten(&stages, &parsed.root, &mut elements)?;
    let mut elements = elements.into_iter();
    let mut pipeline = Vec::new();
    let mut program = loop {
        match elements.next() {
            Some(Element::Piped(node)) if !is_metrics(node) => pipeline.push(stages.stage(node)?),
            Some(Element::Piped(node)) if !pipeline.is_empty() => break function(&mut stages, node)?,
            _ => {
                let expected = "span sets and then a metrics function, as in { } | rate()";
                return Err(stages.checker.misplaced(&parsed.root, expected));
            }
        }
    };
    let stage = <[Stage; 1]>::try_from(pipeline).map_or_else(Stage::Pipeline, |[only]| only);
    for element in elements {
        let (Element::Piped(node) | Element::Compared(_, node)) = element;
        if matches!(program.function, Function::Compare(_)) {
            let feature = "filtering the result of compare()";
            return Err(stages.checker.unsupported(node, feature, "remove it"));
        }
        program.sample_filters.push(sample_filter(&mut stages, &element)?);
    }
    let filters = program.sample_filters.len();
    within(filters, MAX_SAMPLE_FILTERS, "stages after a metrics function")?;
    for node in &parsed.hints {
        hint(&stages, node, &mut program)?;
    }
    let shown = stages.checker.shown;
    Ok((Program { stage, shown }, program))
}

/// Whether the node contains a metrics function outside of braces.
fn is_metrics(node: &Node<'_>) -> bool {
    match &node.shape {
        Shape::Call(name, _) => METRICS_FUNCTIONS.contains(name),
        Shape::Unary(_, operand) => is_metrics(operand),
        Shape::Binary(left, _, right) => is_metrics(left) || is_metrics(right),
        Shape::Chain(_, operands) => operands.iter().any(is_metrics),
        Shape::Leaf(_) | Shape::Braces(_) => false,
    }
}

fn flatten<'n, 'a>(
    stages: &Stages<'_>,
    node: &'n Node<'a>,
    elements: &mut Vec<Element<'n, 'a>>,
) -> Result<(), QueryError> {
    match &node.shape {
        Shape::Chain("|", operands) if is_metrics(node) => {
            for operand in operands {
                flatten(stages, operand, elements)?;
            }
        }
        Shape::Binary(_, symbol, _) if arithmetic(symbol).is_some() && is_metrics(node) => {
            let advice = "send each query alone, and combine their results";
            return Err(stages.checker.unsupported(node, "arithmetic on metrics", advice));
        }
        Shape::Binary(left, symbol, right) => match comparison(symbol).filter(|_| is_metrics(left)) {
            Some(comparison) => {
                flatten(stages, left, elements)?;
                elements.push(Element::Compared(comparison, right));
            }
            None => elements.push(Element::Piped(node)),
        },
        _ => elements.push(Element::Piped(node)),
    }
    Ok(())
}

fn function(stages: &mut Stages<'_>, node: &Node<'_>) -> Result<MetricsProgram, QueryError> {
    let (call, by) = match &node.shape {
        Shape::Binary(call, "by", by) => match &by.shape {
            Shape::Call(_, properties) if !properties.is_empty() => (&**call, &properties[..]),
            _ => return Err(stages.checker.misplaced(by, "attributes, as in by(name)")),
        },
        _ => (node, &[][..]),
    };
    let (name, arguments) = match &call.shape {
        Shape::Call(name, arguments) => (*name, &arguments[..]),
        _ => ("", &[][..]),
    };
    let (function, operand) = match (name, arguments) {
        ("rate", []) => (Function::Rate, None),
        ("count_over_time", []) => (Function::Count, None),
        ("min_over_time", [operand]) => (Function::Min, Some(operand)),
        ("max_over_time", [operand]) => (Function::Max, Some(operand)),
        ("sum_over_time", [operand]) => (Function::Sum, Some(operand)),
        ("avg_over_time", [operand]) => (Function::Avg, Some(operand)),
        ("histogram_over_time", [operand]) => (Function::Histogram, Some(operand)),
        ("quantile_over_time", [operand, list @ ..]) if !list.is_empty() => {
            (Function::Quantiles(quantiles(stages, list)?), Some(operand))
        }
        ("compare", [selection, rest @ ..]) if matches!(rest.len(), 0 | 1 | 3) && by.is_empty() => {
            (Function::Compare(compare(stages, selection, rest)?), None)
        }
        _ => return Err(stages.checker.misplaced(node, &usage(name))),
    };
    let operand = operand.map(|node| {
        stages.checker.of_type(node, Type::Number)?;
        stages.checker.property(node)
    });
    let operand = operand.transpose()?;
    within(by.len(), MAX_GROUPINGS, "attributes in by()")?;
    let mut labels: Vec<(Text, Property)> = Vec::new();
    for node in by {
        let label = (label_name(node), stages.checker.property(node)?);
        if !labels.contains(&label) {
            labels.push(label);
        }
    }
    Ok(MetricsProgram {
        function,
        name: name.into(),
        operand,
        by: labels,
        sample_filters: Vec::new(),
        exemplars: None,
    })
}

fn usage(name: &str) -> String {
    match name {
        "rate" | "count_over_time" => format!("{name}() without arguments"),
        "quantile_over_time" => format!("an attribute and quantiles, as in {name}(duration, 0.5, 0.99)"),
        "compare" => {
            "compare({ … }), compare({ … }, N) or compare({ … }, N, START, END), without by()".to_owned()
        }
        "" | "topk" | "bottomk" => "a metrics function such as rate()".to_owned(),
        _ => format!("one attribute, as in {name}(duration)"),
    }
}

/// Tempo's name for the label of an attribute or an intrinsic.
fn label_name(node: &Node<'_>) -> Text {
    match node.shape {
        Shape::Leaf(Token::Attribute(scope, ref key)) => attribute_label(scope.map_or("", Scope::name), key),
        Shape::Leaf(Token::Word(word)) => match word {
            "trace:rootName" => "rootName",
            "trace:rootService" => "rootServiceName",
            "trace:duration" => "traceDuration",
            "childCount" => "span:childCount",
            "span:childCount" | "span:id" | "span:parentID" => word,
            _ => word.strip_prefix("span:").unwrap_or(word),
        }
        .into(),
        _ => Text::default(),
    }
}

/// Returns the label name of an attribute, in the syntax of a query. Grafana's Traces Drilldown needs this, because it
/// builds queries from label names.
pub(crate) fn attribute_label(scope: &str, key: &str) -> Text {
    if key.contains(|sign: char| sign.is_whitespace() || sign == '"' || KEY_ENDS.contains(sign)) {
        let escaped = key.replace('\\', "\\\\").replace('"', "\\\"");
        return format!("{scope}.\"{escaped}\"").into();
    }
    format!("{scope}.{key}").into()
}

/// Evaluates a constant number. A duration is converted to seconds, which is the unit of the samples that it is
/// compared with.
fn number(stages: &mut Stages<'_>, node: &Node<'_>) -> Result<f64, QueryError> {
    let (expression, found) = stages.checker.of_type(node, Type::Number)?;
    match expression {
        Expression::Constant(value) if found == Type::Duration => as_float(&value).map(|ns| ns / 1e9),
        Expression::Constant(value) => as_float(&value),
        _ => None,
    }
    .ok_or_else(|| stages.checker.mistyped(node, "a constant"))
}

fn whole_number(stages: &mut Stages<'_>, node: &Node<'_>, min: u64, max: u64) -> Result<u64, QueryError> {
    let number = match stages.checker.expression(node)? {
        (Expression::Constant(Value::Int(number)), Type::Number) => u64::try_from(number).ok(),
        _ => None,
    };
    let expected = match max {
        u64::MAX => format!("a whole number from {min}"),
        _ => format!("a whole number from {min} to {max}"),
    };
    let number = number.filter(|number| (min..=max).contains(number));
    number.ok_or_else(|| stages.checker.mistyped(node, &expected))
}

fn quantiles(stages: &mut Stages<'_>, list: &[Node<'_>]) -> Result<Vec<f64>, QueryError> {
    let mut quantiles = Vec::new();
    for node in list {
        let quantile = number(stages, node)?;
        if !(0.0..=1.0).contains(&quantile) {
            return Err(stages.checker.mistyped(node, "a quantile from 0 to 1"));
        }
        if !quantiles.contains(&quantile) {
            quantiles.push(quantile);
        }
    }
    Ok(quantiles)
}

fn compare(stages: &mut Stages<'_>, selection: &Node<'_>, rest: &[Node<'_>]) -> Result<Compare, QueryError> {
    if !matches!(selection.shape, Shape::Braces(_)) {
        return Err(stages.checker.misplaced(selection, "one span set in braces"));
    }
    let mut compare = Compare {
        selection: stages.stage(selection)?,
        window: Window::ALL,
        top: DEFAULT_COMPARED_VALUES,
    };
    if let [top, ..] = rest {
        compare.top = whole_number(stages, top, 1, MAX_COMPARED_VALUES as u64)? as usize;
    }
    if let [_, start, end] = rest {
        let start_ns = whole_number(stages, start, 0, u64::MAX)?;
        // As in Tempo, a start and an end that are both zero mean that the window is unbounded.
        if start_ns > 0 || whole_number(stages, end, 0, u64::MAX)? > 0 {
            compare.window = Window {
                start_ns: start_ns + 1,
                end_ns: whole_number(stages, end, start_ns + 1, u64::MAX)?,
            };
        }
    }
    Ok(compare)
}

fn sample_filter(stages: &mut Stages<'_>, element: &Element<'_, '_>) -> Result<SampleFilter, QueryError> {
    let node = match *element {
        Element::Compared(comparison, bound) => {
            return Ok(SampleFilter::Compare(comparison, number(stages, bound)?));
        }
        Element::Piped(node) => node,
    };
    match &node.shape {
        Shape::Call(name @ ("topk" | "bottomk"), arguments) if arguments.len() == 1 => {
            let count = whole_number(stages, &arguments[0], 1, u64::MAX)? as usize;
            Ok(match *name {
                "topk" => SampleFilter::Top(count),
                _ => SampleFilter::Bottom(count),
            })
        }
        _ => Err(stages
            .checker
            .misplaced(node, "topk(N), bottomk(N) or a comparison such as > 1")),
    }
}

fn hint(stages: &Stages<'_>, node: &Node<'_>, program: &mut MetricsProgram) -> Result<(), QueryError> {
    let Shape::Binary(name, "=", value) = &node.shape else {
        return stages.hint(node);
    };
    let token = match &value.shape {
        Shape::Leaf(token) => token,
        _ => &Token::End,
    };
    match (&name.shape, token) {
        (Shape::Leaf(Token::Word("exemplars")), token) => {
            program.exemplars = match *token {
                Token::Word("true") => None,
                Token::Word("false") => Some(0),
                Token::Int(count) => Some(count as usize),
                _ => return Err(stages.checker.mistyped(value, "true, false or a whole number")),
            };
            Ok(())
        }
        // These hints only permit an estimate from a sample of the spans. They are ignored, because the exact result is
        // always acceptable.
        (Shape::Leaf(Token::Word("sample" | "span_sample" | "trace_sample")), token) => match token {
            Token::Word("true" | "false") | Token::Int(_) | Token::Float(_) => Ok(()),
            _ => Err(stages.checker.mistyped(value, "true, false or a fraction")),
        },
        _ => stages.hint(node),
    }
}
