// Tests the SDK under Jest, where the built-in classes differ from those that Node.js itself uses.

const { PushrailError } = require("pushrail");
const { publish } = require("./application.js");

test("a call reaches the cluster", async () => {
  const error = await publish(process.env.TEST_SERVERS, await new Response("{}").arrayBuffer()).catch((error) => error);

  expect(error).toBeInstanceOf(PushrailError);
  expect(error.reason).toBe("TENANT_NOT_FOUND");
});

test("the errors of fetch are recognized", async () => {
  const [{ servers, message, ...expected }] = JSON.parse(process.env.TEST_TLS_CASES).failures;

  const call = publish(servers, new ArrayBuffer(0));

  await expect(call).rejects.toMatchObject({ ...expected, message: expect.stringMatching(message) });
});
