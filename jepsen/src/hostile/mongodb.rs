//! Implements just enough of MongoDB's wire protocol for a driver to connect and send an insert: `OP_MSG` and a few
//! BSON types.

use std::io;
use std::sync::atomic::Ordering;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::sync::watch;

use crate::hostile::servers::{DEPTH, RequestCounts, ServerBehavior};

const OP_MSG: u32 = 2013;
/// The offset of the command name in a request, counted from the end of the length field. The name follows the IDs, the
/// opcode, the flags, the section's kind, the document's length and the first element's type.
const COMMAND_NAME_OFFSET: usize = 12 + 4 + 1 + 4 + 1;
const DOCUMENT: u8 = 3;
const ARRAY: u8 = 4;

pub(super) async fn serve(
    mut stream: TcpStream,
    mut behavior: watch::Receiver<ServerBehavior>,
    counts: &RequestCounts,
) -> io::Result<()> {
    let own_address = stream.local_addr()?.to_string();
    loop {
        let mut request = vec![0; (stream.read_u32_le().await? as usize).saturating_sub(4)];
        stream.read_exact(&mut request).await?;
        let command = request
            .get(COMMAND_NAME_OFFSET..)
            .ok_or(io::ErrorKind::InvalidData)?;
        let mut fields = vec![encode_int32("ok", 1)];
        if command.starts_with(b"insert\0") {
            counts.inserts.fetch_add(1, Ordering::Relaxed);
            let decided = behavior
                .wait_for(|behavior| *behavior != ServerBehavior::MongoWaiting)
                .await;
            if *decided.map_err(io::Error::other)? == ServerBehavior::MongoNested {
                fields.push(encode_element(DOCUMENT, "nested", &deeply_nested_document()));
            }
        } else {
            fields.extend(hello_fields());
            if let ServerBehavior::MongoMembers(others) = &*behavior.borrow() {
                let hosts = std::iter::once(&own_address).chain(others).enumerate();
                let hosts: Vec<_> = hosts
                    .map(|(index, host)| encode_string(&index.to_string(), host))
                    .collect();
                fields.extend([
                    encode_string("setName", "rs"),
                    encode_element(ARRAY, "hosts", &encode_document(&hosts)),
                ]);
            }
        }
        let body = [
            &[0; 4][..],
            &request[..4],
            &OP_MSG.to_le_bytes(),
            &[0; 5],
            &encode_document(&fields),
        ]
        .concat();
        stream
            .write_all(&[&encode_length(body.len() + 4)[..], &body[..]].concat())
            .await?;
    }
}

fn hello_fields() -> [Vec<u8>; 7] {
    [
        encode_element(8, "ismaster", &[1]),
        encode_element(8, "isWritablePrimary", &[1]),
        encode_int32("minWireVersion", 0),
        encode_int32("maxWireVersion", 21),
        encode_int32("maxBsonObjectSize", 16_777_216),
        encode_int32("maxMessageSizeBytes", 48_000_000),
        encode_int32("maxWriteBatchSize", 100_000),
    ]
}

fn deeply_nested_document() -> Vec<u8> {
    let mut bytes = Vec::new();
    for level in (1..=DEPTH).rev() {
        bytes.extend(encode_length(5 + 8 * level));
        bytes.extend([DOCUMENT, b'a', 0]);
    }
    bytes.extend(encode_length(5));
    bytes.extend([0].repeat(DEPTH + 1));
    bytes
}

fn encode_document(elements: &[Vec<u8>]) -> Vec<u8> {
    let elements = elements.concat();
    [&encode_length(elements.len() + 5), &elements[..], &[0]].concat()
}

fn encode_element(kind: u8, name: &str, value: &[u8]) -> Vec<u8> {
    [&[kind], name.as_bytes(), &[0], value].concat()
}

fn encode_int32(name: &str, value: i32) -> Vec<u8> {
    encode_element(16, name, &value.to_le_bytes())
}

fn encode_string(name: &str, value: &str) -> Vec<u8> {
    encode_element(
        2,
        name,
        &[&encode_length(value.len() + 1), value.as_bytes(), &[0]].concat(),
    )
}

fn encode_length(bytes: usize) -> [u8; 4] {
    u32::try_from(bytes).unwrap_or(u32::MAX).to_le_bytes()
}
