//! Names the command with a wider scope when a required `--tenant` or `--destination` is missing. The flags stay
//! required, so that omitting one never widens a replay.

use clap::error::{ContextKind, ContextValue, ErrorKind};

/// The commands, the missing flag, and the tip.
const TIPS: [(&[&str], &str, &str); 4] = [
    (
        &["dlq replay"],
        "--destination",
        "to replay the failed deliveries of all of a tenant's destinations, run: \
         pushrail deliveries replay --tenant TENANT --failed --since TIME",
    ),
    (
        &["dlq discard", "deliveries retry", "deliveries recover"],
        "--destination",
        "this command handles one destination; to see which have dead letters or waiting deliveries, run: \
         pushrail destinations list",
    ),
    (
        &["dlq list", "deliveries list"],
        "--tenant",
        "to count the dead letters and waiting deliveries of all tenants, run: pushrail destinations list",
    ),
    (
        &["attempts list", "attempts tail", "attempts export", "events list"],
        "--tenant",
        "to count the deliveries and failed attempts of all tenants, run: pushrail stats --by tenant",
    ),
];

/// Adds a tip to an error about a missing flag. Returns other errors unchanged.
pub fn suggest_wider_command(mut error: clap::Error) -> clap::Error {
    let context = |kind| error.get(kind).map(ToString::to_string).unwrap_or_default();
    let (usage, missing) = (context(ContextKind::Usage), context(ContextKind::InvalidArg));
    let found = TIPS.into_iter().find(|(commands, flag, _)| {
        missing.contains(flag) && commands.iter().any(|command| usage.contains(command))
    });
    if let (ErrorKind::MissingRequiredArgument, Some((_, _, tip))) = (error.kind(), found) {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    }
    error
}
