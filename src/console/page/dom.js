// Builds elements and updates the page in place. A string always becomes a text node, never markup.

/** @typedef {Node | string | false | null | undefined} Leaf */
/** @typedef {Leaf | (Leaf | Leaf[])[]} Content */
/** @typedef {Record<string, string | number | boolean | null | undefined>} Attributes */

const SVG_TAGS = new Set(["svg", "path", "line", "text", "rect", "circle"]);

// These characters would reverse the text around them.
const DIRECTIONS = /[\u202a-\u202e\u2066-\u2069]/g;

/** @param {string} text */
function visible(text) {
    return text.replace(DIRECTIONS, (character) => `\\u${character.charCodeAt(0).toString(16)}`);
}

/**
 * Makes an element. Attributes and content that are false, null or undefined are left out.
 * @param {string} selector a tag with its classes, as in "td.number"
 * @param {Attributes} attributes
 * @param {Content[]} content
 * @returns {Element}
 */
export function el(selector, attributes = {}, ...content) {
    const [tag, ...classes] = selector.split(".");
    const element = SVG_TAGS.has(tag)
        ? document.createElementNS("http://www.w3.org/2000/svg", tag)
        : document.createElement(tag);

    element.classList.add(...classes.filter(Boolean));
    for (const [name, value] of Object.entries(attributes)) {
        if (value !== false && value != null) element.setAttribute(name, String(value));
    }
    for (const child of content.flat(2)) {
        if (child) element.append(typeof child === "string" ? visible(child) : child);
    }
    return element;
}

/** Nodes with the same key stand for the same thing. @param {Node} node */
function keyOf(node) {
    return `${node.nodeName} ${node instanceof Element ? node.getAttribute("data-key") : ""}`;
}

/** @param {Node} old @param {Node} fresh */
function updateNode(old, fresh) {
    if (old.isEqualNode(fresh)) return;
    if (!(old instanceof Element && fresh instanceof Element)) {
        old.nodeValue = fresh.nodeValue;
        return;
    }

    const value = "value" in fresh ? fresh.value : null;
    for (const name of old.getAttributeNames()) {
        if (!fresh.hasAttribute(name)) old.removeAttribute(name);
    }
    for (const { name, value } of fresh.attributes) {
        if (old.getAttribute(name) !== value) old.setAttribute(name, value);
    }
    updateChildren(old, fresh);

    // A field that the user has changed no longer follows its attributes.
    if ("value" in old && old.value !== value) old.value = value;
}

/** @param {Element} old @param {Element} fresh */
function updateChildren(old, fresh) {
    /** @type {Map<string, ChildNode[]>} */
    const unused = new Map();
    for (const child of old.childNodes) {
        const same = unused.get(keyOf(child)) ?? [];
        same.push(child);
        unused.set(keyOf(child), same);
    }

    const children = [...fresh.childNodes].map((child) => {
        const kept = unused.get(keyOf(child))?.shift();
        if (kept) updateNode(kept, child);
        return kept ?? child;
    });
    for (const child of [...unused.values()].flat()) child.remove();

    let next = old.firstChild;
    for (const child of children) {
        if (child === next) next = next.nextSibling;
        else old.insertBefore(child, next);
    }
}

/**
 * Gives an element new content. Existing nodes are reused, so focus, selection and scroll positions stay.
 * Siblings that can appear or move need the attribute data-key.
 * @param {Element} parent
 * @param {Content} content
 */
export function update(parent, content) {
    const focused = document.activeElement;
    updateChildren(parent, el("div", {}, content));

    // A row loses the focus when it moves.
    if (focused instanceof HTMLElement && focused !== document.activeElement) {
        focused.focus({ preventScroll: true });
    }
}
