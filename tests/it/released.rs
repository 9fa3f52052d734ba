//! Scripts, configuration and programs that were written against a released version still work.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use harness::process::pushrail_binary;
use harness::released::{RELEASES, data_format, unpack};
use prost::Message as _;
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorSet};
use serde_json::Value;

#[test]
fn every_command_and_flag_of_a_release_is_known() {
    for release in RELEASES {
        let kept = tempfile::tempdir().unwrap();
        unpack(release, kept.path());
        let known = fs::read_to_string(kept.path().join("cli.txt")).unwrap();
        let mut flags: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for line in known.lines() {
            match line.split_once("--") {
                Some((command, flag)) => flags.entry(command.trim_end()).or_default().push(flag),
                None => drop(flags.entry(line).or_default()),
            }
        }
        for (command, flags) in flags {
            let mut help = Command::new(pushrail_binary());
            let help = help
                .args(command.split_whitespace())
                .arg("--help")
                .output()
                .unwrap();
            assert!(help.status.success(), "`{command}` is gone");
            let text = String::from_utf8(help.stdout).unwrap();
            let offered: Vec<&str> = text
                .split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-')
                .filter_map(|word| word.strip_prefix("--"))
                .collect();
            for flag in flags {
                assert!(offered.contains(&flag), "`{command} --{flag}` is gone");
            }
        }
    }
}

#[test]
fn the_configuration_of_a_release_is_taken() {
    for release in RELEASES {
        let kept = tempfile::tempdir().unwrap();
        unpack(release, kept.path());
        let file = kept.path().join("node.toml");
        let checked = Command::new(pushrail_binary())
            .args(["config", "check", "--config"])
            .arg(&file)
            .output()
            .unwrap();

        let said = String::from_utf8_lossy(&checked.stderr);
        assert!(checked.status.success(), "{said}");
    }
}

#[test]
fn nothing_of_a_released_api_is_gone_or_means_something_else() {
    let now = parts(pushrail_api::FILE_DESCRIPTOR_SET);
    for release in RELEASES {
        let kept = tempfile::tempdir().unwrap();
        unpack(release, kept.path());
        let then = fs::read(kept.path().join("descriptor.bin")).unwrap();
        for (name, part) in parts(&then) {
            assert_eq!(now.get(&name), Some(&part), "{name}");
        }
    }
}

/// Returns each field, enum value and method of a protobuf descriptor, keyed by its full name. Each entry lists the
/// properties that callers depend on.
fn parts(descriptor: &[u8]) -> BTreeMap<String, String> {
    let mut parts = BTreeMap::new();
    for file in FileDescriptorSet::decode(descriptor).unwrap().file {
        let package = file.package().to_owned();
        for message in &file.message_type {
            of_message(&package, message, &mut parts);
        }
        for choice in &file.enum_type {
            of_enum(&package, choice, &mut parts);
        }
        for service in &file.service {
            for method in &service.method {
                let name = format!("{package}.{}.{}", service.name(), method.name());
                let kind = (
                    method.input_type(),
                    method.output_type(),
                    method.client_streaming(),
                    method.server_streaming(),
                );
                parts.insert(name, format!("{kind:?}"));
            }
        }
    }
    parts
}

fn of_message(outer: &str, message: &DescriptorProto, parts: &mut BTreeMap<String, String>) {
    let name = format!("{outer}.{}", message.name());
    for field in &message.field {
        let kind = (field.number(), field.label(), field.r#type(), field.type_name());
        parts.insert(format!("{name}.{}", field.name()), format!("{kind:?}"));
    }
    for nested in &message.nested_type {
        of_message(&name, nested, parts);
    }
    for choice in &message.enum_type {
        of_enum(&name, choice, parts);
    }
}

fn of_enum(outer: &str, choice: &EnumDescriptorProto, parts: &mut BTreeMap<String, String>) {
    for value in &choice.value {
        let name = format!("{outer}.{}.{}", choice.name(), value.name());
        parts.insert(name, value.number().to_string());
    }
}

#[test]
fn what_is_kept_of_a_release_is_whole() {
    for release in RELEASES {
        let kept = tempfile::tempdir().unwrap();
        unpack(release, kept.path());
        let there = |name: &str| Path::exists(&kept.path().join(name));
        assert!(["1", "2", "3", "keys"].into_iter().all(there), "{release}");
    }
}

#[test]
fn every_released_http_operation_and_field_is_still_documented() {
    // The first release had no HTTP API.
    for release in RELEASES.into_iter().filter(|release| data_format(release) >= 2) {
        let kept = tempfile::tempdir().unwrap();
        unpack(release, kept.path());

        let then = http_parts(&fs::read_to_string(kept.path().join("openapi.json")).unwrap());
        let now = http_parts(pushrail_api::openapi::text());

        assert!(then.len() > 500, "{then:?}");
        assert_eq!(then.difference(&now).collect::<Vec<_>>(), [""; 0], "{release}");
    }
}

/// Lists the operations, parameters, fields and enum values of an OpenAPI document.
fn http_parts(document: &str) -> BTreeSet<String> {
    let document: Value = serde_json::from_str(document).unwrap();
    let entries = |value: &Value| value.as_object().cloned().unwrap_or_default();
    let items = |value: &Value| value.as_array().cloned().unwrap_or_default();
    let mut parts = BTreeSet::new();
    for (path, methods) in entries(&document["paths"]) {
        for (method, operation) in entries(&methods) {
            parts.insert(format!("{method} {path}"));
            let parameters = items(&operation["parameters"]).into_iter();
            parts.extend(parameters.map(|parameter| format!("{method} {path} {}", parameter["name"])));
        }
    }
    for (name, schema) in entries(&document["components"]["schemas"]) {
        parts.extend(
            entries(&schema["properties"])
                .keys()
                .map(|field| format!("{name}.{field}")),
        );
        parts.extend(
            items(&schema["enum"])
                .iter()
                .map(|value| format!("{name}={value}")),
        );
    }
    parts
}
