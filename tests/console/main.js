// Runs all console tests in sequence, with one cluster and one browser. Each test has its own tenants.

import { after } from "node:test";
import { browser } from "./browser.js";
import { stop } from "./cluster.js";
import "./access.js";
import "./add.js";
import "./deliveries.js";
import "./destinations.js";
import "./event-types.js";
import "./keyless.js";
import "./replay-choices.js";
import "./look.js";
import "./replays.js";
import "./recover.js";
import "./outage.js";
import "./search.js";
import "./routes.js";
import "./sign-on.js";
import "./tenants.js";
import "./guide.js";

after(async () => {
  await browser.close();
  stop();
});
