//! The content of a shared object: a file of the state, followed by a checksum, and encrypted if there are recipients.
//!
//! The checksum cannot be in the manifests, because a later backup reads neither the file nor an earlier manifest. It
//! also covers the object's name, so that a restore notices if one object has replaced another.

use std::io::{self, Read, Write};
use std::sync::mpsc;

use age::stream::StreamWriter;
use xxhash_rust::xxh3::Xxh3;

use crate::backup::encryption::RecipientPublicKeys;
use crate::backup::s3::bucket::PART_BYTES;
use crate::backup::{BackupError, check_checksum, read_and_hash};

/// The size of the checksum, which is an XXH3-128 hash in hexadecimal digits.
pub(super) const CHECKSUM_BYTES: u64 = 32;

/// Turns the pieces of a file into the parts of an upload, in memory.
pub(super) struct ObjectEncoder {
    hash: Box<Xxh3>,
    /// The writer that encrypts, and its output.
    encryption: Option<(StreamWriter<ChannelWriter>, mpsc::Receiver<Vec<u8>>)>,
    encoded: Vec<u8>,
    is_finished: bool,
}

/// Makes the output of a `StreamWriter` available before it is finished.
struct ChannelWriter(mpsc::Sender<Vec<u8>>);

/// Passes the file in the decrypted object `name` to `consume`, and then verifies its checksum. `origin` names
/// the object for error messages.
pub(super) fn decode(
    name: &str,
    origin: &str,
    file_bytes: u64,
    mut reader: impl Read,
    consume: impl FnMut(&[u8]) -> Result<(), BackupError>,
) -> Result<(), BackupError> {
    let damaged = |error| BackupError::Damaged(format!("{origin} is damaged: {error}"));
    let found = read_and_hash(
        start_hash(name),
        reader.by_ref().take(file_bytes),
        damaged,
        consume,
    )?;
    let expected = io::read_to_string(reader.take(CHECKSUM_BYTES + 1)).map_err(damaged)?;
    check_checksum(origin, &found, &expected)
}

impl ObjectEncoder {
    pub(super) fn new(name: &str, recipients: Option<&RecipientPublicKeys>) -> io::Result<Self> {
        let (sender, output) = mpsc::channel();
        let writer = recipients.map(|recipients| recipients.wrap_output(ChannelWriter(sender)));
        Ok(Self {
            hash: Box::new(start_hash(name)),
            encryption: writer.transpose()?.map(|writer| (writer, output)),
            encoded: Vec::new(),
            is_finished: false,
        })
    }

    /// Whether the next part is still incomplete.
    pub(super) fn needs_input(&self) -> bool {
        !self.is_finished && (self.encoded.len() as u64) < PART_BYTES
    }

    pub(super) fn push(&mut self, piece: &[u8]) -> io::Result<()> {
        self.hash.update(piece);
        match &mut self.encryption {
            Some((writer, output)) => {
                writer.write_all(piece)?;
                output.try_iter().for_each(|chunk| self.encoded.extend(chunk));
            }
            None => self.encoded.extend_from_slice(piece),
        }
        Ok(())
    }

    /// Ends the object, after the file's last piece.
    pub(super) fn finish(&mut self) -> io::Result<()> {
        self.push(format!("{:032x}", self.hash.digest128()).as_bytes())?;
        if let Some((writer, output)) = self.encryption.take() {
            writer.finish()?;
            output.try_iter().for_each(|chunk| self.encoded.extend(chunk));
        }
        self.is_finished = true;
        Ok(())
    }

    /// Removes the next part, once it needs no more input. Returns `None` after the last part.
    pub(super) fn take_part(&mut self) -> Option<Vec<u8>> {
        let length = self
            .encoded
            .len()
            .min(usize::try_from(PART_BYTES).expect("a part fits in memory"));
        (length > 0).then(|| self.encoded.drain(..length).as_slice().to_vec())
    }
}

impl Write for ChannelWriter {
    fn write(&mut self, data: &[u8]) -> io::Result<usize> {
        self.0.send(data.to_vec()).map_err(io::Error::other)?;
        Ok(data.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn start_hash(name: &str) -> Xxh3 {
    let mut hash = Xxh3::new();
    hash.update(name.as_bytes());
    hash
}
