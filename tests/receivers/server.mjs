// Node.js receivers that print each event's ID. The test replaces each name between at signs with a free address.
import { readFileSync } from "node:fs";
import { createSecureServer } from "node:http2";
import { createServer } from "node:https";

const tls = { cert: readFileSync("server.crt"), key: readFileSync("server.key") };

function listen(address, server) {
  const [host, port] = address.split(":");
  server.listen(Number(port), host).on("request", (request, response) => {
    request.resume().on("end", () => {
      console.log(request.headers["webhook-id"]);
      response.writeHead(204).end();
    });
  });
}

listen("@node-few-requests@", Object.assign(createServer(tls), { maxRequestsPerSocket: 3 }));
listen("@node-only-http2@", createSecureServer({ ...tls, settings: { maxConcurrentStreams: 1 } }));
