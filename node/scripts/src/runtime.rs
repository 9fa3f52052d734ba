//! The code that both forms of script (expressions and `handler` programs) use: a QuickJS runtime with limits, and
//! conversions of its values and exceptions.

use rquickjs::context::EvalOptions;
use rquickjs::{Coerced, Context, Ctx, FromJs, Function, Runtime, Value};

use super::failure::ScriptFailure;
use super::limits::{STACK_BYTES_MAX, memory_bytes_max};
use super::messages::{ScriptKind, TransformOutput};
use super::watchdog;

/// The name of the customer's script in stack traces.
const FILE_NAME: &str = "<script>";

/// JavaScript that runs in every new context. It discards `console` output, makes `JSON.stringify` write a `BigInt` as
/// a number, and removes the globals that provide precise clocks or finalizers.
const PRELUDE: &str = "
    globalThis.console = new Proxy({}, { get: () => () => {} });
    Object.defineProperty(BigInt.prototype, 'toJSON', { writable: true, value() { return JSON.rawJSON(`${this}`) } });
    for (const name of ['Atomics', 'FinalizationRegistry', 'SharedArrayBuffer', 'WeakRef', 'performance'])
        delete globalThis[name];";

/// A JavaScript function that parses JSON without rounding. It returns a `BigInt` for each integer that is too large
/// for a `Number`.
const PARSE_EXACTLY: &str = r"text => JSON.parse(text, (key, value, { source }) =>
    typeof value === 'number' && !Number.isSafeInteger(value) && /^-?\d+$/.test(source) ? BigInt(source) : value)";

/// The reason why an operation in the JavaScript engine failed. If it threw an exception, the exception has not yet
/// been taken from the context.
pub(crate) enum EvalError {
    Engine(rquickjs::Error),
    Rejected(&'static str),
}

impl From<rquickjs::Error> for EvalError {
    fn from(error: rquickjs::Error) -> Self {
        Self::Engine(error)
    }
}

/// Creates a context in a runtime of its own.
pub(crate) fn new_context(payload_bytes: usize) -> Result<Context, ScriptFailure> {
    let runtime = Runtime::new().map_err(|_| ScriptFailure::out_of_memory())?;
    runtime.set_memory_limit(memory_bytes_max(payload_bytes));
    runtime.set_max_stack_size(STACK_BYTES_MAX);
    runtime.set_interrupt_handler(Some(Box::new(watchdog::is_cpu_limit_exceeded)));
    let context = Context::full(&runtime).map_err(|_| ScriptFailure::out_of_memory())?;
    context.with(|ctx| catch_errors(&ctx, "", || Ok(ctx.eval::<(), _>(PRELUDE)?)))?;
    Ok(context)
}

/// Evaluates the customer's code `text`, wrapped between `before` and `after`.
///
/// Invariant: `text` begins on line 2 of the evaluated source. [`error_position`] relies on this to compute line
/// numbers.
pub(crate) fn evaluate<'js>(
    ctx: &Ctx<'js>,
    before: &str,
    text: &str,
    after: &str,
) -> rquickjs::Result<Value<'js>> {
    let mut options = EvalOptions::default();
    options.strict = false;
    options.filename = Some(FILE_NAME.into());
    ctx.eval_with_options(format!("{before}\n{text}\n{after}"), options)
}

/// Runs `step`, and converts any error to a `ScriptFailure`. Then runs all pending promise callbacks, so that none of
/// them can run later, during another event.
pub(crate) fn catch_errors<T>(
    ctx: &Ctx<'_>,
    source: &str,
    step: impl FnOnce() -> Result<T, EvalError>,
) -> Result<T, ScriptFailure> {
    let result = step().map_err(|stop| match stop {
        EvalError::Rejected(summary) => ScriptFailure::new(summary),
        EvalError::Engine(rquickjs::Error::Exception) => describe_exception(&ctx.catch(), source),
        EvalError::Engine(rquickjs::Error::Allocation) => ScriptFailure::out_of_memory(),
        EvalError::Engine(error) => {
            ScriptFailure::new("the script's result is invalid").with_message(&error.to_string())
        }
    });
    run_pending_jobs(ctx);
    drop(ctx.catch());
    result
}

/// If `value` is a promise, returns the promise's result. Returns any other value unchanged.
pub(crate) fn resolve_promise(value: Value<'_>) -> Result<Value<'_>, EvalError> {
    let Some(promise) = value.as_promise() else {
        return Ok(value);
    };
    run_pending_jobs(value.ctx());
    Ok(promise.result().ok_or(EvalError::Rejected(
        "the script's promise never settles (it is neither resolved nor rejected)",
    ))??)
}

/// Runs all pending promise callbacks. It stops early only if the time limit has passed, in which case the runtime is
/// dropped along with the remaining callbacks.
fn run_pending_jobs(ctx: &Ctx<'_>) {
    while ctx.drain_jobs().is_err() && !watchdog::is_cpu_limit_exceeded() {}
}

/// Converts a thrown JavaScript value to a `ScriptFailure`. Reading the value may run getters that the script defined,
/// so this function counts towards the script's time limit.
pub(crate) fn describe_exception(thrown: &Value<'_>, source: &str) -> ScriptFailure {
    let message = to_text(thrown.clone()).unwrap_or_default();
    // QuickJS throws null if it has too little memory left to create an error object.
    if thrown.is_null() || message.starts_with("InternalError: out of memory") {
        return ScriptFailure::out_of_memory();
    }
    if message.starts_with("RangeError: Maximum call stack size") {
        return ScriptFailure::limit_exceeded("the script recursed too deeply");
    }
    let summary =
        error_position(thrown, source).map(|(line, column)| format!("line {line}, column {column}"));
    ScriptFailure::new(summary.as_deref().unwrap_or("the script threw an exception")).with_message(&message)
}

/// Returns an error's line and column within `source`. The engine reports the column in bytes, which is converted to
/// characters.
pub(crate) fn error_position(thrown: &Value<'_>, source: &str) -> Option<(usize, usize)> {
    let stack: String = thrown.as_object()?.get("stack").ok()?;
    let mut numbers = stack
        .split_once(FILE_NAME)?
        .1
        .split([':', ')', '\n'])
        .skip(1)
        .map(str::parse::<usize>);
    let (line, byte) = match (numbers.next()?.ok()?, numbers.next()?.ok()?) {
        (0 | 1, _) => (1, 1),
        (line, byte) => (line - 1, byte),
    };
    let (text, found) = source.trim_end().split('\n').zip(1..=line).last()?;
    let before = text
        .char_indices()
        .take_while(|(index, _)| found < line || index + 1 < byte);
    Some((found, before.count() + 1))
}

/// Parses a payload, or returns `None` if it is not JSON. A leading byte order mark is ignored.
pub(crate) fn parse_payload<'js>(
    ctx: &Ctx<'js>,
    kind: ScriptKind,
    payload: &[u8],
) -> Result<Option<Value<'js>>, EvalError> {
    let Some(text) = str::from_utf8(payload).ok().filter(|text| !text.contains('\0')) else {
        return Ok(None);
    };
    let text = text.strip_prefix('\u{feff}').unwrap_or(text);
    let parsed = if kind == ScriptKind::Transform && may_have_large_integer(payload) {
        ctx.eval::<Function<'_>, _>(PARSE_EXACTLY)?.call((text,))
    } else {
        ctx.json_parse(text)
    };
    if let Err(rquickjs::Error::Exception) = parsed {
        let thrown = ctx.catch();
        let is_syntax = to_text(thrown.clone())?.starts_with("SyntaxError");
        return if is_syntax {
            Ok(None)
        } else {
            Err(ctx.throw(thrown).into())
        };
    }
    Ok(Some(parsed?))
}

/// Returns whether the JSON may contain an integer that a JavaScript number would round. It looks for 16 consecutive
/// digits, because 2^53 has that many. It ignores digits that follow a quote or a decimal point.
fn may_have_large_integer(json: &[u8]) -> bool {
    let mut digits = 0;
    let mut before = b' ';
    json.iter().any(|&byte| {
        (digits, before) = if byte.is_ascii_digit() {
            (digits + 1, before)
        } else {
            (0, byte)
        };
        digits == 16 && !matches!(before, b'"' | b'.')
    })
}

/// Returns a payload as a string, with U+FFFD for bytes that are not UTF-8.
pub(crate) fn payload_text<'js>(ctx: &Ctx<'js>, payload: &[u8]) -> rquickjs::Result<Value<'js>> {
    Ok(rquickjs::String::from_str(ctx.clone(), &String::from_utf8_lossy(payload))?.into_value())
}

/// Converts a JavaScript value to a string, as a template literal would.
pub(crate) fn to_text(value: Value<'_>) -> rquickjs::Result<String> {
    Coerced::<rquickjs::String<'_>>::from_js(&value.ctx().clone(), value)?
        .0
        .to_string_lossy()
}

/// Returns an output with `value` as its JSON body.
pub(crate) fn json_output(value: Value<'_>) -> Result<TransformOutput, EvalError> {
    let json = value.ctx().clone().json_stringify(value)?;
    let json = json.ok_or(EvalError::Rejected(
        "the script returned undefined or a function instead of a payload",
    ))?;
    text_output(json.into_value(), "application/json")
}

/// Returns an output with the string `value` as its body.
pub(crate) fn text_output(value: Value<'_>, content_type: &str) -> Result<TransformOutput, EvalError> {
    Ok(TransformOutput {
        body: to_text(value)?.into(),
        content_type: content_type.into(),
        ..TransformOutput::default()
    })
}
