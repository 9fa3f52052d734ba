// Finds and updates elements, and keeps a page's state in its URL.

/**
 * Returns an element that must exist on the page.
 * @template {Element} T
 * @param {string} selector
 * @param {new () => T} type
 * @param {ParentNode} within
 */
export function one(selector, type, within = document) {
  const found = within.querySelector(selector);
  if (!(found instanceof type)) throw new Error(`the page has no ${selector}`);
  return found;
}

/**
 * Updates the DOM node `shown` to match `fresh`. Unchanged nodes are kept, which preserves focus, selection and
 * expanded sections.
 * @param {ChildNode} shown
 * @param {ChildNode} fresh
 */
export function update(shown, fresh) {
  if (shown.isEqualNode(fresh)) return;
  const alike = shown instanceof Element && fresh instanceof Element && shown.tagName === fresh.tagName;
  // Replace a changed button instead of updating it. Its action may have changed, so it must not keep the focus.
  if (!alike || shown.id !== fresh.id || shown.tagName === "BUTTON") {
    shown.replaceWith(fresh);
    return;
  }
  for (const name of new Set([...shown.getAttributeNames(), ...fresh.getAttributeNames()])) {
    if (name === "open") continue;
    const value = fresh.getAttribute(name);
    if (value === null) shown.removeAttribute(name);
    else shown.setAttribute(name, value);
  }
  const [before, after] = [[...shown.childNodes], [...fresh.childNodes]];
  for (const [index, child] of after.entries()) {
    if (index < before.length) update(before[index], child);
    else shown.append(child);
  }
  for (const child of before.slice(after.length)) child.remove();
}

/**
 * Sets query parameters in the URL, and removes those that are empty.
 * @param {Record<string, string | number>} fields
 */
export function remember(fields) {
  const url = new URL(location.href);
  for (const [name, value] of Object.entries(fields)) {
    if (value === "") url.searchParams.delete(name);
    else url.searchParams.set(name, String(value));
  }
  if (url.href !== location.href) history.replaceState(null, "", url);
}
