// A customer's endpoint. It verifies each webhook with the signing secret in WEBHOOK_SECRET, and prints it.

import { createServer } from "node:http";
import { buffer } from "node:stream/consumers";
import { verifyWebhook } from "pushrail";

const port = Number(process.env.RECEIVER_PORT ?? 3001);
const secret = process.env.WEBHOOK_SECRET;
if (!secret) throw new Error("Set WEBHOOK_SECRET to the signing secret that the portal showed.");

createServer(async (request, response) => {
  try {
    const body = await buffer(request);
    const { id } = await verifyWebhook(secret, body, request.headers);
    console.log(id, body.toString());
    response.writeHead(204).end();
  } catch (error) {
    console.log(`Rejected a request: ${error}`);
    response.writeHead(400).end();
  }
}).listen(port, "127.0.0.1", () => console.log(`The receiver is at http://127.0.0.1:${port}/`));
