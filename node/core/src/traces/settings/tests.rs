//! Tests the variables' defaults, their precedence and their error messages.

use pushrail_fuzzer::Fuzzer;

use super::*;

/// Reads lines of `NAME=VALUE`. `~` stands for `OTEL_EXPORTER_OTLP_`.
fn parse_env(lines: &str) -> Result<Option<ExportSettings>, TracesError> {
    let pairs = lines.lines().filter_map(|line| line.split_once('='));
    ExportSettings::from_variables(
        pairs.map(|(name, value)| (name.replacen('~', "OTEL_EXPORTER_OTLP_", 1).into(), value.into())),
    )
}

#[test]
fn export_needs_endpoint_or_exporter() {
    for off in [
        "",
        "OTEL_SERVICE_NAME=shop\n~PROTOCOL=unknown",
        "~ENDPOINT=",
        "~METRICS_ENDPOINT=http://collector",
        "~ENDPOINT=http://collector\nOTEL_SDK_DISABLED=True",
        "~ENDPOINT=http://collector\nOTEL_TRACES_EXPORTER=none",
    ] {
        assert!(parse_env(off).unwrap().is_none(), "{off}");
    }
}

#[test]
fn endpoint_follows_otlp_spec() {
    for (lines, url) in [
        ("OTEL_TRACES_EXPORTER=otlp", "http://localhost:4318/v1/traces"),
        (
            "OTEL_TRACES_EXPORTER=otlp\n~PROTOCOL=grpc",
            "http://localhost:4317/",
        ),
        ("~ENDPOINT=https://a/otlp/", "https://a/otlp/v1/traces"),
        ("~ENDPOINT=https://a\n~TRACES_ENDPOINT=http://b/x", "http://b/x"),
        ("~ENDPOINT=https://a\n~TRACES_ENDPOINT=", "https://a/v1/traces"),
        ("~ENDPOINT=a:4317\n~TRACES_PROTOCOL=grpc", "https://a:4317/"),
        (
            "~ENDPOINT=a:4317\n~PROTOCOL=grpc\n~INSECURE=true",
            "http://a:4317/",
        ),
    ] {
        assert_eq!(parse_env(lines).unwrap().unwrap().endpoint.as_str(), url);
    }
}

#[test]
fn error_names_variable_and_hides_secrets() {
    for (line, expected) in [
        ("OTEL_SDK_DISABLED=1", "one of true, false, got `1`"),
        ("OTEL_TRACES_EXPORTER=zipkin", "one of otlp, none, got `zipkin`"),
        ("~TRACES_ENDPOINT=collector:4318/hunter2", "an http or https URL"),
        ("~TRACES_ENDPOINT=https://me:hunter2@collector", "credentials"),
        (
            "~PROTOCOL=http/json",
            "one of http/protobuf, grpc, got `http/json`",
        ),
        ("~HEADERS=a=1,Bearer hunter2", "entry 2"),
        ("~HEADERS=key=hunter2%0A", "entry 1"),
        ("~COMPRESSION=zstd", "one of gzip, none"),
        ("~TIMEOUT=10s", "from 1 to 600000, got `10s`"),
        ("~CERTIFICATE=/missing/hunter2", "a readable file"),
        ("~CERTIFICATE=/dev/null", "PEM format"),
        ("OTEL_RESOURCE_ATTRIBUTES=a=%ff", "entry 1"),
        ("OTEL_TRACES_SAMPLER=xray", "parentbased_always_on"),
        ("OTEL_TRACES_SAMPLER_ARG=NaN", "from 0 to 1"),
        ("OTEL_BSP_MAX_QUEUE_SIZE=0", "from 1 to 262144"),
    ] {
        let lines = format!("~ENDPOINT=http://collector\nOTEL_TRACES_SAMPLER=traceidratio\n{line}");

        let error = parse_env(&lines).err().unwrap().to_string();

        let name = line
            .split('=')
            .next()
            .unwrap()
            .replace('~', "OTEL_EXPORTER_OTLP_");
        assert!(error.starts_with(&name) && error.contains(expected), "{error}");
        assert!(!error.contains("hunter2"), "{error}");
    }
}

#[test]
fn parses_any_variables_within_limits() {
    let sample = "~ENDPOINT=https://a:1/b?c\n~PROTOCOL=http/protobuf\n~HEADERS=a=b%20c,d=e\n~TIMEOUT=5\n\
                  OTEL_RESOURCE_ATTRIBUTES=a=b\nOTEL_TRACES_SAMPLER=traceidratio\nOTEL_TRACES_SAMPLER_ARG=0.5\n\
                  OTEL_BSP_MAX_QUEUE_SIZE=7";

    Fuzzer::new([sample])
        .with_memory_limit(256 * 1024, 128)
        .run_text(|text| {
            if let Ok(Some(settings)) = parse_env(text) {
                assert!((1..=settings.batching.queue_max).contains(&settings.batching.batch_max));
            }
        });
}
