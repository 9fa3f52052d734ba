//! A portal link is valid only with the key ring that signed it. `tests/console` tests the pages themselves.

use harness::cluster::Shape;
use harness::http;

use crate::private::{NEW_KEY, OLD_KEY};
use crate::terminal::Terminal;
use crate::world::World;

#[tokio::test(flavor = "multi_thread")]
async fn the_same_data_under_another_key_ring_open_no_link() {
    let mut world = World::of(
        Shape::three()
            .nodes(1)
            .set(&format!("credentials.keys={OLD_KEY}")),
    )
    .await;
    world.api().create_tenant("acme").await.unwrap();
    let printed = Terminal::of(&mut world)
        .runs("pushrail keys link --tenant acme --role reader --base-url https://example.com");
    let link = printed
        .split_whitespace()
        .find_map(|word| word.strip_prefix("https://example.com"))
        .unwrap();

    let mut opens = Vec::new();
    for keys in [format!("{NEW_KEY},{OLD_KEY}"), NEW_KEY.to_owned()] {
        world.cluster.kill(1);
        world.cluster.node(1).set(format!("credentials.keys={keys}"));
        world.cluster.restart(1);
        world.cluster.ready().await;
        opens.push(
            http::get(world.cluster.http_addresses()[0], link)
                .await
                .unwrap()
                .0
                < 400,
        );
    }

    assert_eq!(opens, [true, false]);
}
