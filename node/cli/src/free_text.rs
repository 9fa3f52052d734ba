//! Parses options that accept free text, which may begin with a dash, such as `- item` or `-5`.

use std::ffi::OsStr;

use clap::builder::TypedValueParser;
use clap::error::ErrorKind;
use clap::{Arg, Command, Error};

/// Wraps the parser of an option with `allow_hyphen_values`, and rejects a value that is the name of another option.
/// For example, `--description --yes` means that the user forgot the value or that a shell variable was empty.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FreeTextParser<P>(pub(crate) P);

impl<P: TypedValueParser> TypedValueParser for FreeTextParser<P> {
    type Value = P::Value;

    fn parse_ref(&self, cmd: &Command, arg: Option<&Arg>, value: &OsStr) -> Result<P::Value, Error> {
        match (arg, value.to_str()) {
            (Some(arg), Some(text)) if is_known_option_name(cmd, text) => Err(Error::raw(
                ErrorKind::InvalidValue,
                format!(
                    "a value is required for '{arg}' but none was supplied: '{text}' is another option\n"
                ),
            )),
            _ => self.0.parse_ref(cmd, arg, value),
        }
    }
}

fn is_known_option_name(cmd: &Command, text: &str) -> bool {
    let name = text.split_once('=').map_or(text, |(name, _)| name);
    cmd.get_arguments().any(|arg| {
        let long = arg.get_long().map(|long| format!("--{long}"));
        let short = arg.get_short().map(|short| format!("-{short}"));
        long.as_deref() == Some(name) || short.as_deref() == Some(text)
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use clap::builder::StringValueParser;

    use super::*;

    #[derive(Debug, Parser)]
    struct TestCli {
        #[arg(long, allow_hyphen_values = true, value_parser = FreeTextParser(StringValueParser::new()))]
        note: String,
        #[arg(short, long)]
        yes: bool,
    }

    #[test]
    fn accepts_leading_dash_but_not_option_name() {
        for text in ["- item", "-5", "--- a\nb: 1", "-x", "--", "--yes, please", ""] {
            let line = TestCli::try_parse_from(["x", "--note", text, "--yes"]).unwrap();
            assert_eq!((line.note.as_str(), line.yes), (text, true));
        }
        for flag in ["--yes", "-y", "--yes=1"] {
            let error = TestCli::try_parse_from(["x", "--note", flag]).unwrap_err();
            let text = error.to_string();
            assert!(text.contains("required for '--note <NOTE>'"), "{text}");
            assert_eq!(error.exit_code(), 2);
        }
    }
}
