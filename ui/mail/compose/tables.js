// Tables in the editor. Those that hold data are kept; those that only arrange a page become lines.

/** @param {Element} parent @param {string} selector @returns {HTMLElement[]} */
const childrenOf = (parent, selector) => [...parent.querySelectorAll(`:scope > :is(${selector})`)].filter((child) => child instanceof HTMLElement);

/** @param {Element} table @returns {HTMLElement[][]} The cells of each row. */
export const rowsOf = (table) => childrenOf(table, 'tr').map((row) => childrenOf(row, 'td, th'));

/** Whether it has several rows and columns of text, and no table inside. @param {Element} table */
function holdsData(table) {
  const rows = rowsOf(table);
  const hasColumns = rows.some((cells) => cells.filter((cell) => cell.textContent?.trim()).length > 1);
  return rows.length > 1 && hasColumns && !table.querySelector('table');
}

/** Replaces the tables that hold no data, and rows and cells outside of a table, with their content. @param {HTMLElement} root */
export function unwrapLayout(root) {
  const kept = new Set(/** @type {Element[]} */ ([...root.querySelectorAll('table')].filter(holdsData).flatMap((table) => [table, ...childrenOf(table, 'tr'), ...rowsOf(table).flat()])));

  for (const node of root.querySelectorAll('table, tr, td, th')) {
    if (kept.has(node)) continue;

    const content = node.localName === 'tr' ? document.createElement('div') : new DocumentFragment();
    if (node.matches('td, th')) content.append(' ');
    while (node.firstChild) content.append(node.firstChild);
    node.replaceWith(content);
  }
}
