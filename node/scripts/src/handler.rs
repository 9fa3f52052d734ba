//! Runs a transform that is written as a full program, which defines `handler(webhook)`. This is the form that the
//! webhook service Svix uses.
//!
//! Invariant: each event gets a new runtime, so a program may change its globals and prototypes freely.

use rquickjs::{Coerced, Ctx, Function, Object, Value};

use super::failure::ScriptFailure;
use super::limits::{HEAD_BYTES_MAX, cpu_time_max};
use super::messages::{ScriptEvent, ScriptKind, TransformOutput, TransformTarget};
use super::runtime::{
    EvalError, catch_errors, evaluate, json_output, new_context, parse_payload, payload_text,
    resolve_promise, text_output, to_text,
};
use super::watchdog::with_cpu_limit;

/// Runs a program's top level, and checks that it defines `handler`.
pub(crate) fn check_program(source: &str) -> Result<(), ScriptFailure> {
    new_context(0)?.with(|ctx| {
        with_cpu_limit(cpu_time_max(0), || {
            catch_errors(&ctx, source, || load_handler(&ctx, source).map(drop))
        })
    })
}

/// Runs a program and calls its handler.
pub(crate) fn run_transform(
    source: &str,
    target: &TransformTarget,
    event: &ScriptEvent,
) -> Result<TransformOutput, ScriptFailure> {
    new_context(event.payload.len())?.with(|ctx| {
        let json = catch_errors(&ctx, source, || {
            parse_payload(&ctx, ScriptKind::Transform, &event.payload)
        })?;
        let is_json = json.is_some();
        let call = || {
            let webhook = build_webhook_object(&ctx, target, event, json)?;
            let returned = resolve_promise(load_handler(&ctx, source)?.call((webhook,))?)?.into_object();
            let returned = returned.ok_or(EvalError::Rejected(
                "the handler did not return the webhook object",
            ))?;
            if returned.get::<_, Coerced<bool>>("cancel")?.0 {
                return Ok(TransformOutput {
                    cancel: true,
                    ..TransformOutput::default()
                });
            }
            read_request_overrides(
                &returned,
                target,
                read_returned_payload(&returned, event, is_json)?,
            )
        };
        with_cpu_limit(cpu_time_max(event.payload.len()), || {
            catch_errors(&ctx, source, call)
        })
    })
}

fn load_handler<'js>(ctx: &Ctx<'js>, source: &str) -> Result<Function<'js>, EvalError> {
    const MISSING: &str =
        "the script must be a single expression, or a program that defines a function `handler`";
    // Invariant: a program without the word `handler` never runs, even if it would define the function under a computed
    // name. `adapters/src/secret_exposure.rs` relies on this to detect the transforms that can send secrets to another
    // URL.
    if !source.contains("handler") {
        return Err(EvalError::Rejected(MISSING));
    }
    let handler = evaluate(ctx, "", source, ";typeof handler === 'function' && handler")?;
    handler.into_function().ok_or(EvalError::Rejected(MISSING))
}

fn build_webhook_object<'js>(
    ctx: &Ctx<'js>,
    target: &TransformTarget,
    event: &ScriptEvent,
    json: Option<Value<'js>>,
) -> rquickjs::Result<Object<'js>> {
    let webhook = Object::new(ctx.clone())?;
    webhook.set(
        "payload",
        json.map_or_else(|| payload_text(ctx, &event.payload), Ok)?,
    )?;
    webhook.set("url", &target.url)?;
    webhook.set("method", &target.method)?;
    webhook.set("eventType", &event.event_type)?;
    webhook.set("cancel", false)?;
    for name in ["headers", "env", "transformationsParams"] {
        webhook.set(name, Object::new(ctx.clone())?)?;
    }
    webhook.set("id", &event.id)?;
    webhook.set("time", &event.time)?;
    webhook.set("attributes", event.attributes.clone())?;
    Ok(webhook)
}

fn read_returned_payload(
    returned: &Object<'_>,
    event: &ScriptEvent,
    is_json: bool,
) -> Result<TransformOutput, EvalError> {
    if let Some(raw) = returned.get::<_, Option<rquickjs::String<'_>>>("rawPayload")? {
        return text_output(raw.into_value(), &event.content_type);
    }
    let payload: Value<'_> = returned.get("payload")?;
    if is_json || !payload.is_string() {
        return json_output(payload);
    }
    let mut output = text_output(payload, &event.content_type)?;
    // If the script did not change the payload, send the original bytes. The script saw the payload as a string, and
    // that conversion loses data if the payload is binary.
    if output.body == String::from_utf8_lossy(&event.payload).as_bytes() {
        output.body = event.payload.clone();
    }
    Ok(output)
}

fn read_request_overrides(
    returned: &Object<'_>,
    target: &TransformTarget,
    mut output: TransformOutput,
) -> Result<TransformOutput, EvalError> {
    let url: Option<String> = returned.get("url")?;
    output.url = url.filter(|url| *url != target.url).unwrap_or_default();
    let method: Option<String> = returned.get("method")?;
    let method = method.filter(|method| !method.eq_ignore_ascii_case(&target.method));
    output.method = method.unwrap_or_default().to_ascii_uppercase();
    let Some(headers) = returned.get::<_, Option<Object<'_>>>("headers")? else {
        return Ok(output);
    };
    for header in headers.props::<rquickjs::String<'_>, Option<Value<'_>>>() {
        if let (name, Some(value)) = header? {
            output
                .headers
                .insert(name.to_string()?.to_ascii_lowercase(), to_text(value)?);
            // Stop copying once the headers exceed their size limit. `validate` then reports the error. Without this
            // check, a script could exhaust the memory: many headers can share one large JavaScript string, and the
            // engine's memory limit does not cover the copies made here.
            if output.headers.values().map(String::len).sum::<usize>() > HEAD_BYTES_MAX {
                break;
            }
        }
    }
    if let Some(content_type) = output.headers.remove("content-type") {
        output.content_type = content_type;
    }
    Ok(output)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rejects_program_that_hides_handler_name() {
        let loads = |source: &str| {
            new_context(0)
                .unwrap()
                .with(|ctx| load_handler(&ctx, source).is_ok())
        };

        for source in [
            "globalThis['hand' + 'ler'] = w => w;",
            r"function h\u0061ndler(w) { return w }",
        ] {
            assert!(!loads(source), "{source}");
            assert!(loads(&format!("/* handler */ {source}")), "{source}");
        }
    }
}
