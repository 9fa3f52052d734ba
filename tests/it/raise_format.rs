//! `pushrail cluster raise-format` fails in the middle of an upgrade, whichever node receives the call.

/// Tests that need a released binary.
mod mixed_versions {
    use harness::cluster::{Cluster, ClusterOptions};
    use harness::process::pushrail_binary;
    use harness::released::unpack_binary;

    use crate::terminal::{CliTerminal, assert_contains};
    use crate::test_env::WAIT_TIMEOUT;

    #[tokio::test(flavor = "multi_thread")]
    async fn names_old_nodes_even_through_an_old_node() {
        let directory = tempfile::tempdir().unwrap();
        let old = unpack_binary("9aaaee1", directory.path());
        let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_program(&old)).await;

        cluster.node(3).terminate(WAIT_TIMEOUT).await;
        cluster.node(3).set_program(&pushrail_binary());
        cluster.restart(3);
        cluster.wait_until_ready().await;

        for node in [1, 3] {
            let terminal = CliTerminal::for_node(&mut cluster, node);
            let error = terminal
                .wait_for_output(
                    "pushrail cluster raise-format || echo failed",
                    "only supports data formats up to",
                )
                .await;
            for expected in ["failed", "node 1", "node 2"] {
                assert_contains(&error, expected);
            }
            // The old nodes report no health, which must not hold up the upgrade.
            let report = terminal
                .wait_for_output("pushrail doctor --before-stopping 1 && echo passed", "passed")
                .await;
            assert_contains(&report, "could not check the disk and the network of node 2");
            for text in [report, terminal.run_ok("pushrail cluster status 2>&1 >/dev/null")] {
                assert_eq!(text.contains("view is partial"), node == 1, "{text}");
            }
        }
    }
}
