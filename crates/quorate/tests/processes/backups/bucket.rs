//! An S3 bucket in memory, on loopback. It has Object Lock, so each upload needs a checksum.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::{Duration, Instant};

#[derive(Clone)]
pub(super) struct Bucket {
    pub(super) url: String,
    state: Arc<Mutex<State>>,
}

#[derive(Default)]
pub(super) struct State {
    pub(super) objects: BTreeMap<String, Vec<u8>>,
    pub(super) downloaded_bytes: usize,
    pub(super) quota: Option<usize>,
    /// It begins with the next request for a base.
    pub(super) outage: Option<Duration>,
    away_until: Option<Instant>,
}

impl Bucket {
    pub(super) fn start() -> Bucket {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let bucket = Bucket { url, state: Arc::default() };
        let own = bucket.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let own = own.clone();
                std::thread::spawn(move || own.serve(stream));
            }
        });
        bucket
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap()
    }

    fn serve(&self, stream: TcpStream) -> Option<()> {
        let mut stream = BufReader::new(stream);
        loop {
            let mut head = String::new();
            while !head.ends_with("\r\n\r\n") {
                stream.read_line(&mut head).ok().filter(|bytes| *bytes > 0)?;
            }
            let mut body = vec![0; after(&head, "content-length: ").parse().unwrap_or(0)];
            stream.read_exact(&mut body).ok()?;
            let (status, range, body) = self.state().answer(&head.replace("%2F", "/"), body);
            let head = format!(
                "HTTP/1.1 {status} X\r\nETag: \"1\"\r\n{range}Content-Length: {}\r\n\
                 Last-Modified: Thu, 01 Jan 2026 00:00:00 GMT\r\n\r\n",
                body.len()
            );
            stream.get_mut().write_all(&[head.into_bytes(), body].concat()).ok()?;
        }
    }
}

fn after<'a>(head: &'a str, start: &str) -> &'a str {
    head.split_once(start).and_then(|(_, rest)| rest.split([' ', '&', '\r']).next()).unwrap_or("")
}

impl State {
    pub(super) fn size(&self) -> usize {
        self.objects.values().map(Vec::len).sum()
    }

    /// The status, a further header and the body.
    fn answer(&mut self, head: &str, body: Vec<u8>) -> (u16, String, Vec<u8>) {
        let plain = |status, body: Vec<u8>| (status, String::new(), body);
        let refusal = |status, code| {
            plain(status, format!("<Error><Code>{code}</Code><Message></Message></Error>").into())
        };
        let (name, now) = (after(head, " /backups/").to_owned(), Instant::now());
        if let Some(outage) = self.outage.take_if(|_| name.contains("/base/")) {
            self.away_until = Some(now + outage);
        }
        let is_full = self.quota.is_some_and(|quota| self.size() + body.len() > quota);
        match (head.split(' ').next().unwrap(), self.objects.get(&name)) {
            _ if self.away_until > Some(now) => refusal(503, "SlowDown"),
            _ if !head.contains("Credential=test/") => refusal(403, "InvalidAccessKeyId"),
            ("PUT", _) if !head.contains("x-amz-checksum-sha256:") => {
                refusal(400, "InvalidRequest")
            }
            ("PUT", Some(_)) => refusal(412, "PreconditionFailed"),
            ("PUT", None) if is_full => refusal(403, "QuotaExceeded"),
            ("PUT", None) => {
                self.objects.insert(name, body);
                plain(200, Vec::new())
            }
            ("DELETE", _) => {
                self.objects.remove(&name);
                plain(204, Vec::new())
            }
            _ if name.is_empty() => plain(200, self.listing(after(head, "prefix=")).into()),
            (_, None) => refusal(404, "NoSuchKey"),
            (_, Some(content)) => match after(head, "range: bytes=0-").parse::<usize>() {
                Ok(last) => {
                    let range = format!("Content-Range: bytes 0-{last}/{}\r\n", content.len());
                    (206, range, content[..=last].to_vec())
                }
                Err(_) => {
                    self.downloaded_bytes += content.len();
                    plain(200, content.clone())
                }
            },
        }
    }

    fn listing(&self, prefix: &str) -> String {
        let entry = |rest: &str| match rest.split_once('/') {
            Some((it, _)) => {
                format!("<CommonPrefixes><Prefix>{prefix}{it}/</Prefix></CommonPrefixes>")
            }
            None => format!(
                "<Contents><Key>{prefix}{rest}</Key><Size>1</Size>\
                 <LastModified>2026-01-01T00:00:00Z</LastModified></Contents>"
            ),
        };
        let rests = self.objects.keys().filter_map(|name| name.strip_prefix(prefix));
        let entries: String = rests.map(entry).collect::<BTreeSet<_>>().into_iter().collect();
        format!("<ListBucketResult>{entries}</ListBucketResult>")
    }
}
