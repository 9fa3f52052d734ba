// Gives the portal's frame the height of its content, so that the frame needs no scroll bar.

const portal = /** @type {HTMLIFrameElement} */ (document.getElementById("portal"));
addEventListener("message", ({ source, origin, data }) => {
  if (source !== portal.contentWindow || origin !== new URL(portal.src).origin) return;
  if (data.type === "portal:height") portal.style.height = `${data.height}px`;
});
