//! Compiles the `.proto` files without protoc. Generates the Rust types and services, and the descriptor set that gRPC
//! reflection and the compatibility test use. The descriptor set omits comments, so that editing a comment does not
//! change it. The comments are written to a separate file, from which `/openapi.json` takes its descriptions.
#![allow(
    clippy::print_stdout,
    reason = "build scripts send instructions to cargo on stdout"
)]

use std::path::PathBuf;
use std::{env, fs};

use prost_types::{DescriptorProto, EnumDescriptorProto, FileDescriptorProto, FileDescriptorSet};

const FILES: &[&str] = &[
    "google/api/http.proto",
    "google/api/annotations.proto",
    "pushrail/v1/json.proto",
    "pushrail/v1/access.proto",
    "pushrail/v1/types.proto",
    "pushrail/v1/publisher.proto",
    "pushrail/v1/previews.proto",
    "pushrail/v1/tenants.proto",
    "pushrail/v1/destinations.proto",
    "pushrail/v1/routes.proto",
    "pushrail/v1/event_types.proto",
    "pushrail/v1/events.proto",
    "pushrail/v1/deliveries.proto",
    "pushrail/v1/attempts.proto",
    "pushrail/v1/dead_letters.proto",
    "pushrail/v1/changes.proto",
    "pushrail/v1/kinds.proto",
    "pushrail/v1/cluster.proto",
    "pushrail/v1/nodes.proto",
    "pushrail/v1/portal.proto",
    "pushrail/v1/emails.proto",
    "pushrail/v1/issuer.proto",
    "pushrail/v1/api_keys.proto",
    "pushrail/v1/stats.proto",
    "pushrail/v1/maintenance.proto",
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    println!("cargo:rerun-if-changed=proto");
    // Encode the descriptor set with protox, because prost would drop the API's custom options.
    let mut bare = protox::Compiler::new(["proto"])?;
    bare.include_imports(true).include_source_info(false);
    let descriptor = bare.open_files(FILES)?.encode_file_descriptor_set();
    let out = PathBuf::from(env::var("OUT_DIR")?);
    fs::write(out.join("descriptor.bin"), descriptor)?;

    let files = protox::compile(FILES, ["proto"])?;
    fs::write(out.join("comments.txt"), extract_comments(&files))?;

    let mut config = prost_build::Config::new();
    config.enable_type_names();
    tonic_prost_build::configure()
        .bytes(".")
        // Generate ordered maps, so that equal messages encode to equal bytes.
        .btree_map(".")
        .extern_path(".google.rpc", "::tonic_types::pb")
        .emit_rerun_if_changed(false)
        .compile_fds_with_config(files, config)?;
    Ok(())
}

/// Returns one line for each commented element of the API: its full name, a tab, and its comment.
fn extract_comments(files: &FileDescriptorSet) -> String {
    let own = files.file.iter().filter(|file| file.package() == "pushrail.v1");
    let located = own.flat_map(|file| {
        let locations = file.source_code_info.iter().flat_map(|info| &info.location);
        locations.map(move |location| (file, location))
    });
    let lines = located.filter_map(|(file, location)| {
        let comment = location.leading_comments.as_deref()?;
        let comment = comment.split_whitespace().collect::<Vec<_>>().join(" ");
        let name = element_name(file, &location.path)?;
        Some(format!("{}.{name}\t{comment}\n", file.package()))
    });
    lines.collect()
}

/// Returns the name of the `.proto` element, such as a message or a field, that `path` points to. `path` is a source
/// location as defined in `descriptor.proto`: a list of field numbers and indexes.
fn element_name(file: &FileDescriptorProto, path: &[i32]) -> Option<String> {
    let (&[kind, at], rest) = path.split_first_chunk::<2>()?;
    let at = usize::try_from(at).ok()?;
    match (kind, rest) {
        (4, rest) => name_in_message(file.message_type.get(at)?, rest),
        (5, rest) => name_in_enum(file.enum_type.get(at)?, rest),
        (6, &[2, method]) => {
            let service = file.service.get(at)?;
            let method = service.method.get(usize::try_from(method).ok()?)?;
            Some(format!("{}.{}", service.name(), method.name()))
        }
        _ => None,
    }
}

fn name_in_message(message: &DescriptorProto, path: &[i32]) -> Option<String> {
    let inside = match path {
        [] => return Some(message.name().to_owned()),
        [2, field] => message
            .field
            .get(usize::try_from(*field).ok()?)?
            .name()
            .to_owned(),
        [3, nested, rest @ ..] => {
            name_in_message(message.nested_type.get(usize::try_from(*nested).ok()?)?, rest)?
        }
        [4, descriptor, rest @ ..] => {
            name_in_enum(message.enum_type.get(usize::try_from(*descriptor).ok()?)?, rest)?
        }
        _ => return None,
    };
    Some(format!("{}.{inside}", message.name()))
}

fn name_in_enum(descriptor: &EnumDescriptorProto, path: &[i32]) -> Option<String> {
    match path {
        [] => Some(descriptor.name().to_owned()),
        [2, value] => {
            let value = descriptor.value.get(usize::try_from(*value).ok()?)?;
            Some(format!("{}.{}", descriptor.name(), value.name()))
        }
        _ => None,
    }
}
