//! Tests common input quirks: stray quotes and spaces, unexpanded variables, byte order marks and UTF-16 files.

use super::*;

#[test]
fn rejects_stray_quotes_spaces_and_variables() {
    let quotes = "quotes are treated as part of the value";
    for (name, value, expected) in [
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

        let text = error_message(load(&NodeFlags::default(), env(&all)));

        for part in [expected[0], expected[1], &format!("({name})")] {
            assert!(text.contains(part), "{name}: {text}");
        }
        assert!(!text.contains("AQEB"), "{text}");
    }
    let quoted_path = flags(Some(PathBuf::from("\"node.toml\"")), &[]);
    let text = error_message(load(&quoted_path, env(&[])));
    assert!(text.contains(quotes), "{text}");
}

#[test]
fn reads_file_with_bom_or_utf16() {
    let with_bom = "\u{feff}[delivery]\r\nconcurrency = 10\r\n";
    let utf16: Vec<u8> = with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let (_dir, path) = write_config_file("");
    let read = |saved: &[u8]| {
        std::fs::write(&path, saved).unwrap();
        load(&flags(Some(path.clone()), &[]), env(&[]))
    };

    assert_eq!(read(with_bom.as_bytes()).unwrap().delivery.concurrency, Some(10));
    assert_eq!(read(&utf16).unwrap().delivery.concurrency, Some(10));
    let latin_1 = error_message(read(b"# gr\xfc\xdfe\n"));
    assert!(latin_1.contains("line 1 is not UTF-8"), "{latin_1}");
}
