// Starts the interactive parts of a page. Only the replay page requires JavaScript.

import { startAdd } from "./add.js";
import { startChatOffer } from "./chat.js";
import { startControls } from "./controls.js";
import { startKeys } from "./keys.js";
import { startLive } from "./live.js";
import { startLogo } from "./logo.js";
import { startPortal } from "./portal.js";
import { startRefresh } from "./refresh.js";
import { startReplay } from "./replay.js";
import { startSetup } from "./setup.js";
import { localize, localizeControls, showZone } from "./times.js";
import { startTypePicker } from "./type-picker.js";

localize(document);
showZone();
startControls();
if (document.querySelector(".portal")) startPortal();
if (document.querySelector("#logo-file")) startLogo();
const search = document.querySelector("#event-search");
if (search instanceof HTMLFormElement) localizeControls(search);
for (const picker of document.querySelectorAll("[data-type-picker]")) startTypePicker(picker);
const prepared = document.querySelector("[data-setup]");
if (prepared instanceof HTMLFormElement) startSetup(prepared);
if (document.querySelector("#add")) startAdd();
startChatOffer();
if (document.querySelector("#keys")) startKeys();
if (document.querySelector("#pause")) startLive();
if (document.querySelector("#replay")) startReplay();
if (document.querySelector("[data-refresh]")) startRefresh();
