// The address of a view is the URL's fragment: #/VIEW?PARAMETERS. It holds all choices of the user.

/** @typedef {Record<string, string | undefined>} Query */
/** @typedef {Record<string, string | number | null | undefined>} Values */

/** Returns "?a=1", without the values that are null or undefined. @param {Values} values */
export function queryText(values) {
    const pairs = Object.entries(values).filter(([, value]) => value != null);
    const encoded = pairs.map(([name, value]) => `${name}=${encodeURIComponent(String(value))}`);
    return encoded.length ? `?${encoded.join("&")}` : "";
}

/** @returns {{view: string, query: Query}} */
export function currentAddress() {
    const [view, ...rest] = location.hash.replace(/^#\/?/, "").split("?");
    return { view, query: Object.fromEntries(new URLSearchParams(rest.join("?"))) };
}

/** @param {string} view @param {Values} values */
export function addressOf(view, values = {}) {
    return `#/${view}${queryText(values)}`;
}

/** The current address with other parameters; null removes one. @param {Values} changes */
export function addressWith(changes) {
    const { view, query } = currentAddress();
    return addressOf(view, { ...query, ...changes });
}
