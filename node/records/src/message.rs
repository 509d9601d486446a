//! The requests and responses about a record group that nodes exchange. The variants are encoded by position, so new
//! ones must be added at the end.

use std::marker::PhantomData;

use bytes::Bytes;
use quorate_cluster::groups::GroupRequest;
use quorate_cluster::table::Blob;
use serde::{Deserialize, Serialize};

use crate::signal::Message;

/// A request to a record group. `D` is the signal's type for deletions, and `Q` is its type for queries. A sender that
/// needs neither type omits these parameters.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Request<D = (), Q = ()> {
    /// A write or a deletion. It is sent to the leader, which responds with [`Changed`].
    Change(GroupChange<D>),
    /// A read, which any replica can serve.
    Read(Read<Q>),
    /// Asks the leader to store the records that the group lacks. The response is the number of those records. Needs
    /// format level 7.
    Restore(Restore),
    /// Asks any replica how many of a tenant's deletions it has not erased yet. Needs format level 7.
    PendingErasures(String),
    /// Asks the leader to respond once a majority has confirmed its leadership. Needs format level 7.
    HasQuorum,
}

/// Records to restore. The leader stores only the records that the group doesn't have.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Restore {
    pub(crate) tenant: String,
    pub(crate) records: Blob,
    pub(crate) purpose: Purpose,
}

/// The purpose of a request that stores only the missing records.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Purpose {
    /// The records come from a backup or an export, and must not displace newer ones.
    Restore,
    /// The missing records are only counted.
    DryRun,
    /// A normal write, some of whose records may have been sent before.
    Write,
}

impl Purpose {
    /// Returns the purpose of a restore or of its dry run.
    pub fn of_restore(is_dry_run: bool) -> Purpose {
        if is_dry_run {
            Purpose::DryRun
        } else {
            Purpose::Restore
        }
    }

    /// Whether the records are live data, which is written at the priority of writes and may replace the oldest
    /// records.
    pub(crate) fn is_live(self) -> bool {
        self == Purpose::Write
    }

    pub(crate) fn stores(self) -> bool {
        self != Purpose::DryRun
    }
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum GroupChange<D> {
    Write(Blob),
    Delete { tenant: String, deletion: D },
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Read<Q> {
    pub(crate) tenant: String,
    pub(crate) query: Q,
    pub(crate) is_linearizable: bool,
    pub(crate) timeout_ms: u64,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Changed {
    Committed,
}

/// A request whose response is an `R`.
pub(crate) struct Call<R, D = (), Q = ()>(Request<D, Q>, PhantomData<R>);

impl<R, D, Q> Call<R, D, Q> {
    pub(crate) fn new(request: Request<D, Q>) -> Self {
        Call(request, PhantomData)
    }
}

impl<R: Message, D: Message, Q: Message> GroupRequest for Call<R, D, Q> {
    type Response = R;
    type Error = String;

    fn encode(&self) -> Result<Bytes, String> {
        postcard::to_vec(&self.0)
            .map(Bytes::from)
            .map_err(|error| error.to_string())
    }

    fn decode_response(&self, response: Bytes) -> Result<R, String> {
        postcard::from_bytes(&response).map_err(|error| error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_and_the_response_to_a_change_have_their_released_bytes() {
        let encoded = |request: Request<u8, u8>| Call::<Changed, _, _>::new(request).encode().unwrap();
        let write = GroupChange::Write(Blob(Bytes::from_static(b"p")));
        assert_eq!(*encoded(Request::Change(write)), *b"\0\0\x01p");
        let tenant = "t".to_owned();
        let deletion = 9;
        assert_eq!(
            *encoded(Request::Change(GroupChange::Delete { tenant, deletion })),
            *b"\0\x01\x01t\x09"
        );
        let read = Read {
            tenant: "t".into(),
            query: 9,
            is_linearizable: true,
            timeout_ms: 5,
        };
        assert_eq!(*encoded(Request::Read(read)), *b"\x01\x01t\x09\x01\x05");
        assert_eq!(postcard::to_vec(&Changed::Committed).unwrap(), [0]);
    }

    #[test]
    fn the_requests_of_format_level_7_have_their_released_bytes() {
        let encoded = |request: Request| Call::<u64>::new(request).encode().unwrap();
        for (purpose, number) in [(Purpose::Restore, 0), (Purpose::DryRun, 1), (Purpose::Write, 2)] {
            let restore = Restore {
                tenant: "t".into(),
                records: Blob(Bytes::from_static(b"r")),
                purpose,
            };
            assert_eq!(*encoded(Request::Restore(restore)), [2, 1, b't', 1, b'r', number]);
        }
        assert_eq!(*encoded(Request::PendingErasures("t".into())), *b"\x03\x01t");
        assert_eq!(*encoded(Request::HasQuorum), *b"\x04");
    }

    #[test]
    fn a_response_that_is_cut_short_is_an_error() {
        let call = Call::<u64>::new(Request::PendingErasures("t".into()));
        assert_eq!(call.decode_response(Bytes::from_static(b"\x80\x01")), Ok(128));
        assert!(call.decode_response(Bytes::from_static(b"\x80")).is_err());
    }

    #[test]
    fn a_dry_run_stores_nothing_and_only_a_write_is_live() {
        let dry_run = Purpose::of_restore(true);
        assert!(!dry_run.stores() && !dry_run.is_live());
        let restore = Purpose::of_restore(false);
        assert!(restore.stores() && !restore.is_live());
        assert!(Purpose::Write.stores() && Purpose::Write.is_live());
    }
}
