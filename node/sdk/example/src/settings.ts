// The shop's settings, which come from the environment.

export const PORT = Number(process.env.PORT ?? 3000);

/** The origin at which browsers reach the shop. */
export const APP_URL = process.env.APP_URL ?? `http://localhost:${PORT}`;

/** The HTTP addresses of the Pushrail nodes, separated by commas. */
export const SERVERS = process.env.PUSHRAIL_HTTP_SERVERS ?? "";
if (!SERVERS) throw new Error("Set PUSHRAIL_HTTP_SERVERS to the HTTP addresses of the Pushrail nodes.");

const [first] = SERVERS.split(",");

/** The origin at which browsers reach the Pushrail nodes. */
export const PORTAL_URL = process.env.PORTAL_URL ?? (first.includes("://") ? first : `http://${first}`);
