//! `pushrail changes verify`: verifies an exported change log without contacting a cluster. Each tenant's changes form
//! a hash chain: a change contains the hash of the previous change, and its own hash covers the rest of its line.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};

use clap::Args;
use serde::Deserialize;
use serde_json::json;
use sha2::{Digest as _, Sha256};

use crate::error::CliError;
use crate::format;
use crate::session::{CommandOutput, Session};

/// The file to verify.
#[derive(Debug, Args)]
pub(crate) struct VerifyArgs {
    /// NDJSON file written by `pushrail changes export`, or - for stdin
    file: PathBuf,
}

pub(super) fn run(session: &Session, verify: &VerifyArgs) -> Result<(), CliError> {
    let path = &verify.file;
    let action = || format!("verify {}", path.display());
    let lines: Box<dyn BufRead> = if path == Path::new("-") {
        Box::new(BufReader::new(io::stdin()))
    } else {
        let file = File::open(path).map_err(|error| CliError::new(action(), error.to_string()))?;
        Box::new(BufReader::new(file))
    };
    let chains = verify_chains(lines).map_err(|message| CliError::new(action(), message))?;
    session.print_output(&summary_output(&chains))
}

/// The part of a tenant's hash chain that has been verified.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct VerifiedChain {
    /// The number of changes that were made before the cluster used data format 2. They have no hash.
    unchecked: u64,
    /// The sequence number of the tenant's first change in the file.
    first: u64,
    /// The sequence number of the last verified change, or 0 if none has been verified yet.
    last: u64,
    /// The hash of the last change.
    hash: String,
}

/// The fields of a line that determine its position in a chain.
#[derive(Deserialize)]
struct ChainEntry {
    change: String,
    #[serde(default)]
    tenant: String,
    #[serde(default)]
    number: u64,
    #[serde(default)]
    previous: String,
    #[serde(default)]
    hash: String,
}

/// Returns the chains of all tenants, or an error that describes the first invalid line.
fn verify_chains(mut lines: impl BufRead) -> Result<BTreeMap<String, VerifiedChain>, String> {
    let mut chains = BTreeMap::new();
    let mut text = Vec::new();
    for number in 1_u64.. {
        text.clear();
        lines
            .read_until(b'\n', &mut text)
            .map_err(|error| error.to_string())?;
        if text.is_empty() {
            break;
        }
        let line_error = |reason: String| format!("line {number}{reason}");
        let Some(text) = text.strip_suffix(b"\n") else {
            let reason =
                " is incomplete: the export was interrupted; run the same export command to resume it";
            return Err(line_error(reason.to_owned()));
        };
        let line: ChainEntry = serde_json::from_slice(text)
            .map_err(|error| line_error(format!(" is not a valid change record: {error}")))?;
        let chain: &mut VerifiedChain = chains.entry(line.tenant.clone()).or_default();
        verify_and_append(chain, &line, text)
            .map_err(|reason| line_error(format!(", {}, {reason}", line.change)))?;
    }
    Ok(chains)
}

/// Checks that `line` is unaltered and is the next change of the tenant's hash chain, and appends it to `chain`.
fn verify_and_append(chain: &mut VerifiedChain, line: &ChainEntry, text: &[u8]) -> Result<(), String> {
    if line.hash.is_empty() {
        if line.number > 0 || chain.last > 0 {
            return Err("is missing its hash".to_owned());
        }
        chain.unchecked += 1;
        return Ok(());
    }
    // The hash is the line's last field. It was computed from the line without that field.
    let end = format!(",\"hash\":\"{}\"}}", line.hash);
    let Some(record) = text.strip_suffix(end.as_bytes()) else {
        return Err("was altered: its hash is not the last field".to_owned());
    };
    let found = Sha256::new().chain_update(record).chain_update("}").finalize();
    let found: String = found.iter().map(|byte| format!("{byte:02x}")).collect();
    if found != line.hash {
        return Err(format!(
            "was altered: its recorded hash is {}, but its content hashes to {found}",
            line.hash
        ));
    }
    if line.number == 0 {
        return Err("has a hash but no sequence number".to_owned());
    }
    let next = chain.last + 1;
    match chain.last {
        0 if chain.unchecked > 0 && line.number > 1 => {
            return Err(format!(
                "is change number {}, but the changes before it are missing their hashes",
                line.number
            ));
        }
        0 => chain.first = line.number,
        last if line.number <= last => {
            return Err(format!(
                "is number {}, but follows number {last}: it is repeated or out of order",
                line.number
            ));
        }
        last if line.number > next => {
            let missing = line.number - next;
            let missing = format::count_with_noun(
                usize::try_from(missing).unwrap_or(usize::MAX),
                "change is",
                "changes are",
            );
            return Err(format!(
                "is number {}, but follows number {last}: {missing} missing",
                line.number
            ));
        }
        _ if line.previous != chain.hash => {
            return Err(
                "does not contain the hash of the previous change: one of the two changes was replaced"
                    .to_owned(),
            );
        }
        _ => {}
    }
    (chain.last, chain.hash) = (line.number, line.hash.clone());
    Ok(())
}

fn summary_output(chains: &BTreeMap<String, VerifiedChain>) -> CommandOutput {
    let checked = |chain: &VerifiedChain| match chain.last {
        0 => 0,
        last => last - chain.first + 1,
    };
    let total: u64 = chains.values().map(checked).sum();
    let count = format::count_with_noun(usize::try_from(total).unwrap_or(usize::MAX), "change", "changes");
    let mut text = format!("{count} verified: none was altered, removed or inserted\n");
    for (tenant, chain) in chains {
        let name = if tenant.is_empty() { "the cluster" } else { tenant };
        let name = format::escape_to_one_line(name);
        if chain.unchecked > 0 {
            let unchecked = chain.unchecked;
            text.push_str(&format!(
                "{name}: changes that cannot be verified because they were recorded before data format 2, which \
                 added hashes: {unchecked}\n"
            ));
        }
        if chain.last > 0 {
            let VerifiedChain {
                first, last, hash, ..
            } = chain;
            text.push_str(&format!(
                "{name}: changes {first} to {last}, ending with the hash\n  {hash}\n"
            ));
        }
    }
    let tenants = chains.iter().map(|(tenant, chain)| {
        json!({
            "tenant": (!tenant.is_empty()).then_some(tenant),
            "first": (chain.last > 0).then_some(chain.first),
            "last": (chain.last > 0).then_some(chain.last),
            "hash": (chain.last > 0).then_some(&chain.hash),
            "unchecked": chain.unchecked,
        })
    });
    CommandOutput {
        text,
        json: json!({ "verified": total, "tenants": tenants.collect::<Vec<_>>() }),
        names: chains
            .keys()
            .filter(|tenant| !tenant.is_empty())
            .cloned()
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the lines of a valid export. It starts with a change of `acme` that has no hash, as in data format 1.
    /// Four hashed changes of `acme` follow, with a change of `globex` in the middle.
    fn valid_export() -> Vec<String> {
        let mut lines = vec!["{\"change\":\"chg_0\",\"tenant\":\"acme\"}".to_owned()];
        let mut heads: BTreeMap<&str, (u64, String)> = BTreeMap::new();
        for (index, tenant) in ["acme", "acme", "globex", "acme", "acme"].iter().enumerate() {
            let head = heads.entry(tenant).or_default();
            let number = head.0 + 1;
            let previous = match head.1.as_str() {
                "" => String::new(),
                hash => format!(",\"previous\":\"{hash}\""),
            };
            let record = format!(
                "{{\"change\":\"chg_{}\",\"number\":{number}{previous},\"tenant\":\"{tenant}\"",
                index + 1
            );
            let hash = Sha256::digest(format!("{record}}}").as_bytes());
            let hash: String = hash.iter().map(|byte| format!("{byte:02x}")).collect();
            lines.push(format!("{record},\"hash\":\"{hash}\"}}"));
            *head = (number, hash);
        }
        lines
    }

    fn verify_lines(lines: &[String]) -> Result<BTreeMap<String, VerifiedChain>, String> {
        let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
        verify_chains(text.as_bytes())
    }

    #[test]
    fn accepts_full_or_contiguous_export() {
        let lines = valid_export();

        let whole = verify_lines(&lines).unwrap();
        let later = verify_lines(&lines[2..]).unwrap();

        let acme = &whole["acme"];
        assert_eq!((acme.unchecked, acme.first, acme.last), (1, 1, 4));
        assert_eq!((later["acme"].first, later["acme"].last), (2, 4));
        assert_eq!(later["acme"].hash, acme.hash);
    }

    #[test]
    fn error_names_first_invalid_change() {
        let without = |index: usize| {
            let mut lines = valid_export();
            lines.remove(index);
            lines
        };
        let changed = |index: usize, from: &str, to: &str| {
            let mut lines = valid_export();
            lines[index] = lines[index].replace(from, to);
            lines
        };
        let mut swapped = valid_export();
        swapped.swap(4, 5);
        let mut twice = valid_export();
        twice.insert(3, twice[2].clone());
        let mut bare = valid_export();
        let end = bare[2].find(",\"hash\"").unwrap();
        bare[2].replace_range(end.., "}");
        // Forge a change whose own hash is valid, but which does not contain the hash of the previous change.
        let mut forged = valid_export();
        let record = "{\"change\":\"chg_2\",\"number\":2,\"tenant\":\"acme\",\"object\":\"x\"";
        let hash: String = Sha256::digest(format!("{record}}}").as_bytes())
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect();
        forged[2] = format!("{record},\"hash\":\"{hash}\"}}");

        for (lines, expected) in [
            (
                without(2),
                "line 4, chg_4, is number 3, but follows number 1: 1 change is missing",
            ),
            (changed(4, "chg_4", "chg_9"), "line 5, chg_9, was altered"),
            (swapped, "line 5, chg_5, is number 4, but follows number 2"),
            (twice, "line 4, chg_2, is number 2, but follows number 2"),
            (bare, "line 3, chg_2, is missing its hash"),
            (forged, "line 3, chg_2, does not contain the hash"),
            (
                without(1),
                "line 2, chg_2, is change number 2, but the changes before it",
            ),
            (changed(1, "{", "["), "line 2 is not a valid change record"),
        ] {
            let error = verify_lines(&lines).unwrap_err();
            assert!(error.starts_with(expected), "{error}");
        }
        let half = valid_export().concat();
        assert!(
            verify_chains(half.as_bytes())
                .unwrap_err()
                .starts_with("line 1 is incomplete")
        );
    }
}
