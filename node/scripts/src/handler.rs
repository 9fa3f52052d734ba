//! Runs a transform that is written as a full program, which defines `handler(webhook)`. This is the form that the
//! webhook service Svix uses.
//!
//! Invariant: each event gets a new runtime, so a program may change its globals and prototypes freely.

use rquickjs::{Coerced, Ctx, Function, Object, Value};

use super::failure::Failure;
use super::limits::{HEAD_BYTES_MAX, cpu_time_max};
use super::messages::{Output, ScriptEvent, ScriptKind, Target};
use super::runtime::{
    Stop, attempt, evaluate, json_output, new_context, parse, payload_text, resolve, text_output, to_text,
};
use super::watchdog::within;

/// Runs a program's top level, and checks that it defines `handler`.
pub(crate) fn check(source: &str) -> Result<(), Failure> {
    new_context(0)?.with(|ctx| {
        within(cpu_time_max(0), || {
            attempt(&ctx, source, || load(&ctx, source).map(drop))
        })
    })
}

/// Runs a program and calls its handler.
pub(crate) fn transform(source: &str, target: &Target, event: &ScriptEvent) -> Result<Output, Failure> {
    new_context(event.payload.len())?.with(|ctx| {
        let json = attempt(&ctx, source, || {
            parse(&ctx, ScriptKind::Transform, &event.payload)
        })?;
        let is_json = json.is_some();
        let call = || {
            let webhook = webhook(&ctx, target, event, json)?;
            let returned = resolve(load(&ctx, source)?.call((webhook,))?)?.into_object();
            let returned = returned.ok_or(Stop::Refused("the handler did not return the webhook object"))?;
            if returned.get::<_, Coerced<bool>>("cancel")?.0 {
                return Ok(Output {
                    cancel: true,
                    ..Output::default()
                });
            }
            read_head(&returned, target, read_body(&returned, event, is_json)?)
        };
        within(cpu_time_max(event.payload.len()), || attempt(&ctx, source, call))
    })
}

fn load<'js>(ctx: &Ctx<'js>, source: &str) -> Result<Function<'js>, Stop> {
    const MISSING: &str =
        "the script must be a single expression, or a program that defines a function `handler`";
    // Invariant: a program without the word `handler` never runs, even if it would define the function under a computed
    // name. `adapters/src/redirect.rs` relies on this to detect the transforms that can send secrets to another URL.
    if !source.contains("handler") {
        return Err(Stop::Refused(MISSING));
    }
    let handler = evaluate(ctx, "", source, ";typeof handler === 'function' && handler")?;
    handler.into_function().ok_or(Stop::Refused(MISSING))
}

fn webhook<'js>(
    ctx: &Ctx<'js>,
    target: &Target,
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

fn read_body(returned: &Object<'_>, event: &ScriptEvent, is_json: bool) -> Result<Output, Stop> {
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

fn read_head(returned: &Object<'_>, target: &Target, mut output: Output) -> Result<Output, Stop> {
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
        let loads = |source: &str| new_context(0).unwrap().with(|ctx| load(&ctx, source).is_ok());

        for source in [
            "globalThis['hand' + 'ler'] = w => w;",
            r"function h\u0061ndler(w) { return w }",
        ] {
            assert!(!loads(source), "{source}");
            assert!(loads(&format!("/* handler */ {source}")), "{source}");
        }
    }
}
