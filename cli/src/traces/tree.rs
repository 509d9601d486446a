//! The spans of a trace as a tree. Nothing here recurses, because a trace may be one long chain.

use std::cmp::Reverse;
use std::collections::HashMap;

use quorate_span::{Span, Status};

/// Why a span is at the top of the tree.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) enum Root {
    /// It has no parent.
    Real,
    MissingParent,
    /// It is its own ancestor.
    Cycle,
}

/// The relations of spans, which are named by their positions.
pub(super) struct Tree {
    /// Real roots come first, and each kind is ordered by start.
    pub(super) roots: Vec<usize>,
    pub(super) root_kind: Vec<Option<Root>>,
    /// The children of each span, by start.
    pub(super) children: Vec<Vec<usize>>,
    /// Whether a span or any of its descendants has failed.
    pub(super) has_error: Vec<bool>,
    /// Whether a span is on the critical path.
    pub(super) is_critical: Vec<bool>,
}

impl Tree {
    pub(super) fn new(spans: &[Span]) -> Tree {
        let mut by_start: Vec<usize> = (0..spans.len()).collect();
        by_start.sort_by_key(|at| (spans[*at].start_ns, spans[*at].span_id));
        let (parents, root_kind) = parents(spans, &by_start);
        let (mut roots, mut children) = (Vec::new(), vec![Vec::new(); spans.len()]);
        let mut has_error = vec![false; spans.len()];
        for at in by_start {
            match parents[at] {
                Some(parent) => children[parent].push(at),
                None => roots.push(at),
            }
            let mut next = Some(at).filter(|_| spans[at].status == Status::Error);
            while let Some(above) = next.filter(|above| !has_error[*above]) {
                has_error[above] = true;
                next = parents[above];
            }
        }
        roots.sort_by_key(|at| root_kind[*at]);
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

/// The parent of each span, with each cycle cut once, and why the others have none.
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
    // A walk towards the root has found a cycle when it meets a span that it has visited itself.
    let mut visited_from = vec![None; spans.len()];
    for &first in by_start {
        let mut next = Some(first);
        while let Some(at) = next {
            match visited_from[at] {
                None => (visited_from[at], next) = (Some(first), parents[at]),
                Some(walk) if walk == first => {
                    (parents[at], kinds[at]) = (None, Some(Root::Cycle));
                    break;
                }
                Some(_) => break,
            }
        }
    }
    (parents, kinds)
}

/// A span has waited for the child that ends last, before that for the last one that ended before that child began, and
/// so on. What a child does after the end of its parent doesn't count.
fn critical_path(spans: &[Span], children: &[Vec<usize>], root: Option<usize>) -> Vec<bool> {
    let mut is_critical = vec![false; spans.len()];
    let mut open = Vec::from_iter(root.map(|root| (root, spans[root].end_ns())));
    while let Some((at, end_ns)) = open.pop() {
        is_critical[at] = true;
        let clipped_end_ns = |child: usize| spans[child].end_ns().min(end_ns);
        let mut by_end = children[at].clone();
        by_end.sort_by_key(|child| Reverse(clipped_end_ns(*child)));
        let mut until_ns = end_ns;
        for child in by_end {
            let (start_ns, end_ns) = (spans[child].start_ns, clipped_end_ns(child));
            if start_ns < until_ns && end_ns <= until_ns && end_ns > spans[at].start_ns {
                open.push((child, end_ns));
                until_ns = start_ns;
            }
        }
    }
    is_critical
}
