//! Implements just enough of MongoDB's wire protocol for a driver to connect and send an insert: `OP_MSG` and a few
//! BSON types.

use std::io;
use std::sync::atomic::Ordering;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::watch;

use crate::hostile::servers::{Behavior, Counts, DEPTH};

const OP_MSG: u32 = 2013;
/// The offset of the command name in a request, counted from the end of the length field. The name follows the IDs, the
/// opcode, the flags, the section's kind, the document's length and the first element's type.
const COMMAND_NAME_OFFSET: usize = 12 + 4 + 1 + 4 + 1;
const DOCUMENT: u8 = 3;
const ARRAY: u8 = 4;

pub(super) async fn serve(
    mut stream: TcpStream,
    mut behavior: watch::Receiver<Behavior>,
    counts: &Counts,
) -> io::Result<()> {
    let own_address = stream.local_addr()?.to_string();
    loop {
        let mut request = vec![0; (stream.read_u32_le().await? as usize).saturating_sub(4)];
        stream.read_exact(&mut request).await?;
        let command = request
            .get(COMMAND_NAME_OFFSET..)
            .ok_or(io::ErrorKind::InvalidData)?;
        let mut fields = vec![integer("ok", 1)];
        if command.starts_with(b"insert\0") {
            counts.inserts.fetch_add(1, Ordering::Relaxed);
            let decided = behavior
                .wait_for(|behavior| *behavior != Behavior::MongoWaiting)
                .await;
            if *decided.map_err(io::Error::other)? == Behavior::MongoNested {
                fields.push(element(DOCUMENT, "nested", &nested()));
            }
        } else {
            fields.extend(hello());
            if let Behavior::MongoMembers(others) = &*behavior.borrow() {
                let hosts = std::iter::once(&own_address).chain(others).enumerate();
                let hosts: Vec<_> = hosts
                    .map(|(index, host)| string(&index.to_string(), host))
                    .collect();
                fields.extend([
                    string("setName", "rs"),
                    element(ARRAY, "hosts", &document(&hosts)),
                ]);
            }
        }
        let body = [
            &[0; 4][..],
            &request[..4],
            &OP_MSG.to_le_bytes(),
            &[0; 5],
            &document(&fields),
        ]
        .concat();
        stream
            .write_all(&[&length(body.len() + 4)[..], &body[..]].concat())
            .await?;
    }
}

fn hello() -> [Vec<u8>; 7] {
    [
        element(8, "ismaster", &[1]),
        element(8, "isWritablePrimary", &[1]),
        integer("minWireVersion", 0),
        integer("maxWireVersion", 21),
        integer("maxBsonObjectSize", 16_777_216),
        integer("maxMessageSizeBytes", 48_000_000),
        integer("maxWriteBatchSize", 100_000),
    ]
}

fn nested() -> Vec<u8> {
    let mut bytes = Vec::new();
    for level in (1..=DEPTH).rev() {
        bytes.extend(length(5 + 8 * level));
        bytes.extend([DOCUMENT, b'a', 0]);
    }
    bytes.extend(length(5));
    bytes.extend([0].repeat(DEPTH + 1));
    bytes
}

fn document(elements: &[Vec<u8>]) -> Vec<u8> {
    let elements = elements.concat();
    [&length(elements.len() + 5), &elements[..], &[0]].concat()
}

fn element(kind: u8, name: &str, value: &[u8]) -> Vec<u8> {
    [&[kind], name.as_bytes(), &[0], value].concat()
}

fn integer(name: &str, value: i32) -> Vec<u8> {
    element(16, name, &value.to_le_bytes())
}

fn string(name: &str, value: &str) -> Vec<u8> {
    element(
        2,
        name,
        &[&length(value.len() + 1), value.as_bytes(), &[0]].concat(),
    )
}

fn length(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).unwrap_or(u32::MAX).to_le_bytes()
}
