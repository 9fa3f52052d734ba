// Iterates over the pages of a method's results.

import type { Endpoint } from "./request.js";
import type { CallOptions, Transport } from "./transport.js";

/** The items of a list. Pages are fetched as the iteration reaches them. */
export interface List<Page, Item> extends AsyncIterable<Item> {
  /** Iterates over whole responses instead of items. A page can be empty even if more pages follow. */
  pages(): AsyncIterable<Page>;
}

/** Iterates over a method's responses until one has no `next_page_token`. */
export function pages<Page extends { next_page_token?: string | null }>(
  transport: Transport,
  endpoint: Endpoint,
  request: object,
  options: CallOptions | undefined,
): AsyncIterable<Page> {
  return {
    async *[Symbol.asyncIterator]() {
      for (let next = request; ; ) {
        const page = await transport.call<Page>(endpoint, next, options);
        yield page;
        if (!page.next_page_token) return;
        next = { ...request, page_token: page.next_page_token };
      }
    },
  };
}

/** Flattens pages into their items. */
export function list<Page, Item>(source: AsyncIterable<Page>, items: (page: Page) => Item[]): List<Page, Item> {
  return {
    pages: () => source,
    async *[Symbol.asyncIterator]() {
      for await (const page of source) yield* items(page);
    },
  };
}
