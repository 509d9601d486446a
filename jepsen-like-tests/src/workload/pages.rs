//! An HTTP server for the pages that nodes fetch: those of targets and of discovery.

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

/// Responds to each GET with the page for its path, which is given without the leading slash. A path without a page
/// gets no response.
pub(super) async fn serve<F>(
    listener: TcpListener,
    content_type: &'static str,
    page: impl Fn(String) -> F + Clone + Send + 'static,
) where
    F: Future<Output = Option<String>> + Send,
{
    while let Ok((stream, _)) = listener.accept().await {
        let (page, mut lines) = (page.clone(), BufReader::new(stream).lines());
        tokio::spawn(async move {
            while let Some(line) = lines.next_line().await? {
                let Some(path) = line.strip_prefix("GET /").and_then(|rest| rest.split(' ').next()) else {
                    continue;
                };
                let body = page(path.to_owned());
                if let Some(body) = body.await {
                    let response = format!(
                        "HTTP/1.1 200 OK\r\ncontent-type: {content_type}\r\ncontent-length: {}\r\n\r\n{body}",
                        body.len()
                    );
                    lines.get_mut().write_all(response.as_bytes()).await?;
                }
            }
            std::io::Result::Ok(())
        });
    }
}
