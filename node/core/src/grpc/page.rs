//! Paginates lists: handles the page size, the start position and page tokens. A page token is valid only for the list
//! and filter that it was issued for.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use prost::Message;
use pushrail_machine::query::page::{Page, PageBudget};
use pushrail_machine::store::StoreError;
use pushrail_model::limits;
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use crate::operations::error::ApiError;

/// The version of the page token format. Tokens of other versions are rejected.
const TOKEN_VERSION: u8 = 1;
/// The target size of a page in bytes. Even with one more row, a page stays below the 4 MiB message limit of gRPC
/// clients.
pub(super) const PAGE_BYTES_TARGET: usize = 2 * 1024 * 1024;

/// The number of rows fetched per read. A page is fetched in several reads, because large rows can reach the page's
/// byte limit long before its row limit.
const CHUNK_ROWS: usize = 64;

/// The requested page.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct PageRequest {
    /// Largest number of rows.
    pub(super) rows: usize,
    /// The position at which the previous page ended. Each list defines its own encoding of these bytes.
    pub(super) after: Option<Vec<u8>>,
    filter: u64,
}

impl PageRequest {
    /// Parses the page size and the page token. `filter` contains the list's name and every field that selects or
    /// orders rows.
    pub(super) fn parse(page_size: u32, page_token: &str, filter: &[&str]) -> Result<Self, ApiError> {
        let rows = match usize::try_from(page_size) {
            Ok(0) => limits::PAGE_DEFAULT,
            Ok(rows) => rows.min(limits::PAGE_MAX),
            Err(_) => limits::PAGE_MAX,
        };
        let mut text = String::new();
        for part in filter {
            // Prefix each part with its length, so that two different filters never produce the same string.
            text.push_str(&format!("{}:{part};", part.len()));
        }
        let filter = xxh3_64(text.as_bytes());
        let after = match page_token {
            "" => None,
            token => Some(decode_token(token, filter).ok_or(ApiError::PageToken)?),
        };
        Ok(Self { rows, after, filter })
    }

    /// Parses the page size and the page token. `filter` is the list request with its paging and consistency fields
    /// cleared.
    pub(super) fn parse_for_list_request<R: Message>(
        page_size: u32,
        page_token: &str,
        name: &str,
        filter: &R,
    ) -> Result<Self, ApiError> {
        // Protobuf does not encode unset fields, so page tokens stay valid when new fields are added to the request.
        let filter = URL_SAFE_NO_PAD.encode(filter.encode_to_vec());
        Self::parse(page_size, page_token, &[name, &filter])
    }

    /// Returns the token of the next page; empty if there is none.
    pub(super) fn next_token(&self, after: Option<&[u8]>) -> String {
        let Some(after) = after else {
            return String::new();
        };
        let mut bytes = vec![TOKEN_VERSION];
        bytes.extend_from_slice(&token_checksum(self.filter, after));
        bytes.extend_from_slice(after);
        URL_SAFE_NO_PAD.encode(bytes)
    }

    /// Returns where the previous page ended, as text.
    pub(super) fn cursor_as_str(&self) -> Result<Option<&str>, ApiError> {
        let text = self.after.as_deref().map(std::str::from_utf8).transpose();
        text.map_err(|_| ApiError::PageToken)
    }
}

fn decode_token(token: &str, filter: u64) -> Option<Vec<u8>> {
    let bytes = URL_SAFE_NO_PAD.decode(token).ok()?;
    let (version, rest) = bytes.split_first()?;
    let (sum, after) = rest.split_first_chunk::<8>()?;
    (*version == TOKEN_VERSION && *sum == token_checksum(filter, after)).then(|| after.to_vec())
}

/// Returns a checksum of a page token's filter and position. The checksum only detects mistakes. It need not prevent
/// forgery, because a forged token reveals nothing that the list would not show anyway.
fn token_checksum(filter: u64, after: &[u8]) -> [u8; 8] {
    xxh3_64_with_seed(after, filter).to_be_bytes()
}

/// Reads a page, a few rows at a time. Stops when the page has enough rows or bytes, or when it has examined the
/// maximum number of rows for one page.
pub(super) fn read_page<T>(
    rows: usize,
    after: Option<&[u8]>,
    bytes: impl Fn(&T) -> usize,
    mut read_chunk: impl FnMut(Option<&[u8]>, &mut PageBudget) -> Result<Page<T>, StoreError>,
) -> Result<Page<T>, StoreError> {
    let mut page = Page {
        rows: Vec::new(),
        next: after.map(<[u8]>::to_vec),
    };
    let mut budget = PageBudget {
        rows: 0,
        reads: limits::LIST_READS_MAX,
    };
    let mut total_bytes = 0;
    loop {
        budget.rows = CHUNK_ROWS.min(rows - page.rows.len());
        let chunk = read_chunk(page.next.as_deref(), &mut budget)?;
        total_bytes += chunk.rows.iter().map(&bytes).sum::<usize>();
        page.rows.extend(chunk.rows);
        page.next = chunk.next;
        let full = page.rows.len() >= rows || total_bytes >= PAGE_BYTES_TARGET || budget.reads == 0;
        if page.next.is_none() || full {
            return Ok(page);
        }
    }
}

/// Truncates `rows` to the row and byte limits of a page, and returns whether any rows were left out. The first row is
/// always kept, however large it is.
pub(super) fn truncate_page<T>(
    mut rows: Vec<T>,
    count: usize,
    bytes: impl Fn(&T) -> usize,
) -> (Vec<T>, bool) {
    let mut keep = 0;
    let mut total_bytes = 0;
    for row in rows.iter().take(count) {
        total_bytes += bytes(row);
        if keep > 0 && total_bytes > PAGE_BYTES_TARGET {
            break;
        }
        keep += 1;
    }
    let more = rows.len() > keep;
    rows.truncate(keep);
    (rows, more)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_is_valid_only_for_its_list() {
        let page = PageRequest::parse(10, "", &["attempts", "acme", "hook"]).unwrap();
        let token = page.next_token(Some(b"cursor"));

        let again = PageRequest::parse(20, &token, &["attempts", "acme", "hook"]).unwrap();
        assert_eq!(again.after.as_deref(), Some(&b"cursor"[..]));
        assert_eq!(again.rows, 20);
        for filter in [
            ["attempts", "acme", "other"],
            ["attempts", "acmeh", "ook"],
            ["dead letters", "acme", "hook"],
        ] {
            assert_eq!(PageRequest::parse(10, &token, &filter), Err(ApiError::PageToken));
        }
        let flipped = |index: usize| {
            let mut bytes = URL_SAFE_NO_PAD.decode(&token).unwrap();
            bytes[index] ^= 1;
            URL_SAFE_NO_PAD.encode(bytes)
        };
        for errors in [
            "x",
            "!!",
            token.get(1..).unwrap(),
            &flipped(3),
            &flipped(9),
            &flipped(14),
        ] {
            assert_eq!(
                PageRequest::parse(10, errors, &["attempts", "acme", "hook"]),
                Err(ApiError::PageToken)
            );
        }
    }

    #[test]
    fn sparse_page_stops_at_budget_and_resumes() {
        let mut reads = 0;

        let page = read_page(
            10,
            None,
            |_: &u8| 1,
            |after, budget| {
                reads += 1;
                budget.reads = budget.reads.saturating_sub(1000);
                let next = after.map_or(1, |after| after[0] + 1);
                Ok(Page {
                    rows: vec![next],
                    next: Some(vec![next]),
                })
            },
        );
        let page = page.unwrap();

        assert_eq!((reads, page.rows, page.next), (2, vec![1, 2], Some(vec![2])));
    }

    #[test]
    fn page_size_has_default_and_maximum() {
        assert_eq!(PageRequest::parse(0, "", &[]).unwrap().rows, limits::PAGE_DEFAULT);
        assert_eq!(
            PageRequest::parse(u32::MAX, "", &[]).unwrap().rows,
            limits::PAGE_MAX
        );
        assert_eq!(PageRequest::parse(0, "", &[]).unwrap().next_token(None), "");
    }

    #[test]
    fn truncated_page_keeps_at_least_one_row() {
        assert_eq!(truncate_page(vec![1, 2, 3], 2, |_| 1), (vec![1, 2], true));
        assert_eq!(truncate_page(vec![1, 2, 3], 3, |_| 1), (vec![1, 2, 3], false));
        let half = PAGE_BYTES_TARGET / 2;
        assert_eq!(truncate_page(vec![1, 2, 3], 3, |_| half), (vec![1, 2], true));
        assert_eq!(truncate_page(vec![1, 2], 2, |_| 3 * half), (vec![1], true));
    }
}
