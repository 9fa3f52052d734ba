//! Fuzzes the code that parses requests: URL paths, query strings, JSON bodies, files with one event per line, and the
//! tenant fields of encoded protobuf requests.

use hyper::header::{HOST, HeaderValue, ORIGIN};
use hyper::{HeaderMap, Uri};
use prost::Message as _;
use prost_reflect::{DynamicMessage, FieldDescriptor, Kind, MessageDescriptor, ReflectMessage as _, Value};
use pushrail_fuzzer::{FuzzRng, Fuzzer, json_nested_in_strings, without_memory_tracking};
use pushrail_model::limits;
use serde_json::{Map, Value as Json, json};
use url::form_urlencoded;

use crate::event_lines::{self, Defaults};
use crate::http::{Found, bindings, find};
use crate::json::read;
use crate::{access, origin, v1};

const MIB: usize = 1024 * 1024;

/// Generates valid JSON for a protobuf message, with a random subset of the message's fields.
fn random_message(descriptor: &MessageDescriptor, random: &mut FuzzRng) -> Json {
    match descriptor.full_name() {
        "google.protobuf.Timestamp" => return json!("2026-03-01T09:30:00.5+01:00"),
        "google.protobuf.Duration" => return json!("1.5s"),
        _ => {}
    }
    let mut fields: Vec<FieldDescriptor> = descriptor.fields().collect();
    match crate::json::sole_oneof(descriptor) {
        Some(_) => fields = vec![random.pick(&fields).clone()],
        None => fields.retain(|_| !random.one_in(3)),
    }
    let members = fields
        .iter()
        .map(|item| (item.name().to_owned(), random_field(item, random)));
    Json::Object(members.collect())
}

fn random_field(field: &FieldDescriptor, random: &mut FuzzRng) -> Json {
    let kind = field.kind();
    match kind.as_message().filter(|_| field.is_map()) {
        Some(entry) => json!({ "1": random_value(&entry.map_entry_value_field().kind(), random) }),
        None if field.is_list() => json!([random_value(&kind, random), random_value(&kind, random)]),
        None => random_value(&kind, random),
    }
}

fn random_value(kind: &Kind, random: &mut FuzzRng) -> Json {
    if let Some(descriptor) = kind.as_message() {
        random_message(descriptor, random)
    } else if let Some(choice) = kind.as_enum() {
        json!(random.pick(&choice.values().collect::<Vec<_>>()).name())
    } else if matches!(kind, Kind::String | Kind::Bytes) {
        json!(random.pick(&["acme", "globex", "", r#"{"url":["x"]}"#]))
    } else if *kind == Kind::Bool {
        json!(true)
    } else {
        json!(random.below(1000))
    }
}

/// Writes JSON as query parameters.
fn append_query_parameters(name: &str, json: &Json, query: &mut Vec<String>) {
    if let Some(object) = json.as_object() {
        for (member, json) in object {
            append_query_parameters(format!("{name}.{member}").trim_start_matches('.'), json, query);
        }
    } else if let Some(array) = json.as_array() {
        array
            .iter()
            .for_each(|json| append_query_parameters(name, json, query));
    } else {
        query.push(format!(
            "{name}={}",
            json.as_str().map_or(json.to_string(), str::to_owned)
        ));
    }
}

#[test]
fn parses_any_path_and_query_within_limits() {
    let samples = [
        "GET /v1/kinds?a.b=1",
        "GET /v1/tenants/acme/destinations?labels[team]=pay&labels.tier=1&page_size=5",
        "GET /v1/tenants/a%2Eb/events?event_types=a&event_types=b&consistency.at_least=x",
    ];
    let generate = |random: &mut FuzzRng| {
        let binding = random.pick(bindings());
        let mut query = Vec::new();
        append_query_parameters("", &random_message(&binding.input(), random), &mut query);
        let path = binding.path.replace(['{', '}'], "");
        format!("{} {path}?{}", binding.method, query.join("&")).into_bytes()
    };

    let fuzzer = Fuzzer::new(samples).with_generator(generate).with_cases(2000);
    fuzzer.with_memory_limit(6 * MIB, 80).run_text(|line| {
        let (method, target) = line.split_once(' ').unwrap_or(("GET", line));
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        if let Found::Method(binding, fields) = find(method, path) {
            let query: Vec<_> = form_urlencoded::parse(query.as_bytes()).into_owned().collect();
            if let Ok(request) = binding.request(Map::new(), &query, fields) {
                without_memory_tracking(|| drop(DynamicMessage::decode(binding.input(), request).unwrap()));
            }
        }
    });
}

#[test]
fn json_parser_matches_serde_json() {
    let samples = [
        r#"{"a":[1,-2,3.5e1,true,null,{"":"\u00e9\n"}],"b":{},"b":18446744073709551615}"#.to_owned(),
        "[{},[]]".to_owned(),
        json_nested_in_strings(1),
        json_nested_in_strings(200),
    ];

    Fuzzer::new(samples)
        .with_cases(400)
        .with_memory_limit(MIB, 160)
        .run(|input| {
            let parsed = pushrail_model::json::parse(input);
            let length = pushrail_model::json::count_top_level_items(input);
            if let Ok(Json::Array(array)) = &parsed {
                assert_eq!(array.len(), length);
            }
            if !input.contains(&b'$') {
                without_memory_tracking(|| {
                    assert_eq!(parsed.ok(), serde_json::from_slice::<Json>(input).ok())
                });
            }
        });
}

#[test]
fn converts_any_body_within_limits() {
    let samples = [
        r#"pushrail.v1.PublishBatchRequest {"events":[{},{"payload":{"base64":"AAE="},"attributes":{"a":"b"}}]}"#,
        r#"pushrail.v1.UpdateDestinationRequest {"settings":{"a":[{"b":1}]},"labels":null,"retry":null}"#,
    ];
    let generate = |random: &mut FuzzRng| {
        let input = random.pick(bindings()).input();
        format!("{} {}", input.full_name(), random_message(&input, random)).into_bytes()
    };

    let fuzzer = Fuzzer::new(samples).with_generator(generate).with_cases(2000);
    fuzzer
        .with_bytes_max(32 * 1024)
        .with_memory_limit(MIB, 200)
        .run_text(|line| {
            let (name, body) = line.split_once(' ').unwrap_or_default();
            if let (Some(input), Ok(body)) =
                (crate::json::descriptor(name), pushrail_model::json::parse(body))
                && let Ok(message) = read::message(&input, &body)
            {
                DynamicMessage::decode(input, message.encode_to_vec().as_slice()).unwrap();
            }
        });
}

#[test]
fn renders_any_stored_settings_within_limits() {
    let samples = [
        r#"{"url":"x","headers":{"a":["b"]}}"#.to_owned(),
        json_nested_in_strings(200),
    ];

    Fuzzer::new(samples)
        .with_cases(200)
        .with_memory_limit(MIB, 160)
        .run_text(|settings| {
            let destination = v1::Destination {
                settings: settings.to_owned(),
                ..v1::Destination::default()
            };
            assert!(crate::json::of(&destination).to_string().contains("settings"));
        });
}

/// Converting JSON to a message recurses once for each nested message. The request types must therefore have a bounded
/// nesting depth.
#[test]
fn request_depth_is_below_query_limit() {
    fn assert_depth(message: &MessageDescriptor, depth: usize) {
        assert!(depth < limits::QUERY_NAME_PARTS_MAX, "{}", message.full_name());
        for field in message.fields() {
            field
                .kind()
                .as_message()
                .inspect(|inner| assert_depth(inner, depth + 1));
        }
    }

    for binding in bindings() {
        assert_depth(&binding.input(), 1);
    }
}

/// Returns the tenants that a service finds in a decoded request.
fn decoded_tenants(request: &DynamicMessage) -> Vec<String> {
    let tenant = |message: &DynamicMessage| Some(message.get_field_by_name("tenant")?.as_str()?.to_owned());
    if let Some(tenant) = tenant(request) {
        return vec![tenant];
    }
    let fields = request.descriptor().fields().collect::<Vec<_>>();
    let values = fields.iter().map(|field| request.get_field(field).into_owned());
    let values = values.flat_map(|value| value.as_list().map_or(vec![value.clone()], <[Value]>::to_vec));
    values.filter_map(|value| tenant(value.as_message()?)).collect()
}

/// Returns whether the encoded message has a map field with the wrong wire type. The generated decoders that the
/// services use reject such a message, but `DynamicMessage` decodes it anyway.
fn has_misframed_map(descriptor: &prost_reflect::MessageDescriptor, mut message: &[u8]) -> bool {
    use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};

    while let Ok((number, wire_type)) = decode_key(&mut message) {
        let field = descriptor.get_field(number);
        let mut value = message;
        if wire_type != WireType::LengthDelimited && field.as_ref().is_some_and(|field| field.is_map()) {
            return true;
        }
        skip_field(wire_type, number, &mut message, DecodeContext::default()).unwrap();
        if let Some(inner) = field.and_then(|field| field.kind().as_message().cloned()) {
            let length = usize::try_from(decode_varint(&mut value).unwrap()).unwrap();
            if has_misframed_map(&inner, &value[..length]) {
                return true;
            }
        }
    }
    false
}

#[test]
fn tenant_scan_finds_all_decoded_tenants() {
    // Each input is one byte that selects the method, followed by an encoded request for that method.
    let encoded = |index: usize, random: &mut FuzzRng| {
        let input = bindings()[index].input();
        read::message(&input, &random_message(&input, random))
            .unwrap()
            .encode_to_vec()
    };
    let generate = |random: &mut FuzzRng| {
        let index = random.below(bindings().len());
        // Concatenate two requests. Protobuf merges them into one, in which fields can occur twice.
        let first = encoded(index, random);
        let second = encoded(index, random);
        [vec![u8::try_from(index).unwrap()], first, second].concat()
    };
    let index_of = |name: &str| {
        bindings()
            .iter()
            .position(|item| item.descriptor.name() == name)
            .unwrap()
    };
    let sample = |name: &str, bytes: &[u8]| [&[u8::try_from(index_of(name)).unwrap()], bytes].concat();
    let samples = [
        sample("PublishBatch", b"\n\x06\n\x04acme\n\0\n\0\n\x08\n\x06globex"),
        sample("Publish", b"\n\x06\n\x04acme\x7b\n\x01x\x7c\n\x03\n\x01y"),
    ];

    let fuzzer = Fuzzer::new(samples).with_generator(generate).with_cases(2000);
    fuzzer
        .with_bytes_max(32 * 1024)
        .with_memory_limit(64 * 1024, 16)
        .run(|input| {
            let Some((index, request)) = input.split_first() else {
                return;
            };
            let binding = &bindings()[usize::from(*index) % bindings().len()];
            let found = access::method(&binding.grpc_path).unwrap().tenants(request);
            without_memory_tracking(|| {
                if let Ok(decoded) = DynamicMessage::decode(binding.input(), request)
                    && !has_misframed_map(&binding.input(), request)
                {
                    let found = found
                        .as_ref()
                        .expect("the tenant scan must accept every request that decodes");
                    for tenant in decoded_tenants(&decoded) {
                        assert!(
                            found.contains(&tenant),
                            "the tenant scan found {found:?}, but missed {tenant:?}"
                        );
                    }
                }
            });
        });
}

#[test]
fn parses_any_event_lines_within_limits() {
    let samples = [
        "{\"type\":\"a\",\"data\":{\"n\":[1.10]}}\n\n{\"type\":\"b\",\"base64\":\"AAE=\",\"tenant\":\"x\"}\n",
        r#"[{"type":"a","text":"x","attributes":{"k":"v","l":"w"},"time":"2026-03-01T09:30:00Z"},{"type":"b","data":null}]"#,
    ];
    let defaults = Defaults {
        tenant: Some("acme"),
        content_type: "application/json",
        key: Some("key"),
    };

    Fuzzer::new(samples)
        .with_memory_limit(64 * 1024, 80)
        .run_text(|text| {
            if let Ok(batch) = event_lines::read(text, defaults) {
                assert!(batch.events.is_sorted_by(|item, next| item.number < next.number));
                assert!(batch.events.last().unwrap().line <= text.lines().count());
            }
        });
}

#[test]
fn checks_any_host_and_origin_within_limits() {
    let samples = [
        "localhost:7402 http://localhost:7402",
        "[::1]:80 https://xn--bcher-kva.example",
    ];

    Fuzzer::new(samples)
        .with_cases(500)
        .with_memory_limit(128 * 1024, 6)
        .run_text(|text| {
            let (host, origin) = text.split_once(' ').unwrap_or((text, text));
            let headers = [(HOST, host), (ORIGIN, origin)].into_iter();
            let headers =
                headers.filter_map(|(name, value)| Some((name, HeaderValue::from_str(value).ok()?)));
            origin::check(&headers.collect::<HeaderMap>(), &Uri::from_static("/"), true).ok();
        });
}
