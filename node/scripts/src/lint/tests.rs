//! Tests which filters are rejected as mistakes, and fuzzes the code that detects mistakes.

use pushrail_fuzzer::Fuzzer;

use super::*;

const LEGITIMATE: &[&str] = &[
    "data.a == 1 && data.b === 2 && data.c != 3 && data.d !== 4 && data.e <= 5 && data.f >= 6; // a = b",
    r#"data.url.includes("a=b") || data.q === 'payload = 1' /* x = y */ || `k=${type}` === data.k"#,
    r"/=/.test(data.a) || /(?<=a)b(?=c)\++[=->--/]/.test(data.b) || /\p{Script=Greek}/u.test(data.c)",
    "data.items.some(item => item.sku === 'A') && data.items.every(({ count = 1, ...rest }) => count > rest.n)",
    "data.items.map((item, index = 0, [first = {}] = []) => first[index] ?? item).length > 0",
    "(({ total = 0 } = {}) => total > 1)(data)",
    "(() => { let sum = 0; for (let i = 0; i < 3; i++) sum += i; sum = sum * 2; return sum > data.n; })()",
    "(() => { let m; if (m = /a/.exec(type)) return m[0]; try { return f(); } catch (e) { return e; } function f() {} })()",
    "data.items.reduce((time, item) => time += item.time, 0) > 5",
    "data.items.reduce((seen, item) => (seen[item.id] = true, seen), {}).a",
    "(seen => data.ids.filter(id => !seen[id] && (seen[id] = true)).length > 1)({})",
    "typeof legacy === 'undefined' || legacy.on || typeof(other) == 'string'",
    "Math.abs(data.n) > Number.EPSILON && Date.parse(time) < Date.now() && JSON.stringify(data) !== undefined",
    "!isNaN(parseFloat(attributes.n)) && new Set([1e3, 0xff, 1n, NaN, Infinity]).has(data.payload?.total)",
    "({ gold: 1, silver: 2 })[data.tier] > 1 && data.größe > 1 && 'x²' in data && data.a - -1 > 0",
    "new (class { limit = 5; over(n) { return n > this.limit; } })().over(data.n)",
    "(function () { return arguments.length; })(1) && eval('data.total') > 1",
    "data.a ?? data.list.find(x => x)",
];

#[test]
fn legitimate_filters_are_accepted() {
    for source in LEGITIMATE {
        assert!(detect_script_form(ScriptKind::Filter, source).is_ok(), "{source}");
        assert_eq!(
            check_filter(source).err().map(|failure| failure.summary),
            None,
            "{source}"
        );
    }
}

#[test]
fn rejects_mistake_with_suggested_fix() {
    for (source, advice) in [
        (r#"data.country = "CH""#, "write `data.country === …`"),
        ("type='order.paid';", "write `type === …`"),
        (
            "data.total > 1 && (data['a b'][0] =\n 2)",
            "write `data['a b'][0] === …`",
        ),
        ("data.vip ? data.a = 1 : false", "write `data.a === …`"),
        ("data.total += 1", "must not assign"),
        ("data.total >>= 1", "must not assign"),
        ("data.total++ > 1", "`++` assigns"),
        ("--data.total", "`--` assigns"),
        (
            "data.items.some(item => item.sku = data.sku)",
            "write `item.sku === …`",
        ),
        ("data.tags.every((tag, n) => tag = 'a')", "write `tag === …`"),
        (
            "data.items.some(function (item) { return item.sku = 'A'; })",
            "write `item.sku === …`",
        ),
        (
            "(() => { if (data.n = 1) return true; })()",
            "write `data.n === …`",
        ),
        ("data => data.total > 1", "not a function"),
        ("payload.total > 100", "write `data` for"),
        ("typeof payload.total === 'number'", "`payload` is not defined"),
        ("data.a && total > 100", "write `data.total`"),
        ("data.country === CH", r#"`"CH"` for a string"#),
        ("data.vip === True", "write `true`"),
        ("eventType === 'a'", "write `type`"),
        ("id === 'evt_1'", "`id` is not defined"),
        ("data.items.some(item => itme.sku)", "`itme` is not defined"),
        (
            "data.items.some(item => item.a) && item.b",
            "`item` is not defined",
        ),
        ("`${country}` === 'CH'", "`country` is not defined"),
    ] {
        let found = check_filter(source)
            .err()
            .map(|failure| failure.summary)
            .unwrap_or_default();
        assert!(found.contains(advice), "{source}: {found}");
    }
}

#[test]
fn fuzzed_filters_lint_within_limits() {
    let fuzzer = Fuzzer::new(LEGITIMATE.iter().copied())
        .with_cases(200)
        .with_bytes_max(1024);
    fuzzer.run_text(|source| drop(check_filter(source)));
}
