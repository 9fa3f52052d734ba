//! Scripts, configuration and programs that were written against a released version still work.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use harness::process::pushrail_binary;
use harness::released::{RELEASES, data_format, unpack_data};
use prost::Message as _;
use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorSet};
use serde_json::Value;

#[test]
fn released_commands_and_flags_still_exist() {
    for release in RELEASES {
        let release_dir = tempfile::tempdir().unwrap();
        unpack_data(release, release_dir.path());
        let known = fs::read_to_string(release_dir.path().join("cli.txt")).unwrap();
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
                .split(|character: char| !character.is_ascii_alphanumeric() && character != '-')
                .filter_map(|word| word.strip_prefix("--"))
                .collect();
            for flag in flags {
                assert!(offered.contains(&flag), "`{command} --{flag}` is gone");
            }
        }
    }
}

#[test]
fn released_configuration_is_accepted() {
    for release in RELEASES {
        let release_dir = tempfile::tempdir().unwrap();
        unpack_data(release, release_dir.path());
        let file = release_dir.path().join("node.toml");
        let checked = Command::new(pushrail_binary())
            .args(["config", "check", "--config"])
            .arg(&file)
            .output()
            .unwrap();

        let stderr = String::from_utf8_lossy(&checked.stderr);
        assert!(checked.status.success(), "{stderr}");
    }
}

#[test]
fn grpc_api_is_backward_compatible() {
    let now = descriptor_items(pushrail_api::FILE_DESCRIPTOR_SET);
    for release in RELEASES {
        let release_dir = tempfile::tempdir().unwrap();
        unpack_data(release, release_dir.path());
        let released = fs::read(release_dir.path().join("descriptor.bin")).unwrap();
        for (name, part) in descriptor_items(&released) {
            assert_eq!(now.get(&name), Some(&part), "{name}");
        }
    }
}

/// Returns each field, enum value and method of a protobuf descriptor, keyed by its full name. Each entry lists the
/// properties that callers depend on.
fn descriptor_items(descriptor: &[u8]) -> BTreeMap<String, String> {
    let mut parts = BTreeMap::new();
    for file in FileDescriptorSet::decode(descriptor).unwrap().file {
        let package = file.package().to_owned();
        for message in &file.message_type {
            collect_message_items(&package, message, &mut parts);
        }
        for choice in &file.enum_type {
            collect_enum_items(&package, choice, &mut parts);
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

fn collect_message_items(outer: &str, message: &DescriptorProto, parts: &mut BTreeMap<String, String>) {
    let name = format!("{outer}.{}", message.name());
    for field in &message.field {
        let kind = (field.number(), field.label(), field.r#type(), field.type_name());
        parts.insert(format!("{name}.{}", field.name()), format!("{kind:?}"));
    }
    for nested in &message.nested_type {
        collect_message_items(&name, nested, parts);
    }
    for choice in &message.enum_type {
        collect_enum_items(&name, choice, parts);
    }
}

fn collect_enum_items(outer: &str, choice: &EnumDescriptorProto, parts: &mut BTreeMap<String, String>) {
    for value in &choice.value {
        let name = format!("{outer}.{}.{}", choice.name(), value.name());
        parts.insert(name, value.number().to_string());
    }
}

#[test]
fn release_fixtures_are_complete() {
    for release in RELEASES {
        let release_dir = tempfile::tempdir().unwrap();
        unpack_data(release, release_dir.path());
        let exists = |name: &str| Path::exists(&release_dir.path().join(name));
        assert!(["1", "2", "3", "keys"].into_iter().all(exists), "{release}");
    }
}

#[test]
fn http_api_is_backward_compatible() {
    // The first release had no HTTP API.
    for release in RELEASES.into_iter().filter(|release| data_format(release) >= 2) {
        let release_dir = tempfile::tempdir().unwrap();
        unpack_data(release, release_dir.path());

        let released = openapi_items(&fs::read_to_string(release_dir.path().join("openapi.json")).unwrap());
        let now = openapi_items(pushrail_api::openapi::text());

        assert!(released.len() > 500, "{released:?}");
        assert_eq!(
            released.difference(&now).collect::<Vec<_>>(),
            [""; 0],
            "{release}"
        );
    }
}

/// Lists the operations, parameters, fields and enum values of an OpenAPI document.
fn openapi_items(document: &str) -> BTreeSet<String> {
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
