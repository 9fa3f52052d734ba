//! Tests the destination type `s3` against an independent server that checks signatures. Amazon's client reads the
//! objects.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use harness::api_client::event;
use harness::cluster::Cluster;
use harness::eventually::eventually;
use harness::http::get;
use harness::ports::ReservedPort;
use harness::process::{OnHarnessExit, Process};
use pushrail_api::v1;

use crate::test_env::WAIT_TIMEOUT;

/// A Python script whose first argument is the S3 server's URL. With no other arguments, the script creates a bucket
/// and a user, turns on authentication, and prints the user's access key. If that key is passed too, the script prints
/// the name and the lines of each object.
const CLIENT_SCRIPT: &str = r#"
import boto3, gzip, json, sys, urllib.request
url, key = sys.argv[1], sys.argv[2:] or ['id', 'secret']
client = lambda name: boto3.client(name, endpoint_url=url, region_name='us-east-1', aws_access_key_id=key[0], aws_secret_access_key=key[1])
if len(sys.argv) == 2:
    client('s3').create_bucket(Bucket='acme-events')
    iam = client('iam')
    iam.create_user(UserName='pushrail')
    allowed = {'Version': '2012-10-17', 'Statement': [{'Effect': 'Allow', 'Action': 's3:*', 'Resource': '*'}]}
    iam.put_user_policy(UserName='pushrail', PolicyName='s3', PolicyDocument=json.dumps(allowed))
    made = iam.create_access_key(UserName='pushrail')['AccessKey']
    urllib.request.urlopen(urllib.request.Request(url + '/moto-api/reset-auth', b'0', {'content-type': 'text/plain'}))
    print(made['AccessKeyId'], made['SecretAccessKey'])
else:
    s3 = client('s3')
    for found in s3.list_objects_v2(Bucket='acme-events').get('Contents', []):
        print('object', found['Key'])
        print(gzip.decompress(s3.get_object(Bucket='acme-events', Key=found['Key'])['Body'].read()).decode(), end='')
"#;

/// Installs the server and the client once, and returns the folder of their programs.
fn install_s3_tools() -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("moto");
    let packages = Path::new(env!("CARGO_MANIFEST_DIR")).join("it/moto-packages.txt");
    let script = "test -x \"$0/bin/moto_server\" || { python3 -m venv \"$0\" && \"$0/bin/pip\" install --quiet \
                  --disable-pip-version-check --no-compile --only-binary :all: -r \"$1\"; }";
    let done = Command::new("sh")
        .args(["-ec", script])
        .arg(&folder)
        .arg(packages)
        .output()
        .unwrap();
    assert!(done.status.success(), "{done:?}");
    folder.join("bin")
}

fn run_s3_client(programs: &Path, args: &[&str]) -> Result<String, String> {
    let mut python = Command::new(programs.join("python"));
    let done = python.args(["-c", CLIENT_SCRIPT]).args(args).output().unwrap();
    let stdout = String::from_utf8_lossy(&done.stdout).into_owned();
    done.status
        .success()
        .then_some(stdout)
        .ok_or_else(|| String::from_utf8_lossy(&done.stderr).into_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn batches_events_into_objects_exactly_once() {
    let programs = install_s3_tools();
    let port = ReservedPort::reserve();
    let url = format!("http://{}", port.address());
    let args = [
        "-H".to_owned(),
        "127.0.0.1".to_owned(),
        "-p".to_owned(),
        port.address().port().to_string(),
    ];
    let cluster = Cluster::start_three_nodes().await;
    let log = cluster.directory().join("moto.log");
    let _server = Process::spawn(&programs.join("moto_server"), &args, OnHarnessExit::Kill, &log).unwrap();
    eventually("the server listens", WAIT_TIMEOUT, || async {
        get(port.address(), "/moto-api/").await.map(drop)
    })
    .await;
    let key = run_s3_client(&programs, &[&url]).unwrap();
    let (id, secret) = key.trim().split_once(' ').unwrap();
    let api = cluster.api(1);
    api.create_tenant("acme").await.unwrap();
    let archive = v1::CreateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "archive".to_owned(),
        kind: "s3".to_owned(),
        settings: format!(r#"{{"endpoint":"{url}","bucket":"acme-events","batch":{{"wait":"2s"}}}}"#),
        credential: format!(r#"{{"access_key_id":"{id}","secret_access_key":"{secret}"}}"#),
        ..Default::default()
    };
    api.destinations().create(archive).await.unwrap();
    api.create_route("acme", "**", "archive").await.unwrap();

    let mut published = BTreeSet::new();
    for number in 0..60 {
        let payload = format!("{{\n  \"number\": 1234567890123456789{number}\n}}");
        published.insert(
            api.publish(event("acme", "order.paid", payload))
                .await
                .unwrap()
                .event,
        );
    }
    eventually("all are delivered", Duration::from_secs(60), || async {
        let counts = api
            .destination("acme", "archive")
            .await
            .unwrap()
            .counts
            .unwrap_or_default();
        (counts.delivered == 60)
            .then_some(())
            .ok_or_else(|| format!("{counts:?}"))
    })
    .await;

    let found = run_s3_client(&programs, &[&url, id, secret]).unwrap();
    let (objects, lines): (Vec<&str>, Vec<&str>) =
        found.lines().partition(|line| line.starts_with("object "));
    assert!(objects.len() <= 4, "{objects:?}");
    assert_eq!(lines.len(), 60);
    let ids: BTreeSet<String> = lines
        .iter()
        .map(|line| {
            serde_json::from_str::<serde_json::Value>(line).unwrap()["id"]
                .as_str()
                .unwrap()
                .to_owned()
        })
        .collect();
    assert_eq!(ids, published);
    assert!(
        found.contains("\"number\": 123456789012345678959"),
        "numbers keep their digits"
    );
}
