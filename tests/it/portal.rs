//! A portal link is valid only with the key ring that signed it. `tests/console` tests the pages themselves.

use harness::cluster::ClusterOptions;
use harness::http;

use crate::private::{NEW_KEY, OLD_KEY};
use crate::terminal::CliTerminal;
use crate::test_env::TestEnv;

#[tokio::test(flavor = "multi_thread")]
async fn portal_link_is_invalid_with_other_key_ring() {
    let mut env = TestEnv::start(
        ClusterOptions::three_nodes()
            .with_nodes(1)
            .with_setting(&format!("credentials.keys={OLD_KEY}")),
    )
    .await;
    env.api().create_tenant("acme").await.unwrap();
    let printed = CliTerminal::new(&mut env)
        .run_ok("pushrail keys link --tenant acme --role reader --base-url https://example.com");
    let link = printed
        .split_whitespace()
        .find_map(|word| word.strip_prefix("https://example.com"))
        .unwrap();

    let mut opens = Vec::new();
    for keys in [format!("{NEW_KEY},{OLD_KEY}"), NEW_KEY.to_owned()] {
        env.cluster.kill(1);
        env.cluster
            .node(1)
            .add_setting(format!("credentials.keys={keys}"));
        env.cluster.restart(1);
        env.cluster.wait_until_ready().await;
        opens.push(http::get(env.cluster.http_addresses()[0], link).await.unwrap().0 < 400);
    }

    assert_eq!(opens, [true, false]);
}
