//! Tests what filters and transforms can and cannot do, using real child processes. Each test runs on a single thread,
//! so it can find its own child processes by listing that thread's children.

use std::fs;
use std::process::{Command, Stdio};

use pushrail_fuzzer::Fuzzer;
use pushrail_scripts::ScriptKind::{Filter, Transform};
use pushrail_scripts::{
    SOURCE_BYTES_MAX, ScriptError, ScriptEvent, ScriptRunner, TransformOutput, TransformTarget,
    WORKER_ARGUMENT,
};
use rustix::process::{Pid, Signal, getpgid, kill_process};

const PROGRAM: &str = env!("CARGO_BIN_EXE_pushrail");
const MIB: usize = 1024 * 1024;
const ORDER: &str = r#"{"total":120,"country":"CH","items":[3,1,2]}"#;
const LOOP: &str = "(() => { for (;;); })()";

#[tokio::test]
async fn filter_reads_event_and_uses_truthiness() {
    let scripts = runner();

    for (source, expected) in [
        ("data.total > 100 && ['CH', 'DE'].includes(data.country)", true),
        (
            "type === 'order.paid' && attributes.region === 'eu' && new Date(time).getHours() === 3",
            true,
        ),
        ("/* a; */ data.country !== '; //'; // b;\n", true),
        ("data.missing // none", false),
        ("console.log(data)", false),
        (
            "Object.assign({}, { constructor: 1, toString: 2 }).toString === 2",
            true,
        ),
        (
            "Object.assign(new TypeError(), { name: 'Mine' }).name === 'Mine'",
            true,
        ),
    ] {
        assert_eq!(
            run_filter(&scripts, source, &[ORDER]).await,
            [Ok(expected)],
            "{source}"
        );
    }
    assert_eq!(run_filter(&scripts, "data === 'a,b'", &["a,b"]).await, [Ok(true)]);
    for source in ["() => false", "Promise.resolve(false)"] {
        assert_failed(
            &run_filter(&scripts, source, &[ORDER]).await[0],
            "a function or a promise",
        );
    }
}

#[tokio::test]
async fn check_reports_error_and_position() {
    let scripts = runner();

    for (kind, source, expected) in [
        (Filter, "'ää' > > 1", "line 1, column 8"),
        (Filter, "data.a &&\n  data.b >", "line 2, column 11"),
        (Filter, "1), (2", "line 1, column 2"),
        (Filter, "// nothing", "empty"),
        (Filter, &"1".repeat(SOURCE_BYTES_MAX + 1), "longer than"),
        (Transform, "{ a: 1, b: 2, c: ? }", "line 1, column 18"),
        (
            Transform,
            "const a = 1;\nfunction handler(w) { return ? }",
            "line 2, column 30",
        ),
        (Transform, "function handle(w) { return w }", "`handler`"),
        (Transform, "for (;;); function handler() {}", "longer than 50 ms"),
    ] {
        assert_failed(&scripts.check_script("acme", kind, source).await, expected);
    }
    for source in [
        "data.handler",
        "const handler = w => w",
        "// Mine\nfunction handler(w) { return w };",
    ] {
        assert_eq!(scripts.check_script("acme", Transform, source).await, Ok(()));
    }
}

#[tokio::test]
async fn payload_data_appears_only_in_error_message() {
    let scripts = runner();
    let source = "function handler(w) {\n throw new Error(`${w.payload.country}\\né`.repeat(999)) }";

    let result = run_transform(&scripts, source, ORDER).await;

    let Err(ScriptError::Failed {
        summary: what,
        message,
    }) = result
    else {
        panic!("{result:?}")
    };
    assert!(
        what.starts_with("line 2, column ") && !what.contains("CH"),
        "{what}"
    );
    assert!(
        message.starts_with("Error: CH é") && message.len() <= 300,
        "{message}"
    );
}

#[tokio::test]
async fn transform_output_preserves_large_integers() {
    let scripts = runner();
    let json = "application/json";
    let text = "text/plain; charset=utf-8";
    let large = r#"{"n":9007199254740993,"m":[-18446744073709551615,1.5]}"#;

    for (source, payload, body, content_type) in [
        (
            "{ id, total: data.total };",
            ORDER,
            r#"{"id":"e1","total":120}"#,
            json,
        ),
        ("data", large, large, json),
        ("`n=${data.n}`", large, "n=9007199254740993", text),
        ("function handler(w) { return w }", large, large, json),
        ("function handler(w) { return w }", "a,b", "a,b", "as/published"),
        (
            "async function handler(w) { w.payload = await [w.eventType]; return w }",
            ORDER,
            r#"["order.paid"]"#,
            json,
        ),
    ] {
        let expected = TransformOutput {
            body: body.into(),
            content_type: content_type.into(),
            ..TransformOutput::default()
        };
        assert_eq!(
            run_transform(&scripts, source, payload).await,
            Ok(expected),
            "{source}"
        );
    }
}

#[tokio::test]
async fn svix_handler_redirects_rewrites_and_cancels() {
    let scripts = runner();
    let source = "
        const form = (order) => 'total=' + order.total
        function handler(webhook) {
            order = webhook.payload
            console.log(order, webhook.env.STAGE)
            if (!order.total) webhook.cancel = true
            webhook.url += order.country
            webhook.method = 'PUT'
            webhook.headers = { 'X-Total': order.total, 'X-None': undefined, 'Content-Type': 'text/form' }
            webhook.rawPayload = form(order)
            return webhook
        }";

    let sent = run_transform(&scripts, source, ORDER).await;
    let cancelled = run_transform(&scripts, source, "{}").await;

    let expected = TransformOutput {
        body: "total=120".into(),
        content_type: "text/form".into(),
        url: "https://shop.example/CH".into(),
        method: "PUT".into(),
        headers: [("x-total".into(), "120".into())].into(),
        cancel: false,
    };
    assert_eq!(sent, Ok(expected));
    assert_eq!(
        cancelled,
        Ok(TransformOutput {
            cancel: true,
            ..TransformOutput::default()
        })
    );
}

#[tokio::test]
async fn rejects_invalid_transform_result() {
    let scripts = runner();

    for (source, expected) in [
        ("data.missing", "undefined"),
        ("'x'.repeat(2 ** 20 + 1)", "larger than 1 MiB"),
        ("function handler(w) {}", "did not return"),
        ("handler = w => new Promise(() => {})", "never settles"),
        ("handler = w => ({ ...w, method: 'CONNECT' })", "method"),
        (
            "handler = w => ({ ...w, headers: { a: 'b\\r\\nc: d' } })",
            "control character",
        ),
        ("handler = w => ({ ...w, headers: { 'a b': 1 } })", "header name"),
        (
            "handler = w => ({ ...w, headers: { a: 'b'.repeat(1e5) } })",
            "headers are longer",
        ),
    ] {
        assert_failed(&run_transform(&scripts, source, ORDER).await, expected);
    }
}

#[tokio::test]
async fn handles_one_mebibyte_of_json() {
    let scripts = runner();
    let payload = format!(
        "[{}9007199254740993]",
        r#"{"id":12345,"tags":["a"],"n":"b"},"#.repeat(30_800)
    );

    let results = scripts
        .run_filters(
            "acme",
            vec![(event(&payload), vec!["data[9].id".into(), "!data".into()])],
        )
        .await;

    assert_eq!(results, [[Ok(true), Ok(false)]]);
    for source in ["data", "handler = w => w"] {
        assert_eq!(
            run_transform(&scripts, source, &payload)
                .await
                .map(|output| output.body == payload),
            Ok(true)
        );
    }
}

#[tokio::test]
async fn exceeded_limit_fails_only_its_event() {
    let scripts = runner();

    for (code, expected) in [
        ("for (;;) try { for (;;); } catch {}", "longer than 50 ms"),
        (
            "const again = () => { Promise.resolve().then(again) }; again()",
            "longer than 50 ms",
        ),
        ("/(a+)+$/.test('a'.repeat(60) + '!')", "longer than 50 ms"),
        (
            "'a'.repeat(1e6).indexOf('a'.repeat(5e5) + 'b')",
            "longer than 50 ms",
        ),
        ("throw { toString() { for (;;); } }", "longer than 50 ms"),
        ("new ArrayBuffer(17 << 20)", "memory"),
        // Depending on the machine's speed, this script hits the time limit or the memory limit first. The pattern " m"
        // matches both error messages.
        (
            "for (const all = []; ; ) all.push({ text: 'x'.repeat(999) })",
            " m",
        ),
        ("const down = () => 1 + down(); down()", "recursed"),
        ("JSON.parse('['.repeat(1e5))", "recursed"),
    ] {
        let results = run_filter(
            &scripts,
            &format!("data || (() => {{ {code} }})()"),
            &["1", "0", "1"],
        )
        .await;
        let output = run_transform(
            &scripts,
            &format!("function handler(w) {{ {code}; return w }}"),
            ORDER,
        )
        .await;

        assert_eq!([&results[0], &results[2]], [&Ok(true); 2], "{code}");
        assert_failed(&results[1], expected);
        assert_failed(&output, expected);
    }
}

#[tokio::test]
async fn looping_filter_does_not_starve_others() {
    let scripts = runner();
    let events = vec![(event(ORDER), vec![LOOP.into(), "true".into()]); 500];
    let mut looping = Box::pin(scripts.run_filters("looper", events));

    tokio::select! {
        biased;
        _ = &mut looping => panic!("the other tenant had to wait"),
        results = run_filter(&scripts, "true", &[ORDER]) => assert_eq!(results, [Ok(true)]),
    }

    for results in looping.await {
        assert_failed(&results[0], "longer than 50 ms on 8 consecutive events");
        assert_eq!(results[1], Ok(true));
    }
}

#[tokio::test]
async fn cancellation_does_not_mix_up_responses() {
    let scripts = runner();
    let call = |number: usize| {
        let scripts = scripts.clone();
        tokio::spawn(async move { run_transform(&scripts, "data", &number.to_string()).await })
    };
    let calls: Vec<_> = (0..300).map(call).collect();

    tokio::task::yield_now().await;
    calls.iter().skip(1).step_by(2).for_each(|call| call.abort());

    for (number, call) in calls.into_iter().enumerate().step_by(2) {
        assert_eq!(
            call.await.expect("it ends").map(|output| output.body),
            Ok(number.to_string().into())
        );
    }
}

#[tokio::test]
async fn script_state_is_isolated_between_events() {
    let scripts = runner();
    let locations = [
        "globalThis.left",
        "console.log.left",
        "Object.prototype.left",
        "Array.prototype[0]",
        "Math.max",
        "({}).toString.left",
        "Object.prototype.valueOf",
        "Error.stackTraceLimit",
        "Error.prepareStackTrace",
        "Error.prototype.stack",
        "RegExp.input",
        "Iterator.prototype.constructor",
        "Iterator.prototype[Symbol.toStringTag]",
        "[].keys().__proto__.left",
        "[].keys().map(x => x).__proto__.left",
        "Iterator.concat().__proto__.left",
        "(async function* () {})().__proto__.__proto__.__proto__.left",
        "Uint8Array.__proto__.left",
        "(strings => strings)`a`.raw.left",
        "attributes.left",
    ];
    let mut cases = locations
        .map(|location| (location, format!("{location} = 'mark'")))
        .to_vec();
    cases.extend(["var", "let"].map(|word| ("left", format!("(0, eval)(`{word} left = 'mark'`)"))));
    cases.push((
        "escape()",
        "(0, eval)(`function escape() { return 'mark' }`)".into(),
    ));
    cases.push(("[][0]", "Array.prototype.push('mark')".into()));
    cases.push(("left", "Function(`left = 'mark'`)()".into()));
    cases.push(("escape", "Function(`escape = 'mark'`)()".into()));
    cases.push(("Math.stack && 'mark'", "Error.captureStackTrace(Math)".into()));
    cases.push((
        "Iterator.prototype.constructor.left",
        "[].keys().constructor = { left: 'mark' }".into(),
    ));
    cases.push(("left()", "(0, eval)(`function left() { return 'mark' }`)".into()));
    cases.push(("RegExp.lastMatch", "/mark/.test('mark')".into()));
    cases.push((
        "left",
        "queueMicrotask(() => { globalThis.left = 'mark' })".into(),
    ));

    for (read, write) in cases {
        let source =
            format!("(() => {{ try {{ if (data) return {read} === 'mark'; {write} }} catch {{}} }})()");
        assert_eq!(
            run_filter(&scripts, &source, &["0", "1"]).await,
            [Ok(false), Ok(false)],
            "{write}"
        );
    }
    let counter = "let n = 0; handler = w => ({ payload: [++n, Object.prototype.m = (w.m ?? 0) + 1] })";
    for output in scripts
        .run_transform(
            "acme",
            counter,
            &TransformTarget::default(),
            vec![event(ORDER); 2],
        )
        .await
    {
        assert_eq!(output.map(|output| output.body), Ok("[1,1]".into()));
    }
}

#[tokio::test]
async fn filter_mutations_do_not_leak() {
    let scripts = runner();
    let unchanged = "data.items.join() === '3,1,2' && attributes.region === 'eu'";
    let changes = [
        "data.items.sort()[0] === 1",
        "data.items.pop()",
        "data.items.reverse()",
        "delete attributes.region",
        "data = 1",
    ];
    let sources = changes
        .into_iter()
        .flat_map(|change| [change.into(), unchanged.into()])
        .collect();

    let results = scripts
        .run_filters(
            "acme",
            vec![(event(ORDER), sources), (event("7"), vec!["data === 7".into()])],
        )
        .await;

    assert_eq!(results.concat(), vec![Ok(true); 11]);
}

#[tokio::test]
async fn script_process_is_sandboxed() {
    let scripts = runner();
    let source =
        "['fetch', 'require', 'process', 'std', 'os', 'setTimeout'].some(name => name in globalThis)";

    assert_eq!(run_filter(&scripts, source, &[ORDER]).await, [Ok(false)]);

    let child = latest_child_pid();
    let read = |file| fs::read_to_string(format!("/proc/{}/{file}", child.as_raw_pid())).unwrap_or_default();
    let facts = (read("status") + &read("limits"))
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    for fact in [
        "Seccomp: 2",
        "NoNewPrivs: 1",
        "core file size 0 0",
        "open files 0 0",
        "processes 0 0",
    ] {
        assert!(facts.contains(fact), "{fact} is not in {facts}");
    }
    assert_eq!(read("environ"), "");
    assert_eq!(getpgid(Some(child)), Ok(child));
    assert!(matches!(
        run_transform(&scripts, "import('os')", ORDER).await,
        Err(ScriptError::Failed { .. })
    ));
}

#[tokio::test]
async fn dead_child_is_replaced_without_failing_events() {
    let scripts = runner();
    run_filter(&scripts, "data", &["1"]).await;

    for signal in [Signal::KILL, Signal::TERM, Signal::ABORT, Signal::STOP] {
        kill_process(latest_child_pid(), signal).expect("the child runs");

        assert_eq!(
            run_filter(&scripts, "data", &["1", "0"]).await,
            [Ok(true), Ok(false)],
            "{signal:?}"
        );
    }
}

#[test]
fn child_exits_when_pipe_closes() {
    let output = Command::new(PROGRAM)
        .arg(WORKER_ARGUMENT)
        .stdin(Stdio::piped())
        .output()
        .expect("it starts");

    assert!(output.status.success(), "{output:?}");
}

#[tokio::test]
async fn spawn_failure_is_not_script_failure() {
    let scripts = ScriptRunner::with_program(format!("{PROGRAM}-missing"), 2, 64 * MIB);

    let results = run_filter(&scripts, "true", &[ORDER]).await;

    assert!(
        matches!(results[..], [Err(ScriptError::Unavailable(_))]),
        "{results:?}"
    );
}

/// A new tenant's runtime is frozen only if its script is not read-only.
#[test]
fn fuzz_result_is_the_same_in_new_and_frozen_runtimes() {
    const STATE: &str = "[Math, JSON, [].map, Array.prototype, this].map(x => Reflect.ownKeys(x).length)";
    let accepted = include_str!("../../scripts/src/read_only/accepted.txt").lines();
    let rejected = include_str!("../../scripts/src/read_only/rejected.txt").lines();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let scripts = runner();
    let run = |tenant: &str, source: &str| {
        let events = vec![event(r#"{"total":120,"items":[{"price":2}],"new":{"name":"a"}}"#)];
        runtime.block_on(scripts.run_transform(tenant, source, &TransformTarget::default(), events))
    };
    let untouched = run("frozen", STATE);
    assert!(untouched[0].is_ok(), "{untouched:?}");
    assert!(accepted.clone().all(|source| run("frozen", source)[0].is_ok()));

    let fuzzer = Fuzzer::new(accepted.chain(rejected)).with_bytes_max(1024);
    fuzzer.with_cases(400).run_text(|source| {
        // A call of `Date` without arguments reads the clock.
        if !source.contains("Date") {
            assert_eq!(run("frozen", STATE), untouched);
            assert_eq!(run(source, source), run("frozen", source));
            assert_eq!(run(source, STATE), untouched);
        }
    });
}

#[tokio::test]
async fn processes_scale_with_cores_and_share_the_memory() {
    let scripts = ScriptRunner::with_program(PROGRAM, 8, 96 * MIB);

    // Filters get 64 MiB. Without a limit, the runtimes of these tenants would take twice as much.
    for number in 0..750 {
        let filter = format!("data.items[1] === {number}");
        let events = vec![(event(ORDER), vec![filter.into()])];
        let results = scripts.run_filters(&format!("tenant-{number}"), events).await;
        assert_eq!(results, [[Ok(number == 1)]]);
    }

    let children = fs::read_to_string("/proc/thread-self/children").expect("the kernel lists children");
    let kib: Vec<usize> = children.split_whitespace().filter_map(anonymous_kib).collect();
    assert_eq!(kib.len(), 4);
    assert!(kib.iter().sum::<usize>() * 1024 < 92 * MIB, "{kib:?}");
}

fn anonymous_kib(pid: &str) -> Option<usize> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    status
        .split_once("RssAnon:")?
        .1
        .split_whitespace()
        .next()?
        .parse()
        .ok()
}

fn runner() -> ScriptRunner {
    ScriptRunner::with_program(PROGRAM, 2, 64 * MIB)
}

async fn run_filter(
    scripts: &ScriptRunner,
    source: &str,
    payloads: &[&str],
) -> Vec<Result<bool, ScriptError>> {
    let events = payloads
        .iter()
        .map(|payload| (event(payload), vec![source.into()]))
        .collect();
    scripts.run_filters("acme", events).await.concat()
}

async fn run_transform(
    scripts: &ScriptRunner,
    source: &str,
    payload: &str,
) -> Result<TransformOutput, ScriptError> {
    let target = TransformTarget {
        url: "https://shop.example/".into(),
        method: "POST".into(),
    };
    scripts
        .run_transform("acme", source, &target, vec![event(payload)])
        .await
        .remove(0)
}

fn event(payload: &str) -> ScriptEvent {
    ScriptEvent {
        id: "e1".into(),
        event_type: "order.paid".into(),
        content_type: "as/published".into(),
        payload: payload.to_owned().into(),
        attributes: [("region".into(), "eu".into())].into(),
        time: "2026-01-02T03:04:05Z".into(),
    }
}

/// Returns the process id of the child that the current thread started most recently.
fn latest_child_pid() -> Pid {
    let children = fs::read_to_string("/proc/thread-self/children").expect("the kernel lists children");
    children
        .split_whitespace()
        .last()
        .and_then(|id| Pid::from_raw(id.parse().ok()?))
        .expect("a child runs")
}

#[track_caller]
fn assert_failed<T: std::fmt::Debug>(result: &Result<T, ScriptError>, expected: &str) {
    let is_expected =
        matches!(result, Err(ScriptError::Failed { summary: what, .. }) if what.contains(expected));
    assert!(is_expected, "expected {expected:?}, got {result:?}");
}
