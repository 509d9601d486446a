//! Expressions as JSON, in the shape of Prometheus's `parse_query`.

use quorate_promql::ast::{
    At, BinaryExpr, Boundary, Cardinality, DurationExpr, DurationValue, Expr, Grouping, UnaryOp,
    VectorMatching, VectorSelector,
};
use quorate_promql::parse::functions::Variadic;
use quorate_series::Matcher;
use quorate_series::number::format_decimal;
use serde_json::{Value, json};

/// Converts an expression to JSON. The recursion is as deep as the tree is high.
pub(super) fn translate(expr: &Expr) -> Value {
    match expr {
        Expr::Number(node) => json!({"type": "numberLiteral", "val": format_decimal(node.value)}),
        Expr::String(node) => json!({"type": "stringLiteral", "val": String::from_utf8_lossy(&node.value)}),
        Expr::Paren(node) => json!({"type": "parenExpr", "expr": translate(&node.expr)}),
        Expr::Unary(node) => json!({
            "type": "unaryExpr",
            "op": if node.op == UnaryOp::Minus { "-" } else { "+" },
            "expr": translate(&node.expr),
        }),
        Expr::VectorSelector(node) => selector("vectorSelector", node, None),
        Expr::MatrixSelector(node) => selector("matrixSelector", &node.selector, Some(&node.range)),
        Expr::Subquery(node) => json!({
            "type": "subquery",
            "expr": translate(&node.expr),
            "range": millis(Some(&node.range)),
            "offset": millis(node.offset.as_ref()),
            "step": millis(node.step.as_ref()),
            "rangeExpr": arithmetic(Some(&node.range)),
            "offsetExpr": arithmetic(node.offset.as_ref()),
            "stepExpr": arithmetic(node.step.as_ref()),
            "timestamp": timestamp(node.at),
            "startOrEnd": start_or_end(node.at),
        }),
        Expr::Aggregate(node) => {
            let (grouping, without) = match &node.grouping {
                Grouping::By(labels) => (labels, false),
                Grouping::Without(labels) => (labels, true),
            };
            json!({
                "type": "aggregation",
                "op": node.op.as_str(),
                "expr": translate(&node.expr),
                "param": node.param.as_ref().map(translate),
                "grouping": grouping,
                "without": without,
            })
        }
        Expr::Call(node) => json!({
            "type": "call",
            "func": {
                "name": node.func.name,
                "argTypes": node.func.arg_types.iter().map(|kind| kind.api_name()).collect::<Vec<_>>(),
                "variadic": match node.func.variadic {
                    Variadic::Fixed => 0,
                    Variadic::UpTo(max) => max as i64,
                    Variadic::Unlimited => -1,
                },
                "returnType": node.func.return_type.api_name(),
            },
            "args": node.args.iter().map(translate).collect::<Vec<_>>(),
        }),
        Expr::Binary(node) => binary(node),
    }
}

fn binary(node: &BinaryExpr) -> Value {
    json!({
        "type": "binaryExpr",
        "op": node.op.as_str(),
        "lhs": translate(&node.lhs),
        "rhs": translate(&node.rhs),
        "matching": node.matching.as_ref().map(matching),
        "bool": node.bool_modifier,
    })
}

fn matching(matching: &VectorMatching) -> Value {
    json!({
        "card": match matching.cardinality {
            Cardinality::OneToOne => "one-to-one",
            Cardinality::ManyToOne => "many-to-one",
            Cardinality::OneToMany => "one-to-many",
            Cardinality::ManyToMany => "many-to-many",
        },
        "labels": matching.labels,
        "on": matching.on,
        "include": matching.include,
        "fillValues": {
            "lhs": matching.fill_left.map(format_decimal),
            "rhs": matching.fill_right.map(format_decimal),
        },
    })
}

fn selector(kind: &str, selector: &VectorSelector, range: Option<&DurationValue>) -> Value {
    let matcher = |matcher: &Matcher| json!({"name": matcher.name(), "type": matcher.op().as_str(), "value": matcher.value()});
    let mut value = json!({
        "type": kind,
        "name": selector.name.as_deref().unwrap_or_default(),
        "offset": millis(selector.offset.as_ref()),
        "offsetExpr": arithmetic(selector.offset.as_ref()),
        "matchers": selector.matchers.iter().map(matcher).collect::<Vec<_>>(),
        "timestamp": timestamp(selector.at),
        "startOrEnd": start_or_end(selector.at),
        "anchored": selector.boundary == Some(Boundary::Anchored),
        "smoothed": selector.boundary == Some(Boundary::Smoothed),
    });
    if let (Some(range), Some(object)) = (range, value.as_object_mut()) {
        object.insert("range".to_owned(), millis(Some(range)));
        object.insert("rangeExpr".to_owned(), arithmetic(Some(range)));
    }
    value
}

/// Returns a duration in milliseconds. As in Prometheus, one that isn't known before the evaluation shows as 0.
fn millis(duration: Option<&DurationValue>) -> Value {
    match duration {
        Some(DurationValue::Millis(millis)) => (*millis).into(),
        Some(DurationValue::Expr(_)) | None => 0.into(),
    }
}

/// Returns the expression of a computed duration, or null for a plain duration.
fn arithmetic(duration: Option<&DurationValue>) -> Value {
    match duration {
        Some(DurationValue::Expr(expr)) => duration_expr(expr),
        Some(DurationValue::Millis(_)) | None => Value::Null,
    }
}

fn duration_expr(expr: &DurationExpr) -> Value {
    let node = |op: &str, lhs: Option<&DurationExpr>, rhs: Option<&DurationExpr>| {
        let lhs = lhs.map(duration_expr);
        let rhs = rhs.map(duration_expr);
        json!({"type": "durationExpr", "op": op, "lhs": lhs, "rhs": rhs, "wrapped": false})
    };
    match expr {
        DurationExpr::Number(number) => {
            json!({"type": "numberLiteral", "val": format_decimal(number.value), "duration": number.is_duration})
        }
        DurationExpr::Step(_) => node("step", None, None),
        DurationExpr::Range(_) => node("range", None, None),
        DurationExpr::Unary {
            negative: true, expr, ..
        } => node("-", None, Some(expr)),
        DurationExpr::Unary { expr, .. } => duration_expr(expr),
        DurationExpr::Binary { op, lhs, rhs } => node(op.as_str(), Some(lhs), Some(rhs)),
        DurationExpr::MinOf { lhs, rhs, .. } => node("min_of", Some(lhs), Some(rhs)),
        DurationExpr::MaxOf { lhs, rhs, .. } => node("max_of", Some(lhs), Some(rhs)),
        DurationExpr::Paren { expr, .. } => {
            // A number has no flag for parentheses, so it becomes the operand of a plus sign.
            let mut inner = match **expr {
                DurationExpr::Number(_) => node("+", None, Some(expr)),
                _ => duration_expr(expr),
            };
            inner["wrapped"] = true.into();
            inner
        }
    }
}

fn timestamp(at: Option<At>) -> Value {
    match at {
        Some(At::Timestamp(time_ms)) => time_ms.into(),
        _ => Value::Null,
    }
}

fn start_or_end(at: Option<At>) -> Value {
    match at {
        Some(At::Start) => "start".into(),
        Some(At::End) => "end".into(),
        _ => Value::Null,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shape_is_prometheus_s() {
        let expr = quorate_promql::parse(
            "-sum by (a) (rate(m{b=~\"c\"}[5m] @ end())) > bool on (x) group_left (y) n offset 1m",
        )
        .unwrap();
        let value = translate(&expr);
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
        let value = translate(&quorate_promql::parse("m[(step() + 1m) * 2]").unwrap());
        let sum = json!({
            "type": "durationExpr", "op": "+", "wrapped": true,
            "lhs": {"type": "durationExpr", "op": "step", "lhs": null, "rhs": null, "wrapped": false},
            "rhs": {"type": "numberLiteral", "val": "60", "duration": true},
        });
        let two = json!({"type": "numberLiteral", "val": "2", "duration": false});
        let product = json!({"type": "durationExpr", "op": "*", "lhs": sum, "rhs": two, "wrapped": false});
        assert_eq!(value["rangeExpr"], product);
    }
}
