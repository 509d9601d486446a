//! The tokens of PromQL and how error messages describe them.

use quorate_series::quote::quote;

use crate::ast::{AggregateOp, BinaryOp, Span};

/// A kind of token.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum TokenKind {
    End,
    /// The lexer stopped here because of an error, which is stored in `Tokens::error`.
    Error,
    /// A word without a colon that isn't a keyword.
    Identifier,
    /// A word with a colon.
    MetricIdentifier,
    String,
    Number,
    Duration,
    LeftParen,
    RightParen,
    LeftBrace,
    RightBrace,
    LeftBracket,
    RightBracket,
    Comma,
    Colon,
    /// `=`
    Assign,
    /// `=~`
    MatchRegex,
    /// `!~`
    MatchNotRegex,
    At,
    Operator(BinaryOp),
    Aggregator(AggregateOp),
    Keyword(Keyword),
}

/// Words with a meaning, besides operators and aggregations.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Keyword {
    Offset,
    Smoothed,
    Anchored,
    By,
    Without,
    On,
    Ignoring,
    GroupLeft,
    GroupRight,
    Fill,
    FillLeft,
    FillRight,
    Bool,
    Start,
    End,
    Step,
    Range,
}

/// The other roles that a keyword's word may have in a query.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum OtherUse {
    /// The name of a metric.
    Metric,
    /// The name of a metric, or of a function.
    MetricOrFunction,
    /// The word can name neither a metric nor a function. This applies to modifiers of binary operators, such as `on`,
    /// which couldn't be distinguished from a metric name after an operator.
    Nothing,
}

impl Keyword {
    const ALL: [Keyword; 17] = [
        Keyword::Offset,
        Keyword::Smoothed,
        Keyword::Anchored,
        Keyword::By,
        Keyword::Without,
        Keyword::On,
        Keyword::Ignoring,
        Keyword::GroupLeft,
        Keyword::GroupRight,
        Keyword::Fill,
        Keyword::FillLeft,
        Keyword::FillRight,
        Keyword::Bool,
        Keyword::Start,
        Keyword::End,
        Keyword::Step,
        Keyword::Range,
    ];

    /// Returns the keyword's text, and the other roles that the word may have.
    const fn spec(self) -> (&'static str, OtherUse) {
        match self {
            Keyword::Offset => ("offset", OtherUse::Metric),
            Keyword::Smoothed => ("smoothed", OtherUse::Metric),
            Keyword::Anchored => ("anchored", OtherUse::Metric),
            Keyword::By => ("by", OtherUse::Metric),
            Keyword::Without => ("without", OtherUse::Metric),
            Keyword::On => ("on", OtherUse::Nothing),
            Keyword::Ignoring => ("ignoring", OtherUse::Nothing),
            Keyword::GroupLeft => ("group_left", OtherUse::Nothing),
            Keyword::GroupRight => ("group_right", OtherUse::Nothing),
            Keyword::Fill => ("fill", OtherUse::Metric),
            Keyword::FillLeft => ("fill_left", OtherUse::Metric),
            Keyword::FillRight => ("fill_right", OtherUse::Metric),
            Keyword::Bool => ("bool", OtherUse::Nothing),
            Keyword::Start => ("start", OtherUse::MetricOrFunction),
            Keyword::End => ("end", OtherUse::MetricOrFunction),
            Keyword::Step => ("step", OtherUse::MetricOrFunction),
            Keyword::Range => ("range", OtherUse::MetricOrFunction),
        }
    }

    /// Returns the other roles that the keyword's word may have.
    pub(crate) const fn other_use(self) -> OtherUse {
        self.spec().1
    }
}

/// One token and where it stands.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Token {
    pub(crate) kind: TokenKind,
    pub(crate) span: Span,
}

impl TokenKind {
    /// Returns the kind of token for a word. Keywords are case-insensitive.
    pub(crate) fn of_word(word: &str) -> TokenKind {
        const LONGEST_KEYWORD: usize = "count_values".len();
        if word.contains(':') {
            return TokenKind::MetricIdentifier;
        }
        if word.len() > LONGEST_KEYWORD {
            return TokenKind::Identifier;
        }
        let lower = word.to_ascii_lowercase();
        if let Some(op) = AggregateOp::ALL.into_iter().find(|op| op.as_str() == lower) {
            return TokenKind::Aggregator(op);
        }
        if let Some(op) = BinaryOp::ALL.into_iter().find(|op| op.as_str() == lower) {
            return TokenKind::Operator(op);
        }
        match lower.as_str() {
            "inf" | "nan" => TokenKind::Number,
            word => Keyword::ALL
                .into_iter()
                .find(|keyword| keyword.spec().0 == word)
                .map_or(TokenKind::Identifier, TokenKind::Keyword),
        }
    }

    /// Whether the token can name a metric. Identifiers, aggregations and set operators can. So can keywords, except
    /// for `bool`, `on`, `ignoring`, `group_left` and `group_right`.
    pub(crate) fn names_metric(self) -> bool {
        match self {
            TokenKind::Identifier | TokenKind::MetricIdentifier | TokenKind::Aggregator(_) => true,
            TokenKind::Operator(op) => op.is_set(),
            TokenKind::Keyword(keyword) => keyword.other_use() != OtherUse::Nothing,
            _ => false,
        }
    }

    /// Whether the token can name a label in `by (…)`, `on (…)` and the like. Every word can, except for `inf` and
    /// `nan`, which are number tokens that the caller has to accept separately.
    pub(crate) fn names_label(self) -> bool {
        match self {
            TokenKind::Operator(op) => op.is_set() || op == BinaryOp::Atan2,
            TokenKind::Keyword(_) => true,
            kind => kind.names_metric(),
        }
    }

    /// Describes the token for an error message, in Prometheus's words. `text` is the token's text in the query.
    pub(crate) fn describe(self, text: &str) -> String {
        let shown = || match text.char_indices().nth(10) {
            Some((cut, _)) => format!("{}...", quote(&text.as_bytes()[..cut])),
            None => quote(text.as_bytes()),
        };
        match self {
            TokenKind::End => "end of input".to_owned(),
            TokenKind::Error => "error".to_owned(),
            TokenKind::Identifier => format!("identifier {}", quote(text.as_bytes())),
            TokenKind::MetricIdentifier => format!("metric identifier {}", quote(text.as_bytes())),
            TokenKind::String => format!("string {}", shown()),
            TokenKind::Number => format!("number {}", shown()),
            TokenKind::Duration => format!("duration {}", shown()),
            TokenKind::Operator(_) | TokenKind::MatchRegex | TokenKind::MatchNotRegex | TokenKind::At => {
                format!("<op:{text}>")
            }
            TokenKind::Aggregator(_) => format!("<aggr:{text}>"),
            TokenKind::Keyword(keyword) if keyword.other_use() == OtherUse::MetricOrFunction => shown(),
            TokenKind::Keyword(_) => format!("<{text}>"),
            _ => shown(),
        }
    }
}
