// Starts a real SMTP server that requires STARTTLS and a login, and reads the messages that it has received.

import { spawn } from "node:child_process";
import { mkdirSync, readFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { fileURLToPath } from "node:url";

const FOLDER = `${tmpdir()}/mail`;

/** Starts the server, which exits with this process. Returns it, and the settings with which a node reaches it. */
export async function startMailServer(port) {
  mkdirSync(FOLDER);
  const program = fileURLToPath(new URL("../harness/smtp_server.py", import.meta.url));
  const child = spawn(program, [port, FOLDER], { stdio: ["pipe", "pipe", "inherit"] });
  await new Promise((ready, fail) => {
    child.stdout.once("data", ready);
    child.once("exit", (code) => fail(new Error(`the SMTP server exited with code ${code}`)));
  });
  for (const handle of [child, child.stdin, child.stdout]) handle.unref();
  const variables = {
    PUSHRAIL_EMAIL__SERVER: `localhost:${port}`,
    PUSHRAIL_EMAIL__FROM: "Acme Cloud <hooks@acme.example>",
    PUSHRAIL_EMAIL__LINK: "https://acme.example/webhooks/{destination}",
    PUSHRAIL_EMAIL__USERNAME: "mailer",
    PUSHRAIL_EMAIL__PASSWORD: "mail-password",
    PUSHRAIL_EMAIL__CA_FILE: `${FOLDER}/ca.pem`,
  };
  return { child, variables };
}

/** Returns the first message whose subject matches. Throws if none has arrived. */
export function findMessage(subject) {
  const lines = readFileSync(`${FOLDER}/messages.jsonl`, "utf8").trim().split("\n");
  const found = lines.map((line) => JSON.parse(line)).find(({ headers }) => subject.test(headers.Subject));
  if (!found) throw new Error(`no subject matches ${subject}: ${lines}`);
  return found;
}
