//! Runs one tenant's scripts. A script that is a single expression is compiled once, and all such scripts share a
//! long-lived JavaScript context.
//!
//! Invariant: unless an expression is read-only, everything that it can reach is either frozen (`freeze.js`) or created
//! for that run only.

use std::collections::HashMap;
use std::time::Duration;

use bytes::Bytes;
use rquickjs::{Coerced, Context, Ctx, FromJs, Function, Object, Persistent, Value};

use super::digits::restore_digits;
use super::failure::ScriptFailure;
use super::handler;
use super::limits::{
    CACHED_SOURCE_BYTES_MAX, IDLE_BYTES_MAX, SETUP_TIME, TIME_SLICE, cpu_time_max, memory_bytes_max,
};
use super::lint;
use super::messages::{BatchRequest, RunResult, ScriptEvent, ScriptKind, ScriptRun, TransformOutput};
use super::read_only::read_only_expression;
use super::runtime::{
    EvalError, catch_errors, evaluate, json_output, new_context, parse_payload, payload_text,
    resolve_promise, text_output,
};
use super::syntax::{ScriptForm, detect_script_form};
use super::watchdog::with_cpu_limit;

/// The memory that an engine uses besides its JavaScript runtime and its sources.
const ENGINE_BYTES: usize = 2048;
/// The memory that a runtime uses besides what QuickJS reports, mostly in partly filled pages. It was measured.
const RUNTIME_OVERHEAD_BYTES: usize = 80 * 1024;

type PersistentFunction = Persistent<Function<'static>>;

/// The JavaScript state that a child process keeps for one tenant. It must be dropped after a script hits a limit.
#[derive(Default)]
pub(crate) struct TenantEngine {
    // Order: `compiled` is declared before `realm`, so that JavaScript values are dropped before their runtime.
    /// The compiled scripts, indexed by `ScriptKind` and then keyed by source code.
    compiled: [HashMap<String, CompiledScript>; 2],
    source_bytes: usize,
    realm: Option<SharedJsContext>,
    /// The memory of the runtime when it was last measured, or `None` if a script was compiled since.
    runtime_bytes: Option<usize>,
    time_since_measured: Duration,
}

#[derive(Clone)]
enum CompiledScript {
    Expression(PersistentFunction),
    Program,
}

impl TenantEngine {
    /// Runs one script on one event, or only checks the script if there is no event. `is_shared` is true if the next
    /// run is a filter on the same event, which can then reuse the parsed event.
    pub(crate) fn run(
        &mut self,
        request: &BatchRequest,
        run: &ScriptRun,
        is_shared: bool,
    ) -> Result<RunResult, ScriptFailure> {
        let source = &request.sources[run.source as usize];
        let event = run.event.map(|index| &request.events[index as usize]);
        let mut result = self.run_once(run, source, event, is_shared)?;
        if let (Some(event), Some(output)) = (event, &mut result.output)
            && let Some(body) = restore_digits(&event.payload, output, |payload| {
                self.probe(
                    run,
                    source,
                    &ScriptEvent {
                        payload,
                        ..event.clone()
                    },
                )
            })
        {
            output.body = body;
            *output = std::mem::take(output).validate()?;
        }
        Ok(result)
    }

    /// Runs a transform on an altered event, and returns only the body. A failure does not fail the real event.
    fn probe(&mut self, run: &ScriptRun, source: &str, event: &ScriptEvent) -> Option<Bytes> {
        let result = self.run_once(run, source, Some(event), false);
        if result.as_ref().is_err_and(|failure| failure.is_limit) {
            *self = Self::default();
        }
        Some(result.ok()?.output?.body)
    }

    fn run_once(
        &mut self,
        run: &ScriptRun,
        source: &str,
        event: Option<&ScriptEvent>,
        is_shared: bool,
    ) -> Result<RunResult, ScriptFailure> {
        let response = with_cpu_limit(SETUP_TIME, || {
            let output = match (self.compile(run.kind(), source)?, event) {
                (CompiledScript::Expression(_), None) if run.kind() == ScriptKind::Filter => {
                    return lint::check_filter(source).map(|()| RunResult::default());
                }
                (CompiledScript::Expression(_), None) => return Ok(RunResult::default()),
                (CompiledScript::Program, None) => {
                    return handler::check_program(source).map(|()| RunResult::default());
                }
                (CompiledScript::Expression(function), Some(event)) if run.kind() == ScriptKind::Filter => {
                    let matched = self
                        .get_or_create_js_context(event.payload.len())?
                        .run_filter(&function, source, event, is_shared)?;
                    return Ok(RunResult {
                        matched,
                        ..RunResult::default()
                    });
                }
                (CompiledScript::Expression(function), Some(event)) => self
                    .get_or_create_js_context(event.payload.len())?
                    .run_transform(function, source, event)?,
                (CompiledScript::Program, Some(event)) => handler::run_transform(source, &run.target, event)?,
            };
            Ok(RunResult {
                output: Some(output.validate()?),
                ..RunResult::default()
            })
        });
        if !is_shared && let Some(realm) = &mut self.realm {
            realm.shared_input = None;
        }
        response
    }

    /// Finishes a batch that used `time` of CPU. Returns the engine for reuse, or `None` if it holds too much memory or
    /// too many cached scripts.
    pub(crate) fn finish_batch(mut self, time: Duration) -> Option<Self> {
        self.time_since_measured += time;
        if let Some(realm) = &mut self.realm {
            realm.shared_input = None;
            // Measure memory only after enough CPU time has accumulated. Measuring walks the whole heap, which costs
            // more than a short batch.
            if self.runtime_bytes.is_none() || self.time_since_measured > TIME_SLICE / 2 {
                self.time_since_measured = Duration::ZERO;
                self.runtime_bytes = realm.context.runtime().memory_usage().malloc_size.try_into().ok();
            }
        }
        (self.runtime_bytes <= Some(IDLE_BYTES_MAX) && self.source_bytes <= CACHED_SOURCE_BYTES_MAX)
            .then_some(self)
    }

    /// Returns the memory that the engine used when its last batch finished.
    pub(crate) fn memory_bytes(&self) -> usize {
        ENGINE_BYTES
            + self.source_bytes
            + self
                .runtime_bytes
                .map_or(0, |bytes| bytes + RUNTIME_OVERHEAD_BYTES)
    }

    fn compile(&mut self, kind: ScriptKind, source: &str) -> Result<CompiledScript, ScriptFailure> {
        if let Some(compiled) = self.compiled[kind as usize].get(source) {
            return Ok(compiled.clone());
        }
        let compiled = self.compile_new(kind, source)?;
        self.runtime_bytes = None;
        self.source_bytes += source.len();
        self.compiled[kind as usize].insert(source.to_owned(), compiled.clone());
        Ok(compiled)
    }

    fn compile_new(&mut self, kind: ScriptKind, source: &str) -> Result<CompiledScript, ScriptFailure> {
        if let Some(text) = read_only_expression(source) {
            let realm = self.get_or_create_js_context(0)?;
            // A syntax error is ignored here, because `detect_script_form` describes it better.
            if let Some(function) = with_cpu_limit(cpu_time_max(0), || Ok(realm.compile(kind, text).ok()))? {
                return Ok(CompiledScript::Expression(function));
            }
        }
        match with_cpu_limit(cpu_time_max(0), || detect_script_form(kind, source))? {
            ScriptForm::Program => Ok(CompiledScript::Program),
            ScriptForm::Expression(text) => {
                // If freezing fails halfway, the engine is dropped, because the failure is an exceeded limit.
                let realm = self.get_or_create_js_context(0)?;
                realm.freeze()?;
                Ok(CompiledScript::Expression(realm.compile(kind, text)?))
            }
        }
    }

    /// Returns the shared JavaScript context, and creates it if necessary. Sets the context's memory limit according to
    /// `payload_bytes`.
    fn get_or_create_js_context(
        &mut self,
        payload_bytes: usize,
    ) -> Result<&mut SharedJsContext, ScriptFailure> {
        let realm = self.realm.take().map_or_else(SharedJsContext::new, Ok)?;
        if realm.shared_input.is_none() {
            realm
                .context
                .runtime()
                .set_memory_limit(memory_bytes_max(payload_bytes));
        }
        Ok(self.realm.insert(realm))
    }
}

/// The long-lived JavaScript context in which a tenant's expressions run.
struct SharedJsContext {
    // Order: `context` is declared last, so that JavaScript values are dropped before their runtime.
    /// The current event as a JavaScript object, which is frozen if the built-ins are. It is kept so that several
    /// filters can read it without parsing it again.
    shared_input: Option<Persistent<Object<'static>>>,
    /// The function that freezes an event, or `None` while all expressions are read-only and nothing is frozen.
    freeze_input: Option<PersistentFunction>,
    context: Context,
}

impl SharedJsContext {
    fn new() -> Result<Self, ScriptFailure> {
        Ok(Self {
            shared_input: None,
            freeze_input: None,
            context: new_context(0)?,
        })
    }

    /// Freezes the built-in objects, unless they are frozen already.
    fn freeze(&mut self) -> Result<(), ScriptFailure> {
        if self.freeze_input.is_some() {
            return Ok(());
        }
        self.shared_input = None;
        self.context.with(|ctx| {
            let function: Function<'_> = catch_errors(&ctx, "", || Ok(ctx.eval(include_str!("freeze.js"))?))
                .map_err(|_| ScriptFailure::out_of_memory())?;
            self.freeze_input = Some(Persistent::save(&ctx, function));
            Ok(())
        })
    }

    fn compile(&self, kind: ScriptKind, text: &str) -> Result<PersistentFunction, ScriptFailure> {
        let id = if kind == ScriptKind::Transform { "id" } else { "" };
        let before = format!("'use strict'; Object.freeze(({{ data, type, attributes, time, {id} }}) => (");
        self.context.with(|ctx| {
            let function: Function<'_> =
                catch_errors(&ctx, text, || Ok(evaluate(&ctx, &before, text, "))")?.get()?))?;
            Ok(Persistent::save(&ctx, function))
        })
    }

    fn run_filter(
        &mut self,
        function: &PersistentFunction,
        source: &str,
        event: &ScriptEvent,
        is_shared: bool,
    ) -> Result<bool, ScriptFailure> {
        self.context.with(|ctx| {
            let new_input = || catch_errors(&ctx, source, || build_input(&ctx, ScriptKind::Filter, event));
            let decide = |input| {
                let call = || to_filter_result(function.clone().restore(&ctx)?.call((input,))?);
                with_cpu_limit(cpu_time_max(event.payload.len()), || {
                    catch_errors(&ctx, source, call)
                })
            };
            if is_shared && self.shared_input.is_none() {
                let input = new_input()?;
                if let Some(freeze) = self.freeze_input.clone() {
                    catch_errors(&ctx, source, || {
                        Ok(freeze.restore(&ctx)?.call::<_, ()>((input.clone(),))?)
                    })?;
                }
                self.shared_input = Some(Persistent::save(&ctx, input));
            }
            if let Some(shared) = self.shared_input.clone() {
                match decide(
                    shared
                        .restore(&ctx)
                        .expect("the shared input was saved by this runtime, so it can be restored"),
                ) {
                    // The filter may have failed because it tried to modify the frozen event, as `sort` does. The code
                    // below runs the filter again on a mutable copy of the event.
                    Err(failure) if !failure.is_limit => {}
                    result => return result,
                }
            }
            decide(new_input()?)
        })
    }

    fn run_transform(
        &self,
        function: PersistentFunction,
        source: &str,
        event: &ScriptEvent,
    ) -> Result<TransformOutput, ScriptFailure> {
        self.context.with(|ctx| {
            let input = catch_errors(&ctx, source, || build_input(&ctx, ScriptKind::Transform, event))?;
            let call = || {
                let value = resolve_promise(function.restore(&ctx)?.call((input,))?)?;
                if value.is_string() {
                    text_output(value, "text/plain; charset=utf-8")
                } else {
                    json_output(value)
                }
            };
            with_cpu_limit(cpu_time_max(event.payload.len()), || {
                catch_errors(&ctx, source, call)
            })
        })
    }
}

fn build_input<'js>(ctx: &Ctx<'js>, kind: ScriptKind, event: &ScriptEvent) -> Result<Object<'js>, EvalError> {
    let input = Object::new(ctx.clone())?;
    let json = parse_payload(ctx, kind, &event.payload)?;
    input.set(
        "data",
        json.map_or_else(|| payload_text(ctx, &event.payload), Ok)?,
    )?;
    input.set("type", &event.event_type)?;
    input.set("attributes", event.attributes.clone())?;
    input.set("time", &event.time)?;
    input.set("id", &event.id)?;
    Ok(input)
}

fn to_filter_result(value: Value<'_>) -> Result<bool, EvalError> {
    if value.is_function() || value.is_promise() {
        return Err(EvalError::Rejected(
            "the filter returned a function or a promise instead of true or false",
        ));
    }
    Ok(Coerced::<bool>::from_js(&value.ctx().clone(), value)?.0)
}
