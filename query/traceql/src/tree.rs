//! The parents and children within a trace. Spans are named by their index in the trace.

use std::collections::HashMap;

use quorate_span::{Kind, Span};

use crate::program::Relation;

/// The spans as a forest. If parent ids form a cycle, the cycle's span with the lowest index becomes a root.
pub(crate) struct Tree<'a> {
    spans: &'a [Span],
    nodes: Vec<Node>,
}

/// A span's node in the forest. `left` and `right` follow the nested set model: they enclose the numbers of all
/// descendants.
#[derive(Clone, Copy, Default)]
pub(crate) struct Node {
    pub(crate) parent: Option<usize>,
    pub(crate) children: usize,
    pub(crate) left: i64,
    pub(crate) right: i64,
}

impl<'a> Tree<'a> {
    pub(crate) fn new(spans: &'a [Span]) -> Tree<'a> {
        // In Zipkin, a client span and its server span share an id. As in Tempo, the server span is then the child of
        // the client span, and any other span with that parent id is a child of the server span. If spans share an id
        // for another reason, the first of them gets the children.
        let mut ids: HashMap<_, [usize; 2]> = HashMap::with_capacity(spans.len());
        for (at, span) in spans.iter().enumerate() {
            let parents = ids.entry(span.span_id).or_insert([at; 2]);
            for (parent, kind) in parents.iter_mut().zip([Kind::Server, Kind::Client]) {
                if span.kind == kind && spans[*parent].kind != kind {
                    *parent = at;
                }
            }
        }
        let parents = spans.iter().map(|span| Node {
            parent: span
                .parent_id
                .and_then(|id| Some(ids.get(&id)?[usize::from(span.kind == Kind::Server)])),
            ..Node::default()
        });
        let mut nodes: Vec<Node> = parents.collect();
        cut_cycles(&mut nodes);
        number(&mut nodes);
        Tree { spans, nodes }
    }

    pub(crate) fn node(&self, at: usize) -> Node {
        self.nodes[at]
    }

    /// Returns a predicate that tests whether a span has the `relation` to any of `others`, for example whether it is a
    /// child of one of them. `others` must be sorted.
    ///
    /// The cost must not depend on the size of the trace, because this runs for each group of `by()`.
    pub(crate) fn relative_of<'b>(
        &'b self,
        relation: Relation,
        others: &'b [usize],
    ) -> Box<dyn Fn(usize) -> bool + 'b> {
        let nodes = &self.nodes;
        let other_nodes = others.iter().map(|&other| nodes[other]);
        match relation {
            Relation::Child => Box::new(move |at| {
                nodes[at]
                    .parent
                    .is_some_and(|parent| others.binary_search(&parent).is_ok())
            }),
            Relation::Parent => {
                let parents = sorted(other_nodes.filter_map(|node| node.parent));
                Box::new(move |at| parents.binary_search(&at).is_ok())
            }
            Relation::Ancestor => {
                let lefts = sorted(other_nodes.map(|node| node.left));
                Box::new(move |at| {
                    let next = lefts.get(lefts.partition_point(|&left| left <= nodes[at].left));
                    next.is_some_and(|&left| left < nodes[at].right)
                })
            }
            Relation::Descendant => {
                let mut outermost = sorted(other_nodes.map(|node| (node.left, node.right)));
                outermost.dedup_by(|inner, outer| inner.1 < outer.1);
                Box::new(move |at| {
                    let before = &outermost[..outermost.partition_point(|&(left, _)| left < nodes[at].left)];
                    before.last().is_some_and(|&(_, right)| right > nodes[at].right)
                })
            }
            Relation::Sibling => {
                // Compare parent ids too, so that spans with the same missing parent count as siblings.
                let parent_id = move |at: usize| (self.spans[at].parent_id, nodes[at].parent);
                let children = sorted(others.iter().map(|&other| (parent_id(other), other)));
                Box::new(move |at| {
                    let from = &children[children.partition_point(|&(id, _)| id < parent_id(at))..];
                    from.iter()
                        .take(2)
                        .any(|&(id, other)| id == parent_id(at) && other != at)
                })
            }
        }
    }
}

fn sorted<T: Ord>(items: impl Iterator<Item = T>) -> Vec<T> {
    let mut items: Vec<T> = items.collect();
    items.sort_unstable();
    items
}

fn cut_cycles(nodes: &mut [Node]) {
    let mut reached_from = vec![None; nodes.len()];
    let mut path = Vec::new();
    for start in 0..nodes.len() {
        path.clear();
        let mut next = Some(start);
        while let Some(at) = next.filter(|&at| reached_from[at].is_none()) {
            reached_from[at] = Some(start);
            path.push(at);
            next = nodes[at].parent;
        }
        // If the walk has stopped at a span that is already in `path`, then that span and those after it in `path` form
        // a cycle. Break the cycle by making its span with the lowest index a root.
        if let Some(&first) = path.iter().skip_while(|&&at| Some(at) != next).min() {
            nodes[first].parent = None;
        }
    }
}

fn number(nodes: &mut [Node]) {
    let edges = sorted(nodes.iter().enumerate().map(|(at, node)| (node.parent, at)));
    let children = |parent: Option<usize>| {
        let from = &edges[edges.partition_point(|edge| edge.0 < parent)..];
        let own = &from[..from.partition_point(|edge| edge.0 == parent)];
        own.iter().rev().map(|edge| edge.1)
    };
    // A span stays on the stack until its descendants are numbered, and is then seen a second time.
    let mut stack: Vec<usize> = children(None).collect();
    let mut count = 0;
    while let Some(&at) = stack.last() {
        count += 1;
        if nodes[at].left == 0 {
            let own = children(Some(at));
            nodes[at].left = count;
            nodes[at].children = own.len();
            stack.extend(own);
        } else {
            nodes[at].right = count;
            stack.pop();
        }
    }
}
