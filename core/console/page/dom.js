/** Builds and updates elements. Strings only ever become text nodes or attribute values, so no data can be markup. */

/** @typedef {Node | string | false | undefined} Child */
/** @typedef {Record<string, string | number | false | undefined>} Attributes */

/**
 * @param {string} tag with its classes, as in `span.soft`
 * @param {Attributes} [attributes]
 * @param {...Child} children
 */
export function html(tag, attributes = {}, ...children) {
  const [name = "", ...classes] = tag.split(".");
  return filled(
    document.createElement(name),
    { class: classes.join(" ") || undefined, ...attributes },
    children,
  );
}

/**
 * @param {string} name
 * @param {Attributes} attributes
 * @param {...Child} children
 */
export function svg(name, attributes, ...children) {
  return filled(document.createElementNS("http://www.w3.org/2000/svg", name), attributes, children);
}

/**
 * @template {Element} E
 * @param {E} element
 * @param {Attributes} attributes
 * @param {Child[]} children
 */
function filled(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (value !== undefined && value !== false) element.setAttribute(name, String(value));
  }
  element.append(...nodesOf(children));
  return element;
}

/** @param {Child[]} children */
function nodesOf(children) {
  return children.flatMap((child) =>
    !child
      ? []
      : typeof child === "string"
      ? [new Text(child)]
      : child instanceof DocumentFragment
      ? [...child.childNodes]
      : [child]
  );
}

/** An element of index.html. @param {string} selector */
export function find(selector) {
  return /** @type {HTMLElement} */ (document.querySelector(selector));
}

/**
 * Gives the element these children. It touches only what differs, so focus, selection and scrolling survive a refresh.
 * New nodes may be dropped in favour of old ones: they must not have listeners.
 *
 * @param {Element} parent
 * @param {...Child} children
 */
export function update(parent, ...children) {
  patch(parent, nodesOf(children));
}

/** @param {Element} parent @param {Node[]} nodes */
function patch(parent, nodes) {
  const present = [...parent.childNodes];
  for (const [i, node] of nodes.entries()) {
    const old = present[i];
    if (old === undefined) parent.append(node);
    else if (old.isEqualNode(node)) continue;
    else if (old instanceof Element && node instanceof Element && old.tagName === node.tagName) {
      for (const name of old.getAttributeNames()) if (!node.hasAttribute(name)) old.removeAttribute(name);
      for (const { name, value } of node.attributes) {
        if (old.getAttribute(name) !== value) old.setAttribute(name, value);
      }
      patch(old, [...node.childNodes]);
    } else old.replaceWith(node);
  }
  for (const old of present.slice(nodes.length)) old.remove();
}

/** Buttons of which one is pressed. @param {readonly string[]} names @param {string} chosen */
export function choices(names, chosen) {
  return names.map((name) =>
    html("button", { type: "button", value: name, "aria-pressed": String(name === chosen) }, name)
  );
}

/** Calls `act` for clicks on the buttons in the element, also on later ones. @param {Element} parent @param {(button: HTMLButtonElement) => void} act */
export function onButton(parent, act) {
  parent.addEventListener("click", ({ target }) => {
    const button = target instanceof Element ? target.closest("button") : null;
    if (button !== null) act(button);
  });
}

/** A line to copy, for an element with {@link copyOnClick}. @param {string} title @param {string} text */
export function snippet(title, text) {
  const button = html("button", { type: "button", "aria-label": `Copy: ${title}` }, "Copy");
  // A list of addresses wraps at its commas, and not within a number.
  const parts = text.split(/(?<=,)/).flatMap((part) => [part, html("wbr", {})]);
  return html("div.snippet", {}, html("h3", {}, title), button, html("pre", {}, ...parts));
}

/** Without TLS, only localhost has the clipboard. Elsewhere the line is selected, for the user to copy. @param {Element} parent */
export function copyOnClick(parent) {
  onButton(parent, async (button) => {
    const line = /** @type {Element} */ (button.nextElementSibling);
    try {
      await navigator.clipboard.writeText(line.textContent ?? "");
      button.textContent = "Copied";
    } catch {
      getSelection()?.selectAllChildren(line);
    }
  });
}

const COLORS = 10;

/** The class that sets `--color` to a node's colour. @param {number} color */
export function colorClass(color) {
  return `node${color % COLORS}`;
}

/** A node's name behind its colour. @param {{ name: string, color: number }} node */
export function nodeLabel({ name, color }) {
  return html(`span.node.${colorClass(color)}`, {}, name);
}
