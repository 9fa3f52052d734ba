//! Encodes and decodes the primitive types of <https://kafka.apache.org/protocol>. The decoder allocates memory only
//! for bytes that have arrived, even if a length field in the response claims more.

use std::io;

/// A request's body.
#[derive(Default)]
pub(super) struct RequestWriter(pub(super) Vec<u8>);

impl RequestWriter {
    pub(super) fn put_i8(&mut self, number: i8) -> &mut Self {
        self.put_raw(&number.to_be_bytes())
    }

    pub(super) fn put_i16(&mut self, number: i16) -> &mut Self {
        self.put_raw(&number.to_be_bytes())
    }

    pub(super) fn put_i32(&mut self, number: i32) -> &mut Self {
        self.put_raw(&number.to_be_bytes())
    }

    pub(super) fn put_i64(&mut self, number: i64) -> &mut Self {
        self.put_raw(&number.to_be_bytes())
    }

    pub(super) fn put_raw(&mut self, bytes: &[u8]) -> &mut Self {
        self.0.extend_from_slice(bytes);
        self
    }

    /// Writes a count or a length.
    pub(super) fn put_count(&mut self, count: usize) -> &mut Self {
        self.put_i32(i32::try_from(count).unwrap_or(i32::MAX))
    }

    /// Writes a string. All callers pass far less than the limit of 32 KiB.
    pub(super) fn put_string(&mut self, text: &str) -> &mut Self {
        self.put_i16(i16::try_from(text.len()).unwrap_or(i16::MAX))
            .put_raw(text.as_bytes())
    }

    pub(super) fn put_bytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.put_count(bytes.len()).put_raw(bytes)
    }

    /// Writes a variable-length integer in zigzag encoding.
    pub(super) fn put_varint(&mut self, number: i64) -> &mut Self {
        let mut left = ((number << 1) ^ (number >> 63)).cast_unsigned();
        while left >= 0x80 {
            self.0.push((left & 0x7f) as u8 | 0x80);
            left >>= 7;
        }
        self.0.push((left & 0x7f) as u8);
        self
    }

    /// Writes the length of `bytes` as a variable-length integer, followed by the bytes.
    pub(super) fn put_varbytes(&mut self, bytes: &[u8]) -> &mut Self {
        self.put_varint(i64::try_from(bytes.len()).unwrap_or(i64::MAX))
            .put_raw(bytes)
    }
}

/// The unread part of a response.
pub(super) struct ResponseReader<'a>(pub(super) &'a [u8]);

impl<'a> ResponseReader<'a> {
    fn take_bytes(&mut self, count: usize) -> io::Result<&'a [u8]> {
        let (taken, left) = self
            .0
            .split_at_checked(count)
            .ok_or(io::ErrorKind::UnexpectedEof)?;
        self.0 = left;
        Ok(taken)
    }

    fn read_fixed_bytes<const N: usize>(&mut self) -> io::Result<[u8; N]> {
        let bytes = self.take_bytes(N)?;
        bytes.try_into().map_err(io::Error::other)
    }

    pub(super) fn read_bool(&mut self) -> io::Result<bool> {
        Ok(self.read_fixed_bytes::<1>()? != [0])
    }

    pub(super) fn read_i16(&mut self) -> io::Result<i16> {
        Ok(i16::from_be_bytes(self.read_fixed_bytes()?))
    }

    pub(super) fn read_i32(&mut self) -> io::Result<i32> {
        Ok(i32::from_be_bytes(self.read_fixed_bytes()?))
    }

    pub(super) fn read_i64(&mut self) -> io::Result<i64> {
        Ok(i64::from_be_bytes(self.read_fixed_bytes()?))
    }

    /// Reads a string. Null becomes the empty string.
    pub(super) fn read_string(&mut self) -> io::Result<String> {
        let length = usize::try_from(self.read_i16()?).unwrap_or(0);
        Ok(String::from_utf8_lossy(self.take_bytes(length)?).into_owned())
    }

    pub(super) fn read_bytes(&mut self) -> io::Result<&'a [u8]> {
        let length = usize::try_from(self.read_i32()?).unwrap_or(0);
        self.take_bytes(length)
    }

    /// Reads an array. Each item must consume at least one byte.
    pub(super) fn read_list<T>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> io::Result<T>,
    ) -> io::Result<Vec<T>> {
        let count = usize::try_from(self.read_i32()?).unwrap_or(0);
        let mut items = Vec::new();
        for _ in 0..count {
            items.push(item(self)?);
        }
        Ok(items)
    }
}
