//! Stores this node's own log output in the cluster, as log lines in logfmt.

use std::fmt::{Debug, Write as _};
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use quorate_api::Caller;
use quorate_backoff::Backoff;
use quorate_context::Context;
use quorate_ingest::lines::DecodedLines;
use quorate_line::{DETECTED_LEVEL, Line, LineStream, SERVICE_NAME};
use quorate_proto::DEFAULT_TENANT;
use quorate_records_api::LineApi;
use quorate_runtime::unix_time;
use quorate_series::quote::quote;
use tokio::sync::Notify;
use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::layer::{self, Layer};

/// The maximum number of bytes that wait to be stored. Further lines aren't stored, but still appear on standard error.
const MAX_WAITING_BYTES: usize = 1 << 20;
/// The maximum length of a value. A longer value is truncated.
const MAX_VALUE_BYTES: usize = 8 << 10;
/// The shortest time between two writes. It is needed because at the level `debug`, each write logs lines itself.
const PAUSE: Duration = Duration::from_secs(1);
const BACKOFF: Backoff = Backoff::new(PAUSE, Duration::from_secs(5));

/// The lines that wait to be stored. This is a static, because the layer is installed before the node exists.
static LOGGED: LazyLock<Logged> = LazyLock::new(Logged::default);

#[derive(Default)]
struct Logged {
    waiting: Mutex<Waiting>,
    added: Notify,
    lost: Counter,
}

#[derive(Default)]
struct Waiting {
    /// The time, the level and the text of each line.
    lines: Vec<(u64, &'static str, String)>,
    bytes: usize,
    last_ns: u64,
}

impl Logged {
    fn add(&self, now_ns: u64, level: &'static str, text: String) {
        let mut waiting = self.waiting.lock();
        let bytes = waiting.bytes + size_of::<Line>() + text.len();
        if bytes > MAX_WAITING_BYTES {
            self.lost.inc();
            return;
        }
        // Each line gets a later time than the previous line, because equal lines with the same time would be mistaken
        // for a resend.
        let time_ns = now_ns.max(waiting.last_ns + 1);
        waiting.bytes = bytes;
        waiting.last_ns = time_ns;
        waiting.lines.push((time_ns, level, text));
        self.added.notify_one();
    }

    fn take(&self, stream: &Arc<LineStream>) -> DecodedLines {
        let mut waiting = self.waiting.lock();
        let line = |(time_ns, level, text): (u64, &str, String)| Line {
            stream: stream.clone(),
            time_ns,
            text,
            metadata: vec![(DETECTED_LEVEL.into(), level.into())],
        };
        DecodedLines {
            lines: std::mem::take(&mut waiting.lines).into_iter().map(line).collect(),
            memory_bytes: std::mem::take(&mut waiting.bytes),
            ..DecodedLines::default()
        }
    }
}

/// Starts to store the node's own log lines, if `logs.store_own` is set.
pub(crate) fn start(context: &Context, lines: Arc<dyn LineApi>) {
    let help = "Lines of this node's own log that could not be stored";
    context
        .metrics
        .register(|registry| registry.register("quorate_own_lines_lost", help, LOGGED.lost.clone()));
    if context.config.logs.store_own {
        context
            .tasks
            .essential("own logs", Box::pin(store(context.clone(), lines)));
    }
}

async fn store(context: Context, lines: Arc<dyn LineApi>) {
    // `job` and `instance` have the same values as on the node's own metrics, and therefore on alerts about the node.
    let instance = context.config.advertised_http().to_string();
    let labels = [
        (SERVICE_NAME, "quorate"),
        ("job", "quorate"),
        ("instance", &instance),
    ];
    let labels = labels.map(|(name, value)| (name.into(), value.into()));
    let stream = Arc::new(LineStream::new(labels.into(), Vec::new()));
    loop {
        LOGGED.added.notified().await;
        tokio::time::sleep(PAUSE).await;
        let mut request = LOGGED.take(&stream);
        let mut retries = BACKOFF.retries();
        // Retry until the write succeeds or fails permanently, because the lines from an outage are the ones that
        // people later look for.
        loop {
            let caller = Caller {
                tenant: DEFAULT_TENANT.into(),
                deadline: Instant::now() + context.config.write.request_timeout,
            };
            let Err(error) = lines.store("own_logs", &caller, &request).await else {
                break;
            };
            tracing::debug!(%error, "this node's own log is not stored");
            if !error.code.retryable() {
                LOGGED.lost.inc_by(request.lines.len() as u64);
                break;
            }
            request.only_missing = true;
            tokio::time::sleep(retries.next_pause()).await;
        }
    }
}

/// Collects the events that the node logs.
pub(crate) struct Collector;

impl<S: Subscriber> Layer<S> for Collector {
    fn on_event(&self, event: &Event<'_>, _: layer::Context<'_, S>) {
        let level = match *event.metadata().level() {
            Level::ERROR => "error",
            Level::WARN => "warn",
            Level::INFO => "info",
            Level::DEBUG => "debug",
            Level::TRACE => "trace",
        };
        let mut pairs = Pairs(format!("level={level}"));
        event.record(&mut pairs);
        pairs.add("target", event.metadata().target());
        LOGGED.add(u64::try_from(unix_time().as_nanos()).unwrap_or(0), level, pairs.0);
    }
}

/// A line of logfmt.
struct Pairs(String);

impl Pairs {
    fn add(&mut self, name: &str, value: &str) {
        let name = if name == "message" { "msg" } else { name };
        let kept = &value[..value.floor_char_boundary(MAX_VALUE_BYTES)];
        let is_plain = |byte: u8| byte.is_ascii_graphic() && !b"\"=\\".contains(&byte);
        let shown = if kept.len() < value.len() {
            &quote(format!("{kept}…[truncated]").as_bytes())
        } else if value.bytes().all(is_plain) {
            value
        } else {
            &quote(value.as_bytes())
        };
        write!(self.0, " {name}={shown}").expect("a string takes any text");
    }
}

impl Visit for Pairs {
    fn record_str(&mut self, field: &Field, value: &str) {
        self.add(field.name(), value);
    }

    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        self.add(field.name(), &format!("{value:?}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_can_not_pose_as_another_field_or_line() {
        let mut pairs = Pairs("level=info".to_owned());
        pairs.add("message", "no leader");
        pairs.add("tenant", "a\" level=error\n");
        pairs.add("group", "7");
        assert_eq!(
            pairs.0,
            r#"level=info msg="no leader" tenant="a\" level=error\n" group=7"#
        );
    }

    #[test]
    fn lines_beyond_the_limit_are_counted_and_equal_ones_get_their_own_times() {
        let logged = Logged::default();
        let stream = Arc::new(LineStream::new(Vec::new(), Vec::new()));
        let text = "x".repeat(MAX_WAITING_BYTES / 4 - size_of::<Line>());
        for expected in [[7, 8, 9, 10], [11, 12, 13, 14]] {
            (0..5).for_each(|_| logged.add(7, "info", text.clone()));
            let times = logged.take(&stream).lines.into_iter().map(|line| line.time_ns);
            assert_eq!(Vec::from_iter(times), expected);
        }
        assert_eq!(logged.lost.get(), 2);
    }
}
