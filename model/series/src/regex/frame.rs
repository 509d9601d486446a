//! The parser's state for the groups that are open.

use super::build::Build;

#[derive(Clone, Copy)]
pub(super) struct Flags {
    pub(super) fold_case: bool,
    pub(super) multi_line: bool,
    pub(super) dot_newline: bool,
    pub(super) swap_greed: bool,
}

/// A finished piece of the expression. `repeat` is the product of its nested repetition counts.
pub(super) struct Node<P> {
    pub(super) piece: P,
    pub(super) repeat: u32,
    /// The nesting depth of the groups and repetitions inside the piece.
    pub(super) depth: usize,
}

impl<P> Node<P> {
    pub(super) fn plain(piece: P) -> Self {
        Self {
            piece,
            repeat: 1,
            depth: 0,
        }
    }
}

/// An open group, or the whole expression at the bottom of the stack.
pub(super) struct Frame<B: Build> {
    /// The index and name of the group if it captures, for use at the closing parenthesis.
    pub(super) capture: Option<(u32, Option<String>)>,
    /// Flags to restore at the closing parenthesis.
    pub(super) outer_flags: Flags,
    alternatives: B::Many,
    /// The number of alternatives. `repeat` and `depth` are the highest values among them.
    count: usize,
    pub(super) repeat: u32,
    pub(super) depth: usize,
    pub(super) sequence: Vec<Node<B::Piece>>,
    /// Literal characters that come after `sequence`.
    pub(super) text: String,
}

impl<B: Build> Frame<B> {
    pub(super) fn new(capture: Option<(u32, Option<String>)>, outer_flags: Flags) -> Self {
        Self {
            capture,
            outer_flags,
            alternatives: B::Many::default(),
            count: 0,
            repeat: 1,
            depth: 0,
            sequence: Vec::new(),
            text: String::new(),
        }
    }

    pub(super) fn finish_text(&mut self, build: &mut B) {
        if !self.text.is_empty() {
            self.sequence.push(Node::plain(build.literal(&self.text)));
            self.text.clear();
        }
    }

    pub(super) fn push(&mut self, node: Node<B::Piece>, build: &mut B) {
        self.finish_text(build);
        self.sequence.push(node);
    }

    /// Removes and returns the last piece, which a repetition operator applies to.
    pub(super) fn take_last(&mut self, build: &mut B) -> Option<Node<B::Piece>> {
        let Some(last) = self.text.pop() else {
            return self.sequence.pop();
        };
        self.finish_text(build);
        Some(Node::plain(build.literal(last.encode_utf8(&mut [0; 4]))))
    }

    /// Ends the current alternative and returns it.
    pub(super) fn take_sequence(&mut self, build: &mut B) -> B::Piece {
        self.finish_text(build);
        self.count += 1;
        for node in &self.sequence {
            self.repeat = self.repeat.max(node.repeat);
            self.depth = self.depth.max(node.depth);
        }
        let pieces = self.sequence.drain(..).map(|node| node.piece).collect();
        build.concat(pieces)
    }

    pub(super) fn finish_alternative(&mut self, build: &mut B) {
        let done = self.take_sequence(build);
        build.gather(&mut self.alternatives, done);
    }

    pub(super) fn finish(mut self, build: &mut B) -> Node<B::Piece> {
        let piece = if self.count == 0 {
            self.take_sequence(build)
        } else {
            self.finish_alternative(build);
            build.alternation(self.alternatives)
        };
        Node {
            piece,
            repeat: self.repeat,
            depth: self.depth,
        }
    }
}
