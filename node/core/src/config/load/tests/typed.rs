//! Tests common input quirks: stray quotes and spaces, unexpanded variables, byte order marks and UTF-16 files.

use super::*;

#[test]
fn quotes_blanks_and_variables_that_no_shell_took_away_are_refused_with_the_reason() {
    let quotes = "quotes are treated as part of the value";
    for (name, value, said) in [
        (
            "PUSHRAIL_DATA_DIR",
            "\"/data\"",
            ["data_dir = `\"/data\"`", quotes],
        ),
        (
            "PUSHRAIL_DATA_DIR",
            "/data\r",
            ["data_dir = `/data\\r`", "trailing whitespace"],
        ),
        (
            "PUSHRAIL_DATA_DIR",
            "$HOME/data",
            ["data_dir = `$HOME/data`", "not expanded"],
        ),
        ("PUSHRAIL_NODE_ID", "'1'", ["node_id = `'1'`", quotes]),
        ("PUSHRAIL_LISTEN", "\"127.0.0.1:7400\"", ["listen = `", quotes]),
        ("PUSHRAIL_LOG__LEVEL", "\"info\"", ["log.level = `", quotes]),
        (
            "PUSHRAIL_EGRESS__PROXY",
            "\"http://proxy:3128\"",
            ["egress.proxy = `", quotes],
        ),
        (
            "PUSHRAIL_EGRESS__CA_FILE",
            "\"/ca.pem\"",
            ["egress.ca_file = `", quotes],
        ),
        (
            "PUSHRAIL_EGRESS__CA_FILE",
            "/ca.pem ",
            ["egress.ca_file = `/ca.pem `", "trailing whitespace"],
        ),
        (
            "PUSHRAIL_DELIVERY__ALLOWED_NETWORKS",
            "\"10.0.0.0/8,fd00::/8\"",
            ["delivery.allowed_networks = `", quotes],
        ),
        (
            "PUSHRAIL_CREDENTIALS__KEYS",
            "\"k1:AQEB\"",
            ["credentials.keys = `***`", quotes],
        ),
    ] {
        let all = [
            ("PUSHRAIL_NODE_ID", "1"),
            ("PUSHRAIL_DATA_DIR", "/x"),
            (name, value),
        ];

        let text = refusal(load(&Flags::default(), env(&all)));

        for part in [said[0], said[1], &format!("({name})")] {
            assert!(text.contains(part), "{name}: {text}");
        }
        assert!(!text.contains("AQEB"), "{text}");
    }
    let quoted_path = flags(Some(PathBuf::from("\"node.toml\"")), &[]);
    let text = refusal(load(&quoted_path, env(&[])));
    assert!(text.contains(quotes), "{text}");
}

#[test]
fn the_file_is_read_with_a_byte_order_mark_and_in_utf_16() {
    let marked = "\u{feff}[delivery]\r\nconcurrency = 10\r\n";
    let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let (_dir, path) = file("");
    let read = |saved: &[u8]| {
        std::fs::write(&path, saved).unwrap();
        load(&flags(Some(path.clone()), &[]), env(&[]))
    };

    assert_eq!(read(marked.as_bytes()).unwrap().delivery.concurrency, 10);
    assert_eq!(read(&wide).unwrap().delivery.concurrency, 10);
    let latin_1 = refusal(read(b"# gr\xfc\xdfe\n"));
    assert!(latin_1.contains("line 1 is not UTF-8"), "{latin_1}");
}
