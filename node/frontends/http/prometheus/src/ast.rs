//! Expressions as JSON, in the shape of Prometheus's `parse_query`.

use std::borrow::Cow;
use std::ops::Not;

use quorate_promql::ast::{
    At, BinaryExpr, Boundary, Cardinality, DurationExpr, DurationValue, Expr, Grouping, UnaryOp,
    VectorMatching, VectorSelector,
};
use quorate_promql::parse::functions::{FunctionSpec, Variadic};
use quorate_series::number::format_decimal;
use serde::Serialize;

/// A node of the syntax tree. Durations are in milliseconds.
#[derive(Serialize)]
#[serde(tag = "type", rename_all = "camelCase")]
pub(super) enum Node<'a> {
    NumberLiteral { val: String },
    StringLiteral { val: Cow<'a, str> },
    ParenExpr { expr: Box<Node<'a>> },
    UnaryExpr { op: &'static str, expr: Box<Node<'a>> },
    VectorSelector(Box<Selector<'a>>),
    MatrixSelector(Box<MatrixSelector<'a>>),
    Subquery(Box<Subquery<'a>>),
    Aggregation(Box<Aggregation<'a>>),
    Call { func: Function, args: Vec<Node<'a>> },
    BinaryExpr(Box<Binary<'a>>),
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Selector<'a> {
    name: &'a str,
    matchers: Vec<Matcher<'a>>,
    offset: i64,
    offset_expr: Option<Box<DurationNode>>,
    timestamp: Option<i64>,
    start_or_end: Option<&'static str>,
    anchored: bool,
    smoothed: bool,
}

#[derive(Serialize)]
struct Matcher<'a> {
    name: &'a str,
    r#type: &'static str,
    value: &'a str,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct MatrixSelector<'a> {
    #[serde(flatten)]
    selector: Selector<'a>,
    range: i64,
    range_expr: Option<Box<DurationNode>>,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Subquery<'a> {
    expr: Node<'a>,
    range: i64,
    range_expr: Option<Box<DurationNode>>,
    offset: i64,
    offset_expr: Option<Box<DurationNode>>,
    step: i64,
    step_expr: Option<Box<DurationNode>>,
    timestamp: Option<i64>,
    start_or_end: Option<&'static str>,
}

#[derive(Serialize)]
pub(super) struct Aggregation<'a> {
    op: &'static str,
    expr: Node<'a>,
    param: Option<Node<'a>>,
    grouping: &'a [String],
    without: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Function {
    name: &'static str,
    arg_types: Vec<&'static str>,
    /// The number of optional arguments, or -1 if there is no limit.
    variadic: i64,
    return_type: &'static str,
}

#[derive(Serialize)]
pub(super) struct Binary<'a> {
    op: &'static str,
    lhs: Node<'a>,
    rhs: Node<'a>,
    matching: Option<Matching<'a>>,
    #[serde(rename = "bool")]
    bool_modifier: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Matching<'a> {
    card: &'static str,
    labels: &'a [String],
    on: bool,
    include: &'a [String],
    fill_values: FillValues,
}

#[derive(Serialize)]
struct FillValues {
    lhs: Option<String>,
    rhs: Option<String>,
}

/// A node in the expression of a computed duration. `wrapped` says whether the node is in parentheses.
#[derive(Serialize)]
#[serde(tag = "type")]
enum DurationNode {
    #[serde(rename = "numberLiteral")]
    Number {
        val: String,
        duration: bool,
        #[serde(skip_serializing_if = "Not::not")]
        wrapped: bool,
    },
    #[serde(rename = "durationExpr")]
    Operation {
        op: &'static str,
        lhs: Option<Box<DurationNode>>,
        rhs: Option<Box<DurationNode>>,
        wrapped: bool,
    },
}

/// Converts an expression to its JSON tree. The depth of the recursion equals the height of the tree.
pub(super) fn translate(expr: &Expr) -> Node<'_> {
    match expr {
        Expr::Number(node) => Node::NumberLiteral {
            val: format_decimal(node.value),
        },
        Expr::String(node) => Node::StringLiteral {
            val: String::from_utf8_lossy(&node.value),
        },
        Expr::Paren(node) => Node::ParenExpr {
            expr: Box::new(translate(&node.expr)),
        },
        Expr::Unary(node) => Node::UnaryExpr {
            op: if node.op == UnaryOp::Minus { "-" } else { "+" },
            expr: Box::new(translate(&node.expr)),
        },
        Expr::VectorSelector(node) => Node::VectorSelector(Box::new(selector(node))),
        Expr::MatrixSelector(node) => Node::MatrixSelector(Box::new(MatrixSelector {
            selector: selector(&node.selector),
            range: millis(Some(&node.range)),
            range_expr: arithmetic(Some(&node.range)),
        })),
        Expr::Subquery(node) => Node::Subquery(Box::new(Subquery {
            expr: translate(&node.expr),
            range: millis(Some(&node.range)),
            range_expr: arithmetic(Some(&node.range)),
            offset: millis(node.offset.as_ref()),
            offset_expr: arithmetic(node.offset.as_ref()),
            step: millis(node.step.as_ref()),
            step_expr: arithmetic(node.step.as_ref()),
            timestamp: timestamp(node.at),
            start_or_end: start_or_end(node.at),
        })),
        Expr::Aggregate(node) => {
            let (Grouping::By(labels) | Grouping::Without(labels)) = &node.grouping;
            Node::Aggregation(Box::new(Aggregation {
                op: node.op.as_str(),
                expr: translate(&node.expr),
                param: node.param.as_ref().map(translate),
                grouping: labels,
                without: matches!(node.grouping, Grouping::Without(_)),
            }))
        }
        Expr::Call(node) => Node::Call {
            func: function(node.func),
            args: node.args.iter().map(translate).collect(),
        },
        Expr::Binary(node) => Node::BinaryExpr(binary(node)),
    }
}

fn function(spec: &FunctionSpec) -> Function {
    Function {
        name: spec.name,
        arg_types: spec.arg_types.iter().map(|kind| kind.api_name()).collect(),
        variadic: match spec.variadic {
            Variadic::Fixed => 0,
            Variadic::UpTo(max) => max as i64,
            Variadic::Unlimited => -1,
        },
        return_type: spec.return_type.api_name(),
    }
}

fn binary(node: &BinaryExpr) -> Box<Binary<'_>> {
    Box::new(Binary {
        op: node.op.as_str(),
        lhs: translate(&node.lhs),
        rhs: translate(&node.rhs),
        matching: node.matching.as_ref().map(matching),
        bool_modifier: node.bool_modifier,
    })
}

fn matching(matching: &VectorMatching) -> Matching<'_> {
    Matching {
        card: match matching.cardinality {
            Cardinality::OneToOne => "one-to-one",
            Cardinality::ManyToOne => "many-to-one",
            Cardinality::OneToMany => "one-to-many",
            Cardinality::ManyToMany => "many-to-many",
        },
        labels: &matching.labels,
        on: matching.on,
        include: &matching.include,
        fill_values: FillValues {
            lhs: matching.fill_left.map(format_decimal),
            rhs: matching.fill_right.map(format_decimal),
        },
    }
}

fn selector(selector: &VectorSelector) -> Selector<'_> {
    let matchers = selector.matchers.iter().map(|matcher| Matcher {
        name: matcher.name(),
        r#type: matcher.op().as_str(),
        value: matcher.value(),
    });
    Selector {
        name: selector.name.as_deref().unwrap_or_default(),
        matchers: matchers.collect(),
        offset: millis(selector.offset.as_ref()),
        offset_expr: arithmetic(selector.offset.as_ref()),
        timestamp: timestamp(selector.at),
        start_or_end: start_or_end(selector.at),
        anchored: selector.boundary == Some(Boundary::Anchored),
        smoothed: selector.boundary == Some(Boundary::Smoothed),
    }
}

/// Returns a duration in milliseconds. As in Prometheus, a duration that isn't known before the evaluation shows as 0.
fn millis(duration: Option<&DurationValue>) -> i64 {
    match duration {
        Some(DurationValue::Millis(millis)) => *millis,
        Some(DurationValue::Expr(_)) | None => 0,
    }
}

/// Returns the expression of a computed duration, or `None` for a plain duration.
fn arithmetic(duration: Option<&DurationValue>) -> Option<Box<DurationNode>> {
    match duration {
        Some(DurationValue::Expr(expr)) => Some(duration_node(expr)),
        Some(DurationValue::Millis(_)) | None => None,
    }
}

fn duration_node(expr: &DurationExpr) -> Box<DurationNode> {
    let operation = |op: &'static str, lhs: Option<&DurationExpr>, rhs: Option<&DurationExpr>| {
        Box::new(DurationNode::Operation {
            op,
            lhs: lhs.map(duration_node),
            rhs: rhs.map(duration_node),
            wrapped: false,
        })
    };
    match expr {
        DurationExpr::Number(number) => Box::new(DurationNode::Number {
            val: format_decimal(number.value),
            duration: number.is_duration,
            wrapped: false,
        }),
        DurationExpr::Step(_) => operation("step", None, None),
        DurationExpr::Range(_) => operation("range", None, None),
        DurationExpr::Unary {
            negative: true, expr, ..
        } => operation("-", None, Some(expr)),
        DurationExpr::Unary { expr, .. } => duration_node(expr),
        DurationExpr::Binary { op, lhs, rhs } => operation(op.as_str(), Some(lhs), Some(rhs)),
        DurationExpr::MinOf { lhs, rhs, .. } => operation("min_of", Some(lhs), Some(rhs)),
        DurationExpr::MaxOf { lhs, rhs, .. } => operation("max_of", Some(lhs), Some(rhs)),
        DurationExpr::Paren { expr, .. } => {
            // Prometheus's number nodes have no flag for parentheses. So a number in parentheses is wrapped in a unary
            // plus, which carries the flag.
            let mut inner = match **expr {
                DurationExpr::Number(_) => operation("+", None, Some(expr)),
                _ => duration_node(expr),
            };
            let (DurationNode::Number { wrapped, .. } | DurationNode::Operation { wrapped, .. }) =
                &mut *inner;
            *wrapped = true;
            inner
        }
    }
}

fn timestamp(at: Option<At>) -> Option<i64> {
    match at {
        Some(At::Timestamp(time_ms)) => Some(time_ms),
        _ => None,
    }
}

fn start_or_end(at: Option<At>) -> Option<&'static str> {
    match at {
        Some(At::Start) => Some("start"),
        Some(At::End) => Some("end"),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use quorate_promql::parse::MAX_PRETTY_HEIGHT;
    use serde_json::json;

    use super::*;

    #[test]
    fn the_shape_is_prometheus_s() {
        let expr = quorate_promql::parse(
            "-sum by (a) (rate(m{b=~\"c\"}[5m] @ end())) > bool on (x) group_left (y) n offset 1m",
        )
        .unwrap();
        let value = json!(translate(&expr));
        assert_eq!(value["type"], "binaryExpr");
        assert_eq!(value["matching"]["card"], "many-to-one");
        let call = &value["lhs"]["expr"]["expr"];
        assert_eq!(call["func"]["argTypes"], json!(["matrix"]));
        assert_eq!(
            call["args"][0],
            json!({
                "type": "matrixSelector", "name": "m", "range": 300_000, "offset": 0, "rangeExpr": null, "offsetExpr": null,
                "matchers": [
                    {"name": "b", "type": "=~", "value": "c"},
                    {"name": "__name__", "type": "=", "value": "m"},
                ],
                "timestamp": null, "startOrEnd": "end", "anchored": false, "smoothed": false,
            })
        );
        assert_eq!(value["rhs"]["offset"], 60_000);
    }

    #[test]
    fn the_arithmetic_of_a_duration_is_shown() {
        let value = json!(translate(&quorate_promql::parse("m[(step() + 1m) * 2]").unwrap()));
        let sum = json!({
            "type": "durationExpr", "op": "+", "wrapped": true,
            "lhs": {"type": "durationExpr", "op": "step", "lhs": null, "rhs": null, "wrapped": false},
            "rhs": {"type": "numberLiteral", "val": "60", "duration": true},
        });
        let two = json!({"type": "numberLiteral", "val": "2", "duration": false});
        let product = json!({"type": "durationExpr", "op": "*", "lhs": sum, "rhs": two, "wrapped": false});
        assert_eq!(value["rangeExpr"], product);
    }

    #[test]
    fn the_highest_tree_that_is_shown_fits_the_stack_of_a_worker() {
        let text = vec!["a"; MAX_PRETTY_HEIGHT].join(" + ");
        let write = move || {
            let expr = quorate_promql::parse(&text).unwrap();
            assert_eq!(expr.height(), MAX_PRETTY_HEIGHT);
            serde_json::to_string(&translate(&expr)).unwrap()
        };
        let worker = std::thread::Builder::new()
            .stack_size(2 << 20)
            .spawn(write)
            .unwrap();
        let written = worker.join().unwrap();
        assert_eq!(written.matches("vectorSelector").count(), MAX_PRETTY_HEIGHT);
    }
}
