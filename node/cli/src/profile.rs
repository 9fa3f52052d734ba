//! Profiles: named sets of client settings, such as the server and the API key, stored in one file.
//!
//! To apply a profile, the program re-executes itself with each setting in the matching environment variable, so a
//! setting behaves exactly like its variable. Variables that are already set keep their values.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;

use crate::error::CliError;

/// The environment variable that selects the profile.
const VARIABLE: &str = "PUSHRAIL_PROFILE";
/// The keys of a profile, and their environment variables.
const KEYS: [(&str, &str); 6] = [
    ("server", "PUSHRAIL_SERVER"),
    ("tenant", "PUSHRAIL_TENANT"),
    ("actor", "PUSHRAIL_ACTOR"),
    ("api_key", "PUSHRAIL_API_KEY"),
    ("api_key_file", "PUSHRAIL_API_KEY_FILE"),
    ("ca_file", "PUSHRAIL_CA_FILE"),
];

type Profiles = BTreeMap<String, BTreeMap<String, String>>;

/// Applies the profile that `--profile` or the environment selects. On success, it replaces the process and does not
/// return.
pub fn reexec_with_selected_profile(mut args: Vec<OsString>) -> Result<(), CliError> {
    let named = take_profile_flag(&mut args).or_else(|| std::env::var(VARIABLE).ok());
    let Some(name) = named.filter(|name| !name.is_empty()) else {
        return Ok(());
    };
    let usage_error = |reason: String| CliError::multiline_usage(format!("use profile {name}"), &reason);
    let path = profiles_path().ok_or_else(|| {
        usage_error(
            "cannot locate the profiles file, because neither XDG_CONFIG_HOME nor HOME is set".to_owned(),
        )
    })?;
    let text = std::fs::read_to_string(&path)
        .map_err(|error| usage_error(format!("cannot read {}: {error}", path.display())))?;
    let variables = profile_env_variables(&text, &name)
        .map_err(|reason| usage_error(format!("{}: {reason}", path.display())))?;
    let program = std::env::current_exe().map_err(|error| usage_error(error.to_string()))?;
    let mut command = Command::new(program);
    command.args(args.into_iter().skip(1)).env_remove(VARIABLE);
    // The API key can come from either of two variables. If the user has set either variable, ignore both `api_key` and
    // `api_key_file` in the profile.
    let is_key = |variable: &str| variable.starts_with("PUSHRAIL_API_KEY");
    let has_key = ["PUSHRAIL_API_KEY", "PUSHRAIL_API_KEY_FILE"]
        .iter()
        .any(|variable| std::env::var_os(variable).is_some());
    for (variable, value) in variables {
        if std::env::var_os(variable).is_none() && !(has_key && is_key(variable)) {
            command.env(variable, value);
        }
    }
    Err(usage_error(command.exec().to_string()))
}

fn profiles_path() -> Option<PathBuf> {
    let set = |name| std::env::var_os(name).filter(|value| !value.is_empty());
    let folder = set("XDG_CONFIG_HOME").map(PathBuf::from);
    let folder = folder.or_else(|| Some(PathBuf::from(set("HOME")?).join(".config")))?;
    Some(folder.join("pushrail/profiles.toml"))
}

fn take_profile_flag(args: &mut Vec<OsString>) -> Option<String> {
    let flag = "--profile";
    let at = args.iter().position(|arg| {
        let arg = arg.to_string_lossy();
        arg == flag || arg.starts_with("--profile=")
    })?;
    let argument = args.remove(at).to_string_lossy().into_owned();
    match argument.split_once('=') {
        Some((_, name)) => Some(name.to_owned()),
        None if at < args.len() => Some(args.remove(at).to_string_lossy().into_owned()),
        None => None,
    }
}

fn profile_env_variables(text: &str, name: &str) -> Result<Vec<(&'static str, String)>, String> {
    let profiles: Profiles = toml::from_str(text).map_err(|error| error.to_string())?;
    let profile = profiles.get(name).ok_or_else(|| {
        let names: Vec<&str> = profiles.keys().map(String::as_str).collect();
        format!("profile not found; available profiles: {}", names.join(", "))
    })?;
    let variable = |(key, value): (&String, &String)| {
        let known = KEYS.iter().find(|(known, _)| known == key);
        let (_, variable) = known.ok_or_else(|| {
            let known: Vec<&str> = KEYS.iter().map(|(key, _)| *key).collect();
            format!("{name}.{key}: unknown key; valid keys: {}", known.join(", "))
        })?;
        Ok((*variable, value.clone()))
    };
    profile.iter().map(variable).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn profile_sets_only_known_variables() {
        let text = "[prod]\nserver = \"https://a:1\"\napi_key = \"prk_x\"\n[test]\ncolour = \"red\"\n";

        assert_eq!(
            profile_env_variables(text, "prod").unwrap(),
            [
                ("PUSHRAIL_API_KEY", "prk_x".to_owned()),
                ("PUSHRAIL_SERVER", "https://a:1".to_owned())
            ]
        );
        assert!(
            profile_env_variables(text, "test")
                .unwrap_err()
                .contains("test.colour: unknown")
        );
        assert!(
            profile_env_variables(text, "x")
                .unwrap_err()
                .contains("available profiles: prod, test")
        );
    }

    #[test]
    fn profile_flag_is_extracted_anywhere() {
        for line in ["p --profile prod tenants list", "p tenants list --profile=prod"] {
            let mut args: Vec<OsString> = line.split(' ').map(OsString::from).collect();

            assert_eq!(take_profile_flag(&mut args).as_deref(), Some("prod"), "{line}");
            assert_eq!(args, ["p", "tenants", "list"]);
        }
    }
}
