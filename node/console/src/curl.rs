//! Formats an HTTP request as a curl command for a POSIX shell. The functions are pure.
//!
//! Invariant: the shell and curl treat everything in the request as data, never as a command or an option.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

/// The curl option that sends the user's own API key.
pub(super) const WITH_KEY: &str = " -H \"authorization: Bearer $PUSHRAIL_API_KEY\"";

/// Returns a shell command that sends the request with curl.
pub(super) fn format_command(method: &str, url: &str, headers: &[(String, String)], body: &[u8]) -> String {
    let source = match str::from_utf8(body) {
        Ok(text) if !text.contains(is_control_char) => format!("printf %s {}", shell_quote(text)),
        Ok(_) | Err(_) => format!("printf %s {} | base64 -d", STANDARD.encode(body)),
    };
    // Omit headers that start with `@`, because curl would treat such a header as the name of a file to read.
    let headers = headers.iter().filter(|(name, _)| !name.starts_with('@'));
    let headers: String = headers
        .map(|(name, value)| format!(" -H {}", shell_quote(&format!("{name}: {value}"))))
        .collect();
    format!(
        "{source} | curl --globoff -X {} --url {}{headers} --data-binary @-",
        shell_quote(method),
        shell_quote(url)
    )
}

/// Returns whether a terminal would treat this character as a control code when it is pasted. A line feed counts as
/// safe.
fn is_control_char(character: char) -> bool {
    character.is_control() && character != '\n'
}

fn shell_quote(text: &str) -> String {
    format!("'{}'", text.replace(is_control_char, " ").replace('\'', r"'\''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payload_survives_shell_quoting() {
        for body in [
            &b"it's $(echo a) `echo b` \\n %s\n\""[..],
            b"@file",
            b"\x00\xff\x1b[2J",
            b"",
        ] {
            let script = format!(
                "curl() {{ cat; }}; {}",
                format_command("POST", "http://a/'b", &[], body)
            );

            let output = std::process::Command::new("sh")
                .args(["-c", &script])
                .output()
                .unwrap();

            assert!(output.status.success(), "{script}");
            assert_eq!(output.stdout, body, "{script}");
        }
    }
}
