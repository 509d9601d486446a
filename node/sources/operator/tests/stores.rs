//! Dashboards and lines in memory, for one tenant.

use std::collections::BTreeMap;
use std::future::ready;

use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use quorate_api::{ApiError, Caller, Grant};
use quorate_dashboard_format::Dashboard;
use quorate_dashboards_api::{
    Annotation, AnnotationChange, AnnotationFilter, DashboardApi, Report, Saved, Summary,
};
use quorate_ingest::lines::DecodedLines;
use quorate_line::Line;
use quorate_proto::ErrorCode;
use quorate_records_api::LineApi;

type Reply<'a, T> = BoxFuture<'a, Result<T, ApiError>>;

fn reply<'a, T: Send + 'a>(value: T) -> Reply<'a, T> {
    Box::pin(ready(Ok(value)))
}

fn unused<'a, T: Send + 'a>() -> Reply<'a, T> {
    Box::pin(ready(Err(ApiError::new(
        ErrorCode::Internal,
        "no test asks for this",
    ))))
}

type ByUid = BTreeMap<String, (Summary, String)>;

/// The dashboards, and the last revision.
#[derive(Default)]
pub(crate) struct StoredDashboards(Mutex<(ByUid, u64)>);

impl StoredDashboards {
    /// Returns the uid, the title and the editor of each dashboard.
    pub(crate) fn shown(&self) -> Vec<String> {
        let all = &self.0.lock().0;
        let show = |(one, _): &(Summary, String)| format!("{} {} by {}", one.uid, one.title, one.updated_by);
        all.values().map(show).collect()
    }
}

impl DashboardApi for StoredDashboards {
    fn list<'a>(&'a self, _: &'a str) -> Reply<'a, Vec<Summary>> {
        reply(
            self.0
                .lock()
                .0
                .values()
                .map(|(summary, _)| summary.clone())
                .collect(),
        )
    }

    fn get<'a>(&'a self, _: &'a str, uid: &'a str) -> Reply<'a, (Summary, String)> {
        reply(self.0.lock().0[uid].clone())
    }

    fn versions<'a>(&'a self, _: &'a str, _: &'a str) -> Reply<'a, Vec<Summary>> {
        unused()
    }

    fn version<'a>(&'a self, _: &'a str, _: &'a str, _: u64) -> Reply<'a, (Summary, String)> {
        unused()
    }

    fn annotations<'a>(&'a self, _: &'a str, _: AnnotationFilter) -> Reply<'a, Vec<Annotation>> {
        unused()
    }

    fn annotate<'a>(&'a self, _: &'a Grant, _: AnnotationChange) -> Reply<'a, u64> {
        unused()
    }

    fn check<'a>(&'a self, _: &'a str, json: &'a str) -> Reply<'a, Report> {
        reply(Dashboard::parse(json).unwrap().report())
    }

    fn save<'a>(&'a self, by: &'a Grant, json: &'a str, _: Option<u64>) -> Reply<'a, Saved> {
        let report = Dashboard::parse(json).unwrap().report();
        let (all, revision) = &mut *self.0.lock();
        *revision += 1;
        let summary = Summary {
            uid: report.uid.clone(),
            title: report.title.clone(),
            revision: *revision,
            updated_by: by.who.to_string(),
            ..Summary::default()
        };
        all.insert(summary.uid.clone(), (summary.clone(), json.into()));
        reply(Saved {
            summary,
            report,
            is_changed: true,
        })
    }

    fn delete<'a>(&'a self, _: &'a Grant, uid: &'a str, _: Option<u64>) -> Reply<'a, ()> {
        self.0.lock().0.remove(uid);
        reply(())
    }
}

#[derive(Default)]
pub(crate) struct StoredLines {
    pub all: Mutex<Vec<Line>>,
    /// If set, all writes fail with this error.
    pub error: Mutex<Option<ErrorCode>>,
}

impl LineApi for StoredLines {
    fn store<'a>(&'a self, _: &'static str, _: &'a Caller, request: &'a DecodedLines) -> Reply<'a, ()> {
        if let Some(code) = *self.error.lock() {
            return Box::pin(ready(Err(ApiError::new(code, "not now"))));
        }
        let mut all = self.all.lock();
        let new = request
            .lines
            .iter()
            .filter(|line| !(request.only_missing && all.contains(line)));
        let new = Vec::from_iter(new.cloned());
        all.extend(new);
        reply(())
    }
}
