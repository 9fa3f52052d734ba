// An application that tsc compiles to CommonJS, and that Jest then loads.

import { Pushrail } from "pushrail";

export function publish(servers: string, payload: ArrayBuffer) {
  return new Pushrail({ servers }).publish("missing", { type: "order.paid", payload });
}
