// Starts three nodes with single sign-on, behind a load balancer that sends the start of a sign-in to node 1, the
// callback to node 2, and all other requests to node 3. Node 2 reaches the provider through a proxy.

import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { request as forward } from "node:http";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { pipeline } from "node:stream";
import { api, eventually, freePorts, pushrail, serve } from "./cluster.js";
import { CLIENT, provider } from "./sign-on-provider.js";

const NODE_BY_PATH = { "/console/sign-on": 0, "/console/sign-on/callback": 1 };

/** Starts the nodes. The returned provider is not running yet. */
export async function startCluster(people) {
  const made = { log: "", tunnels: 0, members: [], secretFile: `${tmpdir()}/client-secret` };
  const balancer = await serve((request, response) => {
    const { http } = made.members[NODE_BY_PATH[request.url.split("?")[0]] ?? 2];
    const { method, headers } = request;
    const onward = forward(`http://${http}${request.url}`, { method, headers, agent: false }, (reply) =>
      pipeline(reply, response.writeHead(reply.statusCode, reply.headers), () => {}),
    );
    request.pipe(onward.on("error", () => response.destroy()));
  });
  const proxy = await serve();
  const [providerPort, ...ports] = await freePorts(10);
  proxy.server.on("connect", (request, socket) => {
    if (request.url !== `localhost:${providerPort}`) return socket.destroy();
    made.tunnels += 1;
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    pipeline(socket, connect(providerPort, "127.0.0.1"), socket, () => {});
  });
  made.url = `http://127.0.0.1:${balancer.port}/console`;
  made.provider = await provider(providerPort, `${made.url}/sign-on/callback`, people);
  writeFileSync(made.secretFile, `${CLIENT.client_secret}\n`);
  writeFileSync(
    `${tmpdir()}/sign-on.toml`,
    `auth = { required = "on", bootstrap_key_file = "${tmpdir()}/first-key" }
    credentials.keys_file = "${tmpdir()}/key-ring"
    delivery.allowed_networks = ["127.0.0.0/8"]
    log.level = "info,openraft=off,pushrail_core=debug,reqwest=debug"
    [sign_on]
    issuer = "${made.provider.issuer}"
    client_id = "${CLIENT.client_id}"
    client_secret_file = "${made.secretFile}"
    redirect_url = "${made.url}/sign-on/callback"
    ca_file = "${made.provider.caFile}"
    scopes = ["email", "groups"]
    operator_groups = ["site reliability"]
    hosted_domains = ["Example.com"]
    reader_groups = ["support"]`,
  );

  const children = [];
  const start = ({ node, client, peer, http }, settings) => {
    const files = [`--config=${tmpdir()}/sign-on.toml`, `--data-dir=${tmpdir()}/sign-on-${node}`];
    const addresses = [`--listen=${client}`, `--peer-listen=${peer}`, `--http-listen=${http}`];
    const flags = settings.map((setting) => `--set=sign_on.${setting}`);
    const child = pushrail(["serve", `--node-id=${node}`, ...files, ...addresses, ...flags], {}, "pipe");
    child.stderr.on("data", (lines) => {
      made.log += lines;
    });
    children[node - 1] = child;
  };
  const ready = ({ http }) => eventually(async () => assert.ok((await fetch(`http://${http}/readyz`)).ok, made.log));
  for (const node of [1, 2, 3]) {
    const [client, peer, http] = ports.splice(0, 3).map((port) => `127.0.0.1:${port}`);
    made.members.push({ node, client, peer, http });
    start(made.members.at(-1), node === 2 ? [`proxy=http://127.0.0.1:${proxy.port}`] : []);
  }
  made.api = (path, body) => api(path, body, undefined, `http://${made.members[2].http}`);
  await eventually(() => made.api("cluster:init", { members: made.members }));
  await Promise.all(made.members.map(ready));

  /** Restarts the node that serves the pages, with changed `sign_on` settings. */
  made.restart = async (...settings) => {
    children[2].kill();
    await once(children[2], "exit");
    start(made.members[2], settings);
    await ready(made.members[2]);
  };
  made.stop = () => {
    for (const child of children) child.kill("SIGKILL");
    made.provider.stop();
  };
  return made;
}
