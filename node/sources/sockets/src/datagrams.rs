//! Reads a UDP port. UDP has no backpressure, so datagrams wait in a queue, and are dropped when the queue is full.

use std::os::fd::AsRawFd as _;
use std::os::unix::fs::MetadataExt as _;
use std::sync::Arc;
use std::time::Duration;

use quorate_config::SocketProtocol;
use tokio::net::UdpSocket;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::task::AbortOnDropHandle;

use crate::batch::{BATCH_BYTES, LINGER, Messages};
use crate::intake::{Intake, LastWrite};
use crate::syslog;

/// The memory limit for the datagrams of one port that wait for the cluster.
pub(crate) const QUEUE_BYTES: usize = 100 * BATCH_BYTES;
/// The memory that a batch takes in addition to its messages.
const BATCH_OVERHEAD_BYTES: usize = 256;
const MAX_DATAGRAM_BYTES: usize = 64 << 10;
/// The size of the receive buffer that is requested from the kernel, to absorb bursts. The kernel grants at most
/// `net.core.rmem_max`.
const KERNEL_BUFFER_BYTES: usize = 4 << 20;
/// How often the kernel's count of dropped datagrams is read while datagrams arrive.
const KERNEL_CHECK_INTERVAL: Duration = Duration::from_secs(5);

struct Waiting {
    messages: Messages,
    arrived_ms: i64,
    _room: OwnedSemaphorePermit,
}

pub(crate) async fn serve(intake: Arc<Intake>, protocol: SocketProtocol, socket: UdpSocket) {
    if let Err(error) = socket2::SockRef::from(&socket).set_recv_buffer_size(KERNEL_BUFFER_BYTES) {
        intake.socket_metrics.log(protocol, "socket", error);
    }
    // The channel is unbounded, but the permits limit what is in it.
    let (queue, mut waiting) = mpsc::unbounded_channel();
    // The socket is read in a task of its own, so that reading continues while a batch is decoded or waits for the
    // cluster.
    let _receiving = AbortOnDropHandle::new(tokio::spawn(receive(intake.clone(), protocol, socket, queue)));
    let mut last = LastWrite::default();
    while let Some(batch) = waiting.recv().await {
        let messages = &batch.messages;
        let now_ms = batch.arrived_ms;
        match protocol {
            SocketProtocol::Syslog => syslog::store(&intake, protocol, messages, now_ms).await,
            _ => drop(intake.receive(protocol, &messages.bytes, now_ms, &mut last).await),
        }
    }
}

async fn receive(
    intake: Arc<Intake>,
    protocol: SocketProtocol,
    socket: UdpSocket,
    queue: mpsc::UnboundedSender<Waiting>,
) {
    let room = Arc::new(Semaphore::new(QUEUE_BYTES));
    let mut datagram = vec![0; MAX_DATAGRAM_BYTES];
    let mut kernel_drops = 0;
    let mut next_check = None;
    let mut is_last = false;
    while !is_last {
        let readable = async {
            match next_check {
                Some(_) => timeout(KERNEL_CHECK_INTERVAL, socket.readable()).await.is_ok(),
                None => socket.readable().await.is_ok(),
            }
        };
        // A node that is stopping still reads one batch of what the kernel has buffered.
        is_last = intake.stop.run_until_cancelled(readable).await.is_none();
        let mut messages = Messages::default();
        let due = Instant::now() + LINGER;
        while !messages.is_full()
            && let Ok(came) = timeout_at(due, socket.recv_from(&mut datagram)).await
        {
            if let Some((length, from)) = intake.admit(protocol, came).await {
                messages.push(&datagram[..length], 0, from.ip());
            }
        }
        if next_check.take_if(|due| *due <= Instant::now()).is_some()
            && let Some(drops) = dropped_by_kernel(&socket).filter(|drops| *drops > kernel_drops)
        {
            let new = drops - kernel_drops;
            let what = "the kernel has dropped datagrams; raise net.core.rmem_max";
            intake
                .socket_metrics
                .dropped_many(protocol, "kernel_buffer", new, what);
            kernel_drops = drops;
        }
        if messages.is_empty() {
            continue;
        }
        next_check.get_or_insert_with(|| Instant::now() + KERNEL_CHECK_INTERVAL);
        messages.shrink_to_fit();
        let bytes = match protocol {
            SocketProtocol::Syslog => messages.memory_bytes() + BATCH_OVERHEAD_BYTES,
            // Samples soon become outdated, so even a small batch of samples is charged as a full batch. That limits
            // the queue to a hundred batches, which is 10 s of traffic unless the batches fill up before `LINGER`.
            _ => BATCH_BYTES,
        };
        match room.clone().try_acquire_many_owned(bytes as u32) {
            Ok(permit) => drop(queue.send(Waiting {
                messages,
                arrived_ms: intake.clock.now_ms(),
                _room: permit,
            })),
            Err(_) => {
                let what = "datagrams come faster than they are stored";
                let count = messages.len() as u64;
                intake
                    .socket_metrics
                    .dropped_many(protocol, "overloaded", count, what);
            }
        }
    }
}

/// Returns how many datagrams the kernel has dropped because the socket's buffer was full. Only Linux reports that.
fn dropped_by_kernel(socket: &UdpSocket) -> Option<u64> {
    let file = std::fs::metadata(format!("/proc/self/fd/{}", socket.as_raw_fd()));
    let inode = file.ok()?.ino().to_string();
    let version = if socket.local_addr().ok()?.is_ipv4() {
        ""
    } else {
        "6"
    };
    let table = std::fs::read_to_string(format!("/proc/self/net/udp{version}")).ok()?;
    let mut rows = table.lines().map(str::split_ascii_whitespace);
    let own = rows.find(|columns| columns.clone().nth(9) == Some(&inode));
    own?.next_back()?.parse().ok()
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_kernel_says_how_many_datagrams_it_has_dropped() {
        let socket = UdpSocket::bind("127.0.0.1:0").await.unwrap();
        socket2::SockRef::from(&socket)
            .set_recv_buffer_size(4_096)
            .unwrap();
        for _ in 0..100 {
            socket
                .send_to(&[0; 1_000], socket.local_addr().unwrap())
                .await
                .unwrap();
        }
        socket.readable().await.unwrap();
        let kept = std::iter::from_fn(|| socket.try_recv(&mut [0; 1_000]).ok()).count() as u64;
        assert_eq!((dropped_by_kernel(&socket), kept < 100), (Some(100 - kept), true));
    }
}
