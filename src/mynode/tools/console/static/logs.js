// The end of each node's log: a row of cells, one for each entry.

import { html, number } from "./dom.js";

// The state of an entry on a node; "" if the node does not have it.
export function progress(status, index) {
  if (index > status.last_log_index) return "";
  if (index <= status.applied_index) return "applied";
  if (index <= status.commit_index) return "committed";
  return index <= status.durable_index ? "durable" : "appended";
}

export class Logs {
  // With few cells, there is room for a first row that numbers the entries.
  constructor(root, cells = 40) {
    this.ruler = cells < 20 ? makeRow("entry", cells, "ruler") : null;
    this.root = root;
    this.length = cells;
    this.rows = new Map();
  }

  // Each node has `number` and `status`, which is null if it is not known; also the `terms` of its entries, if known.
  show(nodes) {
    const newest = Math.max(...nodes.map(({ status }) => status?.last_log_index ?? 0));
    const end = Math.max(this.length, newest);
    const numbers = nodes.map((node) => node.number).join();
    if (numbers !== this.numbers) {
      this.numbers = numbers;
      this.rows = new Map(nodes.map((node) => [node.number, makeRow(`node ${node.number}`, this.length)]));
      this.root.replaceChildren(...[this.ruler, ...this.rows.values()].filter(Boolean).map((row) => row.element));
    }
    this.ruler?.cells.forEach((cell, i) => (cell.textContent = end - this.length + 1 + i));
    for (const { number: of, status, terms } of nodes) {
      const row = this.rows.get(of);
      row.cells.forEach((cell, i) => {
        const index = end - this.length + 1 + i;
        const state = status ? progress(status, index) : "";
        const term = (state && terms?.[index - 1]) || "";
        if (cell.textContent !== String(term)) cell.textContent = term;
        if (cell.className !== `cell ${state}`) cell.className = `cell ${state}`;
      });
      const behind = status ? newest - status.last_log_index : 0;
      // A restored cluster numbers its entries by the clock, so an empty log would seem 10^15 entries behind.
      const lag = status?.last_log_index ? `${number(behind)} behind` : "empty";
      const words = !status ? "down" : behind >= this.length ? lag : this.ruler ? "" : number(status.last_log_index);
      if (row.words.textContent !== words) row.words.textContent = words;
    }
  }
}

function makeRow(of, length, kind = "") {
  const cells = Array.from({ length }, () => html("i", { class: "cell" }));
  const words = html("span", { class: "index" });
  const strip = html("span", { class: "strip", "aria-hidden": "true" }, ...cells);
  return { cells, words, element: html("div", { class: `log ${kind}` }, html("b", {}, of), strip, words) };
}
