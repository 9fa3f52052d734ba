// Tells the page that embeds the portal how high its frame should be, and when the session has ended.

export function startPortal() {
  if (parent === window) return;
  const root = document.documentElement;
  const allowed = root.dataset.hosts?.split(" ").filter(Boolean) ?? [];
  // A message to another origin than the parent's is dropped, but browsers also log it as an error.
  const host = location.ancestorOrigins?.[0];
  // Only the page of an ended session allows "*". It shows no data, so any host may get its messages.
  const origins = allowed.filter((origin) => origin === "*" || !host || host === "null" || host === origin);

  if (document.getElementById("ended")) {
    for (const origin of origins) parent.postMessage({ type: "portal:ended" }, origin);
  }
  function report() {
    // Unlike `scrollHeight`, the height of the root element can be less than that of the frame.
    const height = Math.ceil(root.getBoundingClientRect().height);
    for (const origin of origins) parent.postMessage({ type: "portal:height", height }, origin);
  }
  new ResizeObserver(report).observe(root);
  // Browsers pause observers in a frame that is scrolled out of view.
  addEventListener("load", report);
}
