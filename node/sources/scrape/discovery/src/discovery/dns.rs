//! `dns_sd_configs`. The C library resolves no SRV records, so name servers are asked directly.

use std::io;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::time::Duration;

use quorate_series::Labels;
use quorate_sorting::Order as _;
use quorate_yaml::Fields;
use simple_dns::rdata::RData;
use simple_dns::{CLASS, Name, Packet, PacketFlag, Question, RCODE, TYPE};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpStream, UdpSocket};

use super::discoverer::Discoverer;
use super::meta::Meta;
use crate::keys::{Keys as _, named};

const TYPES: [(&str, TYPE); 5] = [
    ("SRV", TYPE::SRV),
    ("A", TYPE::A),
    ("AAAA", TYPE::AAAA),
    ("MX", TYPE::MX),
    ("NS", TYPE::NS),
];
const RESOLV_CONF: &str = "/etc/resolv.conf";
/// The timeout of one query to one server.
const TIMEOUT: Duration = Duration::from_secs(3);

/// Why a name can't be resolved.
#[derive(Debug, thiserror::Error)]
#[error("{name}: {source}")]
struct LookupError {
    name: String,
    source: QueryError,
}

/// Why no name server answered a query. It describes the last server that was tried.
#[derive(Debug, thiserror::Error)]
enum QueryError {
    #[error("{RESOLV_CONF} names no server; set scrape.dns_server")]
    NoServer,
    #[error("{server}: {source}")]
    Failed { server: SocketAddr, source: io::Error },
    #[error("{server} gave no answer within {TIMEOUT:?}")]
    Timeout { server: SocketAddr },
}

pub(super) struct Dns {
    names: Vec<String>,
    kind: TYPE,
    port: u16,
    every: Duration,
}

impl Dns {
    pub(super) fn read(fields: &mut Fields<'_>) -> Dns {
        let dns = Dns {
            names: fields.strings("names"),
            kind: fields
                .read("type", |text| named(&TYPES, text))
                .map_or(TYPE::SRV, |(_, kind)| kind),
            port: fields.read("port", str::parse).unwrap_or(0),
            every: fields.refresh_interval(30),
        };
        if dns.names.is_empty() {
            fields.error("expected `names`");
        }
        if dns.kind != TYPE::SRV && dns.port == 0 {
            fields.error("expected a `port`: only SRV records have their own");
        }
        dns
    }

    pub(super) async fn follow(&self, discoverer: &Discoverer) {
        let mut targets = vec![Vec::new(); self.names.len()];
        loop {
            let resolver = match discoverer.options.dns_server {
                Some(server) => Resolver {
                    servers: vec![server],
                    ..Resolver::default()
                },
                None => Resolver::parse(&tokio::fs::read_to_string(RESOLV_CONF).await.unwrap_or_default()),
            };
            let mut problem = None;
            for (name, targets) in self.names.iter().zip(&mut targets) {
                match resolver.look_up(name, self.kind).await {
                    Ok(records) => {
                        *targets = records
                            .iter()
                            .filter_map(|record| self.target(name, record))
                            .collect()
                    }
                    Err(source) => {
                        problem = Some(LookupError {
                            name: name.clone(),
                            source,
                        })
                    }
                }
                // Sort the targets, because servers rotate their answers and a new order would count as a change.
                targets.order();
            }
            discoverer
                .publish_and_wait(targets.concat(), problem, self.every)
                .await;
        }
    }

    fn target(&self, name: &str, record: &RData<'_>) -> Option<Labels> {
        let mut meta = Meta::new("__meta_dns_");
        let mut port = self.port;
        meta.set("name", name);
        let (label, host) = match record {
            RData::A(record) => (None, Ipv4Addr::from(record.address).to_string()),
            RData::AAAA(record) => (None, Ipv6Addr::from(record.address).to_string()),
            RData::MX(record) => (Some("mx_record_target"), record.exchange.to_string()),
            RData::NS(record) => (Some("ns_record_target"), record.0.to_string()),
            RData::SRV(record) => {
                port = record.port;
                meta.set("srv_record_port", &port.to_string());
                (Some("srv_record_target"), record.target.to_string())
            }
            _ => return None,
        };
        let host = host.trim_end_matches('.');
        if let Some(label) = label {
            meta.set(label, &format!("{host}."));
        }
        Some(meta.at(host, &port.to_string()))
    }
}

/// What `resolv.conf` says.
#[derive(Default)]
struct Resolver {
    servers: Vec<SocketAddr>,
    search: Vec<String>,
    ndots: Option<usize>,
}

impl Resolver {
    fn parse(text: &str) -> Resolver {
        let mut resolver = Resolver::default();
        for line in text.lines() {
            let mut words = line
                .split_whitespace()
                .take_while(|word| !word.starts_with(['#', ';']));
            match words.next() {
                Some("nameserver") => resolver
                    .servers
                    .extend(words.find_map(|word| Some(SocketAddr::new(word.parse().ok()?, 53)))),
                Some("search" | "domain") => {
                    resolver.search = words.map(|word| word.trim_matches('.').to_owned()).collect()
                }
                Some("options") => {
                    resolver.ndots = words
                        .find_map(|word| word.strip_prefix("ndots:")?.parse().ok())
                        .or(resolver.ndots)
                }
                _ => {}
            }
        }
        resolver
    }

    /// Returns the fully qualified names that a name may stand for, the likeliest first.
    fn candidates(&self, name: &str) -> Vec<String> {
        if let Some(whole) = name.strip_suffix('.') {
            return vec![whole.to_owned()];
        }
        let mut names: Vec<String> = self
            .search
            .iter()
            .map(|domain| format!("{name}.{domain}"))
            .collect();
        let looks_whole = name.matches('.').count() >= self.ndots.unwrap_or(1);
        names.insert(if looks_whole { 0 } else { names.len() }, name.to_owned());
        names
    }

    /// Looks a name up. The result is empty only if the servers have confirmed that none of the candidate names has
    /// records.
    async fn look_up(&self, name: &str, kind: TYPE) -> Result<Vec<RData<'static>>, QueryError> {
        let mut outcome = Ok(Vec::new());
        for candidate in self.candidates(name) {
            match self.query_any(&candidate, kind).await {
                Ok(records) if records.is_empty() => {}
                Ok(records) => return Ok(records),
                Err(why) => outcome = Err(why),
            }
        }
        outcome
    }

    async fn query_any(&self, name: &str, kind: TYPE) -> Result<Vec<RData<'static>>, QueryError> {
        let mut failure = QueryError::NoServer;
        for &server in &self.servers {
            failure = match tokio::time::timeout(TIMEOUT, query(server, name, kind)).await {
                Ok(Ok(records)) => return Ok(records),
                Ok(Err(source)) => QueryError::Failed { server, source },
                Err(_) => QueryError::Timeout { server },
            };
        }
        Err(failure)
    }
}

async fn query(server: SocketAddr, name: &str, kind: TYPE) -> io::Result<Vec<RData<'static>>> {
    let mut query = Packet::new_query(rand::random());
    query.set_flags(PacketFlag::RECURSION_DESIRED);
    let name = Name::new(name).map_err(io::Error::other)?;
    query
        .questions
        .push(Question::new(name, kind.into(), CLASS::IN.into(), false));
    let question = query.build_bytes_vec().map_err(io::Error::other)?;

    let any: IpAddr = if server.is_ipv4() {
        Ipv4Addr::UNSPECIFIED.into()
    } else {
        Ipv6Addr::UNSPECIFIED.into()
    };
    let socket = UdpSocket::bind((any, 0)).await?;
    socket.connect(server).await?;
    socket.send(&question).await?;
    let mut answer = Vec::with_capacity(usize::from(u16::MAX));
    socket.recv_buf(&mut answer).await?;
    if !Packet::parse(&answer).is_ok_and(|answer| !answer.has_flags(PacketFlag::TRUNCATION)) {
        let mut stream = TcpStream::connect(server).await?;
        stream
            .write_all(&[&(question.len() as u16).to_be_bytes(), &question[..]].concat())
            .await?;
        answer.resize(usize::from(stream.read_u16().await?), 0);
        stream.read_exact(&mut answer).await?;
    }
    let answer = Packet::parse(&answer).map_err(io::Error::other)?;
    match answer.rcode() {
        _ if answer.id() != query.id() => Err(io::Error::other("it answered another question")),
        RCODE::NoError | RCODE::NameError => Ok(answer
            .answers
            .into_iter()
            .map(|record| record.rdata.into_owned())
            .collect()),
        code => Err(io::Error::other(format!("it answered {code:?}"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_names_are_searched_first() {
        let resolver = Resolver::parse("# note\nnameserver ::1\nsearch a b. # c\noptions edns0 ndots:2\n");
        assert_eq!(resolver.servers, ["[::1]:53".parse().unwrap()]);
        assert_eq!(resolver.candidates("x.y"), ["x.y.a", "x.y.b", "x.y"]);
        assert_eq!(resolver.candidates("x.y.z"), ["x.y.z", "x.y.z.a", "x.y.z.b"]);
        assert_eq!(resolver.candidates("x."), ["x"]);
    }
}
