//! What is spoken with a NATS server: lines, and messages of stated lengths (<https://docs.nats.io/reference/nats-protocols>).

use std::collections::BTreeMap;
use std::io;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use nkeys::KeyPair;
use rand::RngExt as _;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::time::Instant;

use crate::adapter::Fault;
use crate::net::Failed;
use crate::net::stream::{Io, Stream, Streams, Tls};
use crate::queues::nats::responses::{Answer, read, read_names, refusal};
use crate::queues::nats::rules::{NOBODY, NOT_ALLOWED, TOO_LARGE, UNAUTHORIZED};

/// Bytes of a line.
const LINE_BYTES_MAX: u64 = 64 * 1024;
/// Bytes of a message to us: acknowledgements are short.
const MESSAGE_BYTES_MAX: usize = 256 * 1024;
/// A server may send this much during a login or a batch, and [`BYTES_PER_MESSAGE`] more for each message. It could
/// otherwise keep a thread busy until the timeout.
const EXCHANGE_BYTES_MAX: usize = 1024 * 1024;
const BYTES_PER_MESSAGE: usize = 4 * 1024;
/// A shorter line counts as this many bytes, since it takes about as long to handle.
const LINE_BYTES_COUNTED_MIN: usize = 256;

/// How a user is known.
pub(super) enum Proof {
    None,
    User {
        name: String,
        password: String,
    },
    Token(String),
    /// Signs what the server asks; the token says who may sign.
    Key {
        pair: Box<KeyPair>,
        jwt: Option<String>,
    },
}

fn key_pair(seed: &str) -> Result<Box<KeyPair>, String> {
    let pair = KeyPair::from_seed(seed.trim());
    pair.map(Box::new)
        .map_err(|_| "must be the seed of a user's NKey: SU…".to_owned())
}

impl Proof {
    /// Reads a `.creds` file. The error repeats nothing of it.
    pub(super) fn creds(text: &str) -> Result<Self, String> {
        let part = |name: &str| {
            let (_, rest) = text.split_once(&format!("BEGIN {name}"))?;
            let lines = rest.lines().skip(1).map(str::trim);
            lines
                .take_while(|line| !line.contains("END"))
                .find(|line| !line.is_empty())
        };
        match (part("NATS USER JWT"), part("USER NKEY SEED")) {
            (Some(jwt), Some(seed)) => Ok(Self::Key {
                pair: key_pair(seed)?,
                jwt: Some(jwt.to_owned()),
            }),
            _ => Err("must be the whole text of a .creds file".to_owned()),
        }
    }

    /// Reads an NKey's seed.
    pub(super) fn seed(text: &str) -> Result<Self, String> {
        let pair = key_pair(text)?;
        Ok(Self::Key { pair, jwt: None })
    }

    fn sign_in(&self, options: &mut Value, nonce: &str) -> Option<()> {
        match self {
            Self::None => {}
            Self::User { name, password } => {
                options["user"] = name.as_str().into();
                options["pass"] = password.as_str().into();
            }
            Self::Token(token) => options["auth_token"] = token.as_str().into(),
            Self::Key { pair, jwt } => {
                let signature = pair.sign(nonce.as_bytes()).ok()?;
                options["sig"] = URL_SAFE_NO_PAD.encode(signature).into();
                match jwt {
                    Some(jwt) => options["jwt"] = jwt.as_str().into(),
                    None => options["nkey"] = pair.public_key().into(),
                }
            }
        }
        Some(())
    }
}

/// An event as it is published.
pub(super) struct Message {
    pub(super) subject: String,
    /// With the empty line that ends them.
    pub(super) headers: String,
    pub(super) body: Vec<u8>,
}

#[derive(Default, Deserialize)]
struct Info {
    #[serde(default)]
    tls_required: bool,
    #[serde(default)]
    max_payload: usize,
    #[serde(default)]
    nonce: String,
}

/// What a server says.
enum ServerOp {
    Message {
        subject: String,
        status: u16,
        body: Vec<u8>,
    },
    Error(String),
    Ping,
    Pong,
    Other,
}

/// An open connection.
pub(super) struct Connection {
    io: BufReader<Box<dyn Io>>,
    pub(super) remote: String,
    inbox: String,
    /// Messages so far: each has an inbox of its own.
    count: u64,
    payload_max: usize,
    open: bool,
    /// What the server may still send in this exchange.
    bytes_left: usize,
}

impl Connection {
    /// Connects and signs in.
    pub(super) async fn open(
        streams: &Streams,
        host: &str,
        port: u16,
        is_encrypted: bool,
        proof: &Proof,
        until: Instant,
    ) -> Result<Self, Failed> {
        let broken = |error: io::Error| Failed {
            fault: Fault::Broken,
            detail: format!("{host}:{port}: {error}"),
        };
        let Stream { mut tcp, remote } = streams.open(host, port, until).await?;
        let info = greeting(&mut tcp).await.map_err(broken)?;
        let io: Box<dyn Io> = match is_encrypted || info.tls_required {
            true => streams.encrypt(tcp, Tls::Verified, host, until).await?,
            false => Box::new(tcp),
        };
        Self::sign_in(io, remote, &format!("{host}:{port}"), &info, proof).await
    }

    async fn sign_in(
        io: Box<dyn Io>,
        remote: String,
        server: &str,
        info: &Info,
        proof: &Proof,
    ) -> Result<Self, Failed> {
        let broken = |error: io::Error| Failed {
            fault: Fault::Broken,
            detail: format!("{server}: {error}"),
        };
        let inbox = URL_SAFE_NO_PAD.encode(rand::rng().random::<[u8; 12]>());
        let mut connection = Self {
            io: BufReader::new(io),
            remote,
            inbox: format!("_INBOX.{inbox}"),
            count: 0,
            payload_max: info.max_payload,
            open: true,
            bytes_left: EXCHANGE_BYTES_MAX,
        };
        let mut options = json!({
            "verbose": false,
            "pedantic": false,
            "name": "pushrail",
            "lang": "rust",
            "version": env!("CARGO_PKG_VERSION"),
            "protocol": 1,
            "headers": true,
            "no_responders": true,
        });
        proof.sign_in(&mut options, &info.nonce).ok_or_else(|| Failed {
            fault: Fault::Code(UNAUTHORIZED.to_owned()),
            detail: "the key signs nothing".to_owned(),
        })?;
        let begin = format!("CONNECT {options}\r\nSUB {}.* 1\r\nPING\r\n", connection.inbox);
        connection.write(begin.as_bytes()).await.map_err(broken)?;
        loop {
            match connection.next().await.map_err(broken)? {
                ServerOp::Pong => return Ok(connection),
                ServerOp::Error(words) => {
                    return Err(Failed {
                        fault: refusal(&words).map_or(Fault::Broken, |code| Fault::Code(code.to_owned())),
                        detail: format!("{server}: {words}"),
                    });
                }
                ServerOp::Message { .. } | ServerOp::Ping | ServerOp::Other => {}
            }
        }
    }

    /// Whether it can be used again.
    pub(super) fn is_open(&self) -> bool {
        self.open
    }

    /// Publishes all, and waits for what the stream says of each, by their places.
    pub(super) async fn publish(&mut self, messages: &[Message]) -> io::Result<BTreeMap<usize, Answer>> {
        self.bytes_left = EXCHANGE_BYTES_MAX + BYTES_PER_MESSAGE * messages.len();
        let first = self.count;
        self.count += messages.len() as u64;
        let mut answers = BTreeMap::new();
        let mut out = Vec::new();
        for (place, message) in messages.iter().enumerate() {
            let bytes = message.headers.len() + message.body.len();
            if self.payload_max > 0 && bytes > self.payload_max {
                let words = format!(
                    "{bytes} bytes with headers; the server takes {}",
                    self.payload_max
                );
                answers.insert(place, Answer::refused(TOO_LARGE, words));
                continue;
            }
            let (subject, reply) = (&message.subject, first + place as u64);
            let head = format!(
                "HPUB {subject} {}.{reply} {} {bytes}\r\n{}",
                self.inbox,
                message.headers.len(),
                message.headers
            );
            out.extend_from_slice(head.as_bytes());
            out.extend_from_slice(&message.body);
            out.extend_from_slice(b"\r\n");
        }
        self.write(&out).await?;
        while answers.len() < messages.len() {
            match self.next().await? {
                ServerOp::Message {
                    subject,
                    status,
                    body,
                } => {
                    let number = subject
                        .rsplit('.')
                        .next()
                        .and_then(|number| number.parse::<u64>().ok());
                    let place = number.and_then(|number| usize::try_from(number.checked_sub(first)?).ok());
                    // One of an exchange before this one.
                    let Some(place) = place.filter(|place| *place < messages.len()) else {
                        continue;
                    };
                    answers.insert(place, read(status, &body));
                }
                ServerOp::Error(words) => self.refused(&words, messages, &mut answers)?,
                ServerOp::Ping | ServerOp::Pong | ServerOp::Other => {}
            }
        }
        self.look_for_streams(messages, &mut answers).await?;
        Ok(answers)
    }

    /// An error speaks of one subject, or ends the connection.
    fn refused(
        &mut self,
        words: &str,
        messages: &[Message],
        answers: &mut BTreeMap<usize, Answer>,
    ) -> io::Result<()> {
        // There may be one for each message of that subject: the next exchange must not hear them.
        self.open = false;
        let quoted = words.split('"').nth(1);
        let quoted = quoted.filter(|_| words.contains("Permissions Violation"));
        let denied = messages.iter().enumerate();
        let denied = denied.filter(|(_, message)| Some(message.subject.as_str()) == quoted);
        let denied: Vec<usize> = denied.map(|(place, _)| place).collect();
        if denied.is_empty() {
            return Err(io::Error::other(words.to_owned()));
        }
        for place in denied {
            answers
                .entry(place)
                .or_insert_with(|| Answer::refused(NOT_ALLOWED, words));
        }
        Ok(())
    }

    /// Where nobody took a message, no stream takes its subject, or the one that does is away for now.
    async fn look_for_streams(
        &mut self,
        messages: &[Message],
        answers: &mut BTreeMap<usize, Answer>,
    ) -> io::Result<()> {
        let mut known = BTreeMap::new();
        for (place, message) in messages.iter().enumerate() {
            let nobody = matches!(answers.get(&place), Some(Answer::Refused { code, .. }) if code == NOBODY);
            if !nobody {
                continue;
            }
            let subject = message.subject.as_str();
            let answer = match known.get(subject) {
                Some(answer) => Answer::clone(answer),
                None => self.why_nobody(subject).await?,
            };
            known.insert(subject, answer.clone());
            answers.insert(place, answer);
        }
        Ok(())
    }

    async fn why_nobody(&mut self, subject: &str) -> io::Result<Answer> {
        let number = self.count;
        self.count += 1;
        let question = json!({ "subject": subject }).to_string();
        let ask = format!(
            "PUB $JS.API.STREAM.NAMES {}.{number} {}\r\n{question}\r\n",
            self.inbox,
            question.len()
        );
        self.write(ask.as_bytes()).await?;
        loop {
            match self.next().await? {
                ServerOp::Message {
                    subject,
                    status,
                    body,
                } if subject.ends_with(&format!(".{number}")) => return Ok(read_names(status, &body)),
                ServerOp::Error(words) => {
                    self.open = false;
                    let words = format!("nobody took the message, and no stream can be asked for: {words}");
                    return Ok(Answer::refused(NOBODY, words));
                }
                ServerOp::Message { .. } | ServerOp::Ping | ServerOp::Pong | ServerOp::Other => {}
            }
        }
    }

    async fn write(&mut self, bytes: &[u8]) -> io::Result<()> {
        let io = self.io.get_mut();
        io.write_all(bytes).await?;
        io.flush().await
    }

    /// The next thing that the server says; it is answered where it asks for a sign of life.
    async fn next(&mut self) -> io::Result<ServerOp> {
        let mut line = Vec::new();
        let read = (&mut self.io)
            .take(LINE_BYTES_MAX)
            .read_until(b'\n', &mut line)
            .await?;
        if read == 0 || line.last() != Some(&b'\n') {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.count_received(read.max(LINE_BYTES_COUNTED_MIN))?;
        let line = String::from_utf8_lossy(&line);
        let words: Vec<&str> = line.split_whitespace().collect();
        let op = match words.as_slice() {
            ["MSG", subject, _, .., bytes] => self.message(subject, 0, bytes).await?,
            ["HMSG", subject, _, .., head, bytes] => {
                let head = head.parse().map_err(io::Error::other)?;
                self.message(subject, head, bytes).await?
            }
            ["PING"] => {
                self.write(b"PONG\r\n").await?;
                ServerOp::Ping
            }
            ["PONG"] => ServerOp::Pong,
            ["-ERR", ..] => ServerOp::Error(line.trim().trim_start_matches("-ERR").trim().replace('\'', "")),
            _ => ServerOp::Other,
        };
        Ok(op)
    }

    fn count_received(&mut self, bytes: usize) -> io::Result<()> {
        let left = self.bytes_left.checked_sub(bytes);
        self.bytes_left = left.ok_or_else(|| {
            io::Error::other(format!(
                "the server sent more than {EXCHANGE_BYTES_MAX} bytes, plus {BYTES_PER_MESSAGE} for each message"
            ))
        })?;
        Ok(())
    }

    async fn message(&mut self, subject: &str, head: usize, bytes: &str) -> io::Result<ServerOp> {
        let bytes: usize = bytes.parse().map_err(io::Error::other)?;
        if bytes > MESSAGE_BYTES_MAX || head > bytes {
            return Err(io::Error::other(
                "the server says more than an acknowledgement has",
            ));
        }
        self.count_received(bytes)?;
        let mut body = vec![0; bytes + 2];
        self.io.read_exact(&mut body).await?;
        body.truncate(bytes);
        let headers: Vec<u8> = body.drain(..head).collect();
        // `NATS/1.0 503`: nobody took it.
        let headers = String::from_utf8_lossy(&headers);
        let status = headers
            .split_whitespace()
            .nth(1)
            .and_then(|status| status.parse().ok());
        Ok(ServerOp::Message {
            subject: subject.to_owned(),
            status: status.unwrap_or_default(),
            body,
        })
    }
}

/// Reads the server's first line and nothing beyond it, since TLS may follow.
async fn greeting(io: &mut (impl AsyncRead + Unpin)) -> io::Result<Info> {
    let mut line = Vec::new();
    while line.last() != Some(&b'\n') && (line.len() as u64) < LINE_BYTES_MAX {
        line.push(io.read_u8().await?);
    }
    let info = line
        .strip_prefix(b"INFO ")
        .and_then(|json| serde_json::from_slice(json).ok());
    info.ok_or_else(|| io::Error::other("what answers is no NATS server"))
}

#[cfg(test)]
mod fuzz;
