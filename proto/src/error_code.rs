//! The one table that maps an error to gRPC, HTTP, Prometheus's `errorType` and retry behaviour.

use tonic::Code;

macro_rules! error_codes {
    ($($(#[$doc:meta])* $variant:ident, $name:literal, $grpc:ident, $http:literal, $prom:literal, $retry:literal;)*) => {
        /// What went wrong, as clients see it. The name is stable, and the gRPC and HTTP codes are derived from it.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum ErrorCode {
            $($(#[$doc])* $variant,)*
        }

        impl ErrorCode {
            /// Every code, in table order.
            pub const ALL: &'static [ErrorCode] = &[$(ErrorCode::$variant,)*];

            /// The stable name, e.g. `no_leader`.
            pub const fn name(self) -> &'static str {
                match self { $(ErrorCode::$variant => $name,)* }
            }

            /// The gRPC status code.
            pub const fn grpc(self) -> Code {
                match self { $(ErrorCode::$variant => Code::$grpc,)* }
            }

            /// The HTTP status.
            pub const fn http(self) -> u16 {
                match self { $(ErrorCode::$variant => $http,)* }
            }

            /// The `errorType` of Prometheus's JSON errors.
            pub const fn prometheus_type(self) -> &'static str {
                match self { $(ErrorCode::$variant => $prom,)* }
            }

            /// Whether sending the same request again can succeed without a change to it.
            pub const fn retryable(self) -> bool {
                match self { $(ErrorCode::$variant => $retry,)* }
            }

            /// Returns the code with this name.
            pub fn from_name(name: &str) -> Option<ErrorCode> {
                match name { $($name => Some(ErrorCode::$variant),)* _ => None }
            }
        }
    };
}

// Senders of remote write drop a batch on every 4xx. That includes 429, unless they are configured otherwise
// (Prometheus: `retry_on_http_429`, off by default). So any error that a retry may resolve is a 503, even if the client
// was slow or sent too much. A 500 is avoided, because clients differ in how they treat it. On gRPC a retryable error
// is `Unavailable`, which is the code that retry policies usually list. The only exception is an expired deadline,
// which is `DeadlineExceeded`.
error_codes! {
    /// The request can't be understood: body, parameter or expression.
    BadData, "bad_data", InvalidArgument, 400, "bad_data", false;
    /// Some samples were refused permanently. The rest are stored.
    Rejected, "rejected", InvalidArgument, 400, "bad_data", false;
    /// The media type or the encoding is not supported.
    UnsupportedMedia, "unsupported_media", InvalidArgument, 415, "bad_data", false;
    /// The request is larger than a limit.
    TooLarge, "too_large", InvalidArgument, 413, "bad_data", false;
    /// The request did not arrive whole: it came too slowly, or broke off.
    RequestTimeout, "request_timeout", Unavailable, 503, "timeout", true;
    /// The tenant has exceeded its configured rate limit.
    RateLimited, "rate_limited", Unavailable, 503, "unavailable", true;
    /// No object with the requested name exists.
    NotFound, "not_found", NotFound, 404, "not_found", false;
    /// The stored object isn't the version that the request expects, because somebody else has changed it.
    Conflict, "conflict", Aborted, 409, "conflict", false;
    /// The interface is turned off in the configuration.
    Disabled, "disabled", FailedPrecondition, 503, "unavailable", false;
    /// The expression is valid, but can't be evaluated.
    Execution, "execution", FailedPrecondition, 422, "execution", false;
    /// A query has exceeded one of its limits: samples, memory or steps.
    QueryLimit, "query_limit", FailedPrecondition, 422, "execution", false;
    /// The deadline passed.
    Timeout, "timeout", DeadlineExceeded, 503, "timeout", true;
    /// The client went away.
    Canceled, "canceled", Cancelled, 499, "canceled", false;
    /// The shard has no leader at the moment.
    NoLeader, "no_leader", Unavailable, 503, "unavailable", true;
    /// The callee does not lead the shard.
    NotLeader, "not_leader", Unavailable, 503, "unavailable", true;
    /// The leader can't reach a majority.
    NoQuorum, "no_quorum", Unavailable, 503, "unavailable", true;
    /// No replica is fresh enough for the read's staleness bound.
    TooStale, "too_stale", Unavailable, 503, "unavailable", true;
    /// A limit on bytes in flight, on the length of a queue or on memory has been reached.
    Overloaded, "overloaded", Unavailable, 503, "unavailable", true;
    /// The leader's clock is too far from its peers'.
    ClockSkew, "clock_skew", Unavailable, 503, "unavailable", true;
    /// The free space on the disk is down to its reserve.
    DiskReserve, "disk_reserve", Unavailable, 503, "unavailable", true;
    /// The disk does not answer.
    DiskStalled, "disk_stalled", Unavailable, 503, "unavailable", true;
    /// The store with the archive doesn't respond, or refuses a read.
    ArchiveUnavailable, "archive_unavailable", Unavailable, 503, "unavailable", true;
    /// An archived object is missing or damaged.
    ArchiveLost, "archive_lost", DataLoss, 503, "internal", false;
    /// The sender's ring has a different epoch.
    StaleRing, "stale_ring", Unavailable, 503, "unavailable", true;
    /// The node is starting or its cluster is still forming.
    Starting, "starting", Unavailable, 503, "unavailable", true;
    /// The node is stopping.
    ShuttingDown, "shutting_down", Unavailable, 503, "unavailable", true;
    /// A node runs a version that can't read what the cluster writes.
    OutdatedNode, "outdated_node", Unavailable, 503, "unavailable", true;
    /// The request needs a credential, and has no valid one.
    Unauthenticated, "unauthenticated", Unauthenticated, 401, "unauthorized", false;
    /// The credential doesn't allow this.
    Forbidden, "forbidden", PermissionDenied, 403, "forbidden", false;
    /// A sender of samples has presented a credential that is not valid yet, or no longer valid.
    CredentialRefused, "credential_refused", Unavailable, 503, "unauthorized", true;
    /// A caller that claims to be a node hasn't proved its identity.
    UnknownCaller, "unknown_caller", Unavailable, 503, "unavailable", true;
    /// The caller belongs to another cluster.
    WrongCluster, "wrong_cluster", PermissionDenied, 403, "bad_data", false;
    /// A bug in Quorate.
    Internal, "internal", Unavailable, 503, "internal", true;
}

#[cfg(test)]
mod tests {
    use super::ErrorCode::*;
    use super::*;

    #[test]
    fn names_are_unique_and_round_trip() {
        for code in ErrorCode::ALL {
            assert_eq!(ErrorCode::from_name(code.name()), Some(*code));
        }
    }

    /// What remains to be stored after a write has failed with a given code. This decides whether the sender must retry
    /// the write or drop it.
    #[derive(Debug, PartialEq)]
    enum Left {
        /// Samples that can still be stored: the sender has to keep and resend them.
        Storable,
        /// The request has nothing that could ever be stored. The sender has to drop it, or the request would block the
        /// sender's queue forever.
        Nothing,
        /// No write ends with this code.
        NoWrite,
    }

    /// Returns whether a write may be dropped after this code, and why. A new code doesn't compile until it is listed
    /// here.
    fn left_by(code: ErrorCode) -> (Left, &'static str) {
        use Left::{NoWrite, Nothing, Storable};
        match code {
            BadData => (Nothing, "the same bytes are as unreadable the next time"),
            Rejected => (Nothing, "what could be stored is; the rest is refused for good"),
            UnsupportedMedia => (Nothing, "the sender speaks another protocol or compression"),
            TooLarge => (Nothing, "the same request is as large the next time"),
            RequestTimeout => (
                Storable,
                "the uplink was slow or broke: none of the sender's data is at fault",
            ),
            RateLimited => (Storable, "the rate allows the same samples a moment later"),
            NotFound => (Nothing, "the sender's URL leads nowhere"),
            Conflict => (NoWrite, "of dashboards"),
            Disabled => (NoWrite, "writes can't be switched off"),
            Execution => (NoWrite, "of queries"),
            QueryLimit => (NoWrite, "of queries"),
            Timeout => (Storable, "the node or a peer was slow"),
            Canceled => (NoWrite, "nobody is left to read the answer"),
            NoLeader => (Storable, "an election is over soon"),
            NotLeader => (Storable, "the new leader takes it"),
            NoQuorum => (Storable, "nodes come back"),
            TooStale => (NoWrite, "of queries"),
            Overloaded => (Storable, "load passes, and other nodes may have less"),
            ClockSkew => (Storable, "clocks get corrected"),
            DiskReserve => (Storable, "space gets freed, and other nodes may have some"),
            DiskStalled => (Storable, "the leadership moves to a node whose disk works"),
            ArchiveUnavailable | ArchiveLost => (NoWrite, "of queries"),
            StaleRing => (Storable, "the node learns of the new ring"),
            Starting => (Storable, "the node is up soon"),
            ShuttingDown => (Storable, "another node takes it, or this one after its restart"),
            OutdatedNode => (Storable, "other nodes take it, or this one after its upgrade"),
            Unauthenticated => (
                Nothing,
                "the sender shows no credential: it was never allowed to write",
            ),
            Forbidden => (Nothing, "the sender may not write for this tenant"),
            CredentialRefused => (
                Storable,
                "the sender gets its new token soon, or this node hears of it",
            ),
            UnknownCaller => (Storable, "the node is asked again with the next call"),
            WrongCluster => (NoWrite, "of peers"),
            Internal => (Storable, "a defect of ours must not cost the sender's data"),
        }
    }

    #[test]
    fn a_sender_drops_nothing_that_can_still_be_stored() {
        for &code in ErrorCode::ALL {
            let (left, why) = left_by(code);
            match left {
                Left::Storable => {
                    assert_eq!(code.http(), 503, "{code:?}: {why}");
                    let is_retried = matches!(code.grpc(), Code::Unavailable | Code::DeadlineExceeded);
                    assert!(is_retried && code.retryable(), "{code:?}: {why}");
                }
                Left::Nothing => {
                    assert!(matches!(code.http(), 400..=428), "{code:?}: {why}");
                    assert!(!code.retryable(), "{code:?}: {why}");
                }
                Left::NoWrite => {}
            }
        }
    }

    #[test]
    fn what_can_be_repeated_is_503_whoever_asked() {
        for code in ErrorCode::ALL {
            assert_ne!(code.http(), 500, "{code:?}");
            assert!(!code.retryable() || code.http() == 503, "{code:?}");
        }
    }
}
