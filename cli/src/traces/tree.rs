//! The spans of a trace as a tree. No function here is recursive, because a trace may be one long chain of spans, which
//! would overflow the stack.

use std::cmp::Reverse;
use std::collections::HashMap;

use quorate_sorting::Order as _;
use quorate_span::{Span, Status};

/// Why a span is at the top of the tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Root {
    /// The span has no parent.
    Real,
    MissingParent,
    /// The span is its own ancestor.
    Cycle,
}

/// The relations between spans, which are identified by their indexes.
pub(super) struct Tree {
    /// The spans at the top of the tree, ordered by their kind of `Root` and then by start time.
    pub(super) roots: Vec<usize>,
    pub(super) root_kind: Vec<Option<Root>>,
    /// The children of each span, ordered by start time.
    pub(super) children: Vec<Vec<usize>>,
    /// Whether a span or any of its descendants has failed.
    pub(super) has_error: Vec<bool>,
    /// Whether a span is on the critical path.
    pub(super) is_critical: Vec<bool>,
}

impl Tree {
    pub(super) fn new(spans: &[Span]) -> Tree {
        let mut by_start: Vec<usize> = (0..spans.len()).collect();
        by_start.order_by_key(|at| (spans[*at].start_ns, spans[*at].span_id));
        let (parents, root_kind) = parents(spans, &by_start);
        let mut roots = Vec::new();
        let mut children = vec![Vec::new(); spans.len()];
        let mut has_error = vec![false; spans.len()];
        for at in by_start {
            match parents[at] {
                Some(parent) => children[parent].push(at),
                None => roots.push(at),
            }
            let mut next = (spans[at].status == Status::Error).then_some(at);
            while let Some(above) = next.filter(|above| !has_error[*above]) {
                has_error[above] = true;
                next = parents[above];
            }
        }
        roots.order_by_key(|at| root_kind[*at]);
        let main = roots
            .iter()
            .min_by_key(|at| (root_kind[**at], Reverse(spans[**at].duration_ns)));
        Tree {
            is_critical: critical_path(spans, &children, main.copied()),
            roots,
            root_kind,
            children,
            has_error,
        }
    }
}

/// Returns two lists: the parent of each span, and for each root the reason why it is a root. Each cycle is broken by
/// removing one of its parent links.
fn parents(spans: &[Span], by_start: &[usize]) -> (Vec<Option<usize>>, Vec<Option<Root>>) {
    let by_id: HashMap<_, _> = spans
        .iter()
        .enumerate()
        .map(|(at, span)| (span.span_id, at))
        .collect();
    let link = |span: &Span| match span.parent_id.map(|id| by_id.get(&id)) {
        None => (None, Some(Root::Real)),
        Some(None) => (None, Some(Root::MissingParent)),
        Some(Some(parent)) => (Some(*parent), None),
    };
    let (mut parents, mut kinds): (Vec<_>, Vec<_>) = spans.iter().map(link).unzip();
    // Walk from each span towards the root. A walk has found a cycle when it reaches a span that it has already
    // visited.
    let mut visited_from = vec![None; spans.len()];
    for &first in by_start {
        let mut next = Some(first);
        while let Some(at) = next {
            match visited_from[at] {
                None => (visited_from[at], next) = (Some(first), parents[at]),
                Some(walk) if walk == first => {
                    parents[at] = None;
                    kinds[at] = Some(Root::Cycle);
                    break;
                }
                Some(_) => break,
            }
        }
    }
    (parents, kinds)
}

/// Marks the spans on the critical path, as Jaeger and the web UI compute it.
///
/// For each span on the path, the child that ends last is on the path too. So is the last child that ended before that
/// child began, and so on backwards. Only the part of a child that overlaps its parent counts.
fn critical_path(spans: &[Span], children: &[Vec<usize>], root: Option<usize>) -> Vec<bool> {
    let mut is_critical = vec![false; spans.len()];
    let mut open = Vec::from_iter(root.map(|root| (root, spans[root].start_ns..spans[root].end_ns())));
    while let Some((at, parent)) = open.pop() {
        is_critical[at] = true;
        let clip = |&at: &usize| {
            (
                at,
                spans[at].start_ns.max(parent.start)..spans[at].end_ns().min(parent.end),
            )
        };
        let mut by_end = Vec::from_iter(children[at].iter().map(clip));
        by_end.order_by_key(|(_, child)| Reverse(child.end));
        let mut until_ns = parent.end;
        for (at, child) in by_end {
            if !child.is_empty() && child.end <= until_ns {
                until_ns = child.start;
                open.push((at, child));
            }
        }
    }
    is_critical
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use quorate_span::SpanId;
    use serde::Deserialize;
    use serde::de::IgnoredAny;

    use super::*;

    #[derive(Deserialize)]
    struct Case {
        name: String,
        /// For each span: its id, its parent's id or 0, its start and its end.
        spans: Vec<[u64; 4]>,
        /// The spans on the critical path. Their intervals are ignored here, because only the web UI shows them.
        path: BTreeMap<u64, IgnoredAny>,
    }

    #[test]
    fn the_critical_path_is_that_of_the_web_ui() {
        let cases: Vec<Case> =
            serde_json::from_str(include_str!("../../../ui/tests/critical_paths.json")).unwrap();
        for case in cases {
            let spans = case.spans.iter().map(|&[id, parent, start_ns, end_ns]| Span {
                span_id: SpanId(id),
                parent_id: (parent > 0).then_some(SpanId(parent)),
                start_ns,
                duration_ns: end_ns - start_ns,
                ..Span::default()
            });
            let marked = case
                .spans
                .iter()
                .zip(Tree::new(&Vec::from_iter(spans)).is_critical);
            let path = marked.filter_map(|([id, ..], is_critical)| is_critical.then_some(id));
            assert_eq!(
                Vec::from_iter(path),
                Vec::from_iter(case.path.keys()),
                "{}",
                case.name
            );
        }
    }
}
