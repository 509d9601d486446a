//! A bucket in memory with the XML API of GCS, which is that of S3 for all that backups use. A rule can refuse requests.

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use serde_json::json;

use super::Store;

/// What a rule knows of a request.
pub(super) struct Request<'a> {
    pub(super) method: &'a str,
    /// Empty for a listing.
    pub(super) key: &'a str,
    pub(super) exists: bool,
    pub(super) is_conditional: bool,
}

/// The status and the code of a refusal.
pub(super) type Refusal = Option<(u16, &'static str)>;
type Rule = Box<dyn FnMut(&Request<'_>) -> Refusal + Send>;

struct State {
    objects: BTreeMap<String, Vec<u8>>,
    rule: Rule,
}

#[derive(Clone)]
pub(super) struct MockBucket(Arc<Mutex<State>>);

impl MockBucket {
    /// Starts a bucket that refuses nothing, and returns it with a store in it.
    pub(super) fn start() -> (MockBucket, Store) {
        let bucket = MockBucket(Arc::new(Mutex::new(State {
            objects: BTreeMap::new(),
            rule: Box::new(|_| None),
        })));
        let (listener, served) = (TcpListener::bind("127.0.0.1:0").unwrap(), bucket.clone());
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            listener
                .incoming()
                .flatten()
                .for_each(|stream| _ = served.serve(&stream))
        });
        let dir = tempfile::tempdir().unwrap();
        let credentials = dir.path().join("credentials");
        // With `disable_oauth`, the client asks nobody for a token.
        let account =
            json!({"private_key": "", "private_key_id": "", "client_email": "", "disable_oauth": true});
        std::fs::write(&credentials, account.to_string()).unwrap();
        let keys = json!({"endpoint": endpoint, "credentials_file": credentials});
        (bucket, Store::with(dir, "gs://vault".into(), keys))
    }

    pub(super) fn set_rule(&self, rule: impl FnMut(&Request<'_>) -> Refusal + Send + 'static) {
        self.0.lock().unwrap().rule = Box::new(rule);
    }

    /// The size of all objects.
    pub(super) fn bytes(&self) -> usize {
        self.0.lock().unwrap().objects.values().map(Vec::len).sum()
    }

    /// `None` if the client has gone.
    fn serve(&self, mut stream: &TcpStream) -> Option<()> {
        let mut reader = BufReader::new(stream);
        let lines = reader.by_ref().lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let header = |name: &str| {
            let mut fields = head.iter().filter_map(|line| line.split_once(": "));
            Some(fields.find(|(field, _)| field.eq_ignore_ascii_case(name))?.1)
        };
        let mut body = vec![0; header("content-length").map_or(0, |length| length.parse().unwrap())];
        reader.read_exact(&mut body).ok()?;
        let mut words = head.first()?.split(' ');
        let (method, target) = (words.next()?, decoded(words.next()?));
        let is_conditional = header("x-goog-if-generation-match").is_some();
        let (status, body) = self
            .0
            .lock()
            .unwrap()
            .respond((method, &target), is_conditional, body);
        let head = format!(
            "HTTP/1.1 {status} \r\nconnection: close\r\netag: \"1\"\r\nlast-modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n\
             content-length: {}\r\n\r\n",
            body.len()
        );
        stream.write_all(&[head.as_bytes(), &body].concat()).ok()
    }
}

impl State {
    fn respond(
        &mut self,
        (method, target): (&str, &str),
        is_conditional: bool,
        body: Vec<u8>,
    ) -> (u16, Vec<u8>) {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        let key = path.trim_start_matches("/vault").trim_start_matches('/');
        let exists = self.objects.contains_key(key);
        let request = Request {
            method,
            key,
            exists,
            is_conditional,
        };
        let refused = |(status, code)| (status, format!("<Error><Code>{code}</Code></Error>").into_bytes());
        if let Some(refusal) = (self.rule)(&request) {
            return refused(refusal);
        }
        match method {
            "GET" if key.is_empty() => (200, self.listing(query).into_bytes()),
            "PUT" if exists && is_conditional => refused((412, "PreconditionFailed")),
            "PUT" => {
                self.objects.insert(key.to_owned(), body);
                (200, Vec::new())
            }
            _ if !exists => refused((404, "NoSuchKey")),
            "DELETE" => {
                self.objects.remove(key);
                (204, Vec::new())
            }
            _ => (200, self.objects[key].clone()),
        }
    }

    fn listing(&self, query: &str) -> String {
        let prefix = query.split('&').find_map(|pair| pair.strip_prefix("prefix="));
        let mut text = "<ListBucketResult>".to_owned();
        for (key, object) in &self.objects {
            if key.starts_with(prefix.unwrap_or_default()) {
                text += &format!(
                    "<Contents><Key>{key}</Key><Size>{}</Size><LastModified>2026-01-01T00:00:00Z</LastModified></Contents>",
                    object.len()
                );
            }
        }
        text + "</ListBucketResult>"
    }
}

/// The names in a store have no other characters that a client would encode.
fn decoded(target: &str) -> String {
    target.replace("%2F", "/").replace("%2E", ".").replace("%2D", "-")
}
