// Shows the view of the current address, refreshes it, and handles the user's input.

import { addressWith, currentAddress } from "./address.js";
import { ApiError, trackTimes } from "./api.js";
import { clientsView } from "./clients.js";
import { el, update } from "./dom.js";
import { ageNotice, isCurrent, noteData, noteFailure } from "./freshness.js";
import { groupView, groupsView } from "./groups.js";
import { overviewView } from "./overview.js";
import { button, empty } from "./parts.js";
import { watchPlots } from "./plot.js";
import { pressRecordButton } from "./record.js";
import { addressOfField, recordsView } from "./records.js";
import { dropSearch, resumeSearch, stopSearch, watchSearch } from "./search.js";
import { topicView, topicsView } from "./topics.js";

const REFRESH_MS = 2000;
const REST_FACTOR = 4; // a view that loads slowly rests so many times as long
const REST_MS_MAX = 30_000;
const AGE_MS = 1000;
const SOON_MS = 500;
const TYPING_MS = 120;

const VIEWS = new Map([
    ["", { page: "Overview", load: overviewView }],
    ["topics", { page: "Topics", load: topicsView }],
    ["topic", { page: "Topics", load: topicView }],
    ["records", { page: "Records", load: recordsView }],
    ["groups", { page: "Groups", load: groupsView }],
    ["group", { page: "Groups", load: groupView }],
    ["clients", { page: "Clients", load: clientsView }],
]);

/** @type {Record<number, string>} */
const ERROR_TITLES = {
    0: "The server does not answer",
    400: "This address is not valid",
    401: "Log in to see this page",
    403: "You may not see this",
    404: "Not found",
};

/** @param {string} selector @returns {HTMLElement | null} */
const find = (selector) => document.querySelector(selector);
const [main, problem, live] = /** @type {HTMLElement[]} */ (["main", "#problem", "#live"].map(find));

/** @type {() => import("./dom.js").Content} */
let draw = () => null;
let hasData = false; // of this address
let drawnFreshness = "";
let subject = ""; // the view with its topic or group
let turn = 0; // only the answers of the latest turn are shown
let timer = 0;
let isPaused = false;

/** Replaces earlier work and requests in flight. @param {() => void} work @param {number} delayMs */
function schedule(work, delayMs) {
    turn++;
    clearTimeout(timer);
    timer = window.setTimeout(work, delayMs);
}

/** Whether refreshes wait. */
function isHeld() {
    // A refresh could replace selected text. But a user who copies a command waits for its result.
    const selection = getSelection();
    const isSelecting =
        selection?.isCollapsed === false && String(selection) !== find(".command")?.textContent;
    return isPaused || document.hidden || isSelecting;
}

function freshness() {
    return `${isCurrent("askedAt")} ${isCurrent("measuredAt")}`;
}

/** Data also age while the page is paused or a request hangs, so this does not wait for an answer. */
function showLiveState() {
    if (freshness() !== drawnFreshness) redraw();
    update(problem, ageNotice(isHeld()));

    const state = isHeld() ? "Paused" : !isCurrent("askedAt") || find(".error") ? "Retrying" : "Live";
    update(live, state);
    live.className = state.toLowerCase();
}

/** A temporary error leaves the last data on the screen. @param {ApiError} error */
function showError({ status, message, isTemporary, isPending }) {
    const title = ERROR_TITLES[status] ?? (isPending ? "Please wait" : "The server cannot answer now");
    if (hasData && isTemporary && status !== 404) {
        noteFailure(`${title}: ${message}`);
        return;
    }

    hasData = false;
    noteData(null);
    draw = () =>
        el(
            "section.card.error",
            { role: "alert" },
            empty(
                title,
                message,
                el(
                    "div",
                    {},
                    el("button.primary", { id: "retry" }, status === 401 ? "Log in" : "Try again"),
                    " ",
                    status !== 401 && button("Overview", "#/"),
                ),
            ),
        );
}

/** Draws the view. The focus moves into a record's panel when it opens, and back to the row afterwards. */
function redraw() {
    const row = find("tbody [aria-current]");
    drawnFreshness = freshness();
    main.classList.toggle("old", !isCurrent("askedAt"));
    update(main, el("div.stack", { "data-key": subject }, draw()));

    if (row !== find("tbody [aria-current]")) (find("aside") ?? row)?.focus({ preventScroll: true });
}

/** @param {boolean} isRefresh */
async function load(isRefresh) {
    const { view, query } = currentAddress();
    const [ownTurn, beganMs, times] = [turn, performance.now(), trackTimes()];
    const loading = VIEWS.get(view)?.load(query, isRefresh);
    const result =
        (await loading?.catch((error) => {
            if (error instanceof ApiError) return error;
            throw error;
        })) ?? new ApiError(400, "the console has no such page");
    if (ownTurn !== turn) return;

    // The first answer can lack the numbers that the server is still measuring.
    const restMs = result instanceof ApiError ? 0 : (performance.now() - beganMs) * REST_FACTOR;
    const delayMs = isRefresh ? Math.min(Math.max(REFRESH_MS, restMs), REST_MS_MAX) : SOON_MS;
    const isDropped = isRefresh && isHeld();
    if (isDropped || !(result instanceof ApiError) || result.isTemporary) schedule(refresh, delayMs);
    if (isDropped) return;

    if (result instanceof ApiError) {
        showError(result);
    } else {
        [draw, hasData] = [result, true];
        noteData(times);
    }

    redraw();
    showLiveState();
    main.removeAttribute("aria-busy");
}

function refresh() {
    if (isHeld()) schedule(refresh, SOON_MS);
    else load(true);
}

/** Loads the view of a new address. @param {number} delayMs */
function navigate(delayMs = 0) {
    const { view, query } = currentAddress();
    const page = VIEWS.get(view)?.page;
    const name = query.name ?? query.topic ?? query.id;
    dropSearch();

    document.title = [name, page, "iggy-gateway-kafka"].filter(Boolean).join(" · ");
    for (const tab of document.querySelectorAll("nav a")) {
        tab.setAttribute("aria-current", tab.textContent === page ? "page" : "false");
    }

    if (subject !== `${view} ${name}`) {
        if (main.contains(document.activeElement)) main.focus();
        subject = `${view} ${name}`;
        draw = () => el("p.loading", { role: "status" }, "Loading…");
        noteData(null);
        redraw();
    }

    hasData = false;
    main.setAttribute("aria-busy", "true");
    schedule(() => load(false), delayMs);
}

addEventListener("hashchange", () => navigate());
document.addEventListener("selectionchange", showLiveState);
document.addEventListener("visibilitychange", showLiveState);
setInterval(showLiveState, AGE_MS);

live.addEventListener("click", () => {
    isPaused = !isHeld();
    getSelection()?.removeAllRanges();
    showLiveState();
});

main.addEventListener("click", ({ target }) => {
    if (!(target instanceof Element)) return;

    if (target.id === "retry") navigate();
    if (target.id === "search-stop") stopSearch();
    else if (target.id === "search-on") resumeSearch();
    if (target.matches(".actions button")) pressRecordButton(target);
    if (target.matches("footer a[href]")) target.closest(".card")?.scrollIntoView();
    if (!target.closest("a") && getSelection()?.isCollapsed) {
        target.closest("tbody tr")?.querySelector("a")?.click();
    }
});

main.addEventListener("input", ({ target }) => {
    if (target instanceof HTMLSelectElement) location.hash = addressOfField(target);
    if (target instanceof HTMLInputElement && target.type === "search") {
        history.replaceState(null, "", addressWith({ search: target.value || null, skip: null }));
        navigate(TYPING_MS);
    }
});

main.addEventListener("submit", (event) => {
    event.preventDefault();
    const field = /** @type {Element} */ (event.target).querySelector("input");
    if (!field) return;

    // The same search begins again.
    const address = addressOfField(field);
    dropSearch(true);
    if (address === location.hash) navigate();
    else location.hash = address;
});

addEventListener("keydown", (event) => {
    if (event.key === "Escape") find("#close")?.click();

    const search = find(".search input, [name=search]");
    if (event.key === "/" && search && event.target !== search) {
        event.preventDefault();
        search.focus();
    }
});

watchPlots(redraw);
watchSearch(redraw);
navigate();
