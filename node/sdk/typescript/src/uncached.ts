// Keeps frameworks that patch `fetch`, such as Next.js, from caching the API's responses.

/** Wraps a custom `fetch`, or else the global one, which a framework can replace at any time. */
export function uncached(custom: typeof fetch | undefined): (url: string, init: RequestInit) => Promise<Response> {
  let hasCacheOption = true;
  return async (url, init) => {
    const send = custom ?? fetch;
    try {
      if (hasCacheOption) return await send(url, { ...init, cache: "no-store" });
    } catch (error) {
      // Some edge runtimes reject the option, before they send anything.
      if (!/\bcache\b.* (not implemented|not supported|unsupported)|unsupported .*cache/i.test(String(error)))
        throw error;
      hasCacheOption = false;
    }
    return send(url, init);
  };
}

/** Returns whether Next.js or React threw a value to stop prerendering a page. They must get it back unchanged. */
export function stopsPrerendering(thrown: unknown): boolean {
  const { digest, code, $$typeof } = Object(thrown);
  return typeof digest === "string" || code === "NEXT_STATIC_GEN_BAILOUT" || $$typeof === Symbol.for("react.postpone");
}
