// A space-time diagram: a line for each node, and messages on their way between the lines.
// Above them, each statement, answer and fault has its own line of text, in the order of time.

import { html, svg } from "./dom.js";
import { KIND_OF } from "./ring.js";

const [LEFT, ROW, LINE] = [58, 40, 15];
const MAX_MESSAGES = 400;
const MAX_NOTES = 40;
const CHAR_WIDTH = 6.7; // of the labels' monospaced font
const isBeat = ({ kind }) => KIND_OF[kind] === "heartbeat" || !KIND_OF[kind];

export class SpaceTime {
  constructor(root) {
    this.root = root;
  }

  // Draw what happened in one step. `before` has the nodes' states at its beginning, by number.
  draw(records, before, nodes) {
    this.width = Math.max(300, Math.min(this.root.clientWidth, 1300));
    this.#scale(records);
    this.labels = [];
    const placed = this.#place(notes(records));
    const top = 16 + (placed.at(-1)?.bottom ?? 0);
    this.height = top + ROW * nodes.length;
    const y = (node) => top + ROW * (nodes.indexOf(node) + 0.4);
    const messages = chosen(records.filter((record) => record.kind));
    this.cover = svg("rect", { class: "future", y: 0, width: this.width, height: this.height });
    this.root.replaceChildren(
      svg(
        "svg",
        { class: "spacetime", width: this.width, height: this.height, role: "img", "aria-label": "Messages over time" },
        ...nodes.flatMap((node) => this.#lane(node, y(node), records, before.get(node))),
        ...messages.flatMap((message) => this.#message(message, y)),
        ...this.#words(messages.filter((message) => !isBeat(message)), y),
        ...placed.flatMap((note) => this.#pointer(note, y)),
        ...placed.map(noteText),
        this.cover,
      ),
    );
  }

  // Show the first part (0 to 1) of the step. Returns the time at which it ends.
  play(part) {
    const x = LEFT + part * (this.width - LEFT);
    this.cover.setAttribute("x", x);
    if (part === 1) return Infinity;
    const next = this.xs.findIndex((each) => each > x);
    return next <= 0 ? this.times[0] : this.times[next - 1];
  }

  // Each moment gets an x coordinate. The distance between two grows with the square root of the time between them,
  // up to a limit. Moments with nothing but heartbeats get little room.
  #scale(records) {
    const moments = (some) => new Set(some.flatMap(({ t, arrives }) => (arrives ? [t, arrives] : [t])));
    const eventful = moments(records.filter((record) => !record.kind || !isBeat(record)));
    this.times = [...moments(records)].sort((a, b) => a - b);
    const ways = [0];
    this.times.slice(1).forEach((time, i) => {
      const weight = eventful.has(time) || eventful.has(this.times[i]) ? 1 : 0.2;
      ways.push(ways[i] + weight * (Math.min(Math.sqrt(time - this.times[i]), 3) + 0.3));
    });
    const unit = (this.width - LEFT - 40) / (ways.at(-1) || 1);
    this.xs = ways.map((way) => LEFT + 12 + way * unit);
    this.x = (time) => this.xs[this.times.indexOf(time)];
  }

  #lane(node, y, records, first) {
    const states = [first, ...records.filter((record) => record.node === node)].filter(Boolean);
    const parts = states.map((state, i) => {
      const from = i === 0 ? LEFT : this.x(state.t);
      const to = states[i + 1] ? this.x(states[i + 1].t) : this.width;
      return svg("line", { class: `lane ${state.role}`, x1: from, x2: to, y1: y, y2: y });
    });
    return [svg("text", { x: 0, y: y + 4 }, `node ${node}`), ...parts];
  }

  // Messages that reach a node at the same time share a label.
  #words(messages, y) {
    const said = new Map();
    for (const { to, words, arrives } of messages) {
      const arrival = `${arrives} ${to}`;
      if (words && arrives !== null) said.set(arrival, { to, arrives, words: new Set([...(said.get(arrival)?.words ?? []), words]) });
    }
    return [...said.values()].map(({ to, arrives, words }) => this.#label([...words].join(" / "), this.x(arrives) + 6, [y(to) - 7, y(to) + 15]));
  }

  // Put a label on the first of these lines where it covers no other label; null if there is no room.
  #label(words, wanted, lines) {
    const width = CHAR_WIDTH * words.length;
    const x = Math.max(0, Math.min(wanted, this.width - width));
    const y = lines.find((line) => !this.labels.some((other) => other.y === line && other.x < x + width && x < other.end));
    if (y === undefined) return null;
    this.labels.push({ x, y, end: x + width });
    return svg("text", { class: "words", x, y }, words);
  }

  #message({ t, from, to, kind, words, arrives }, y) {
    const group = KIND_OF[kind] ?? "other";
    const isLost = arrives === null;
    const [x1, y1] = [this.x(t), y(from)];
    const [x2, y2] = isLost ? [x1 + 14, y(to) + (Math.sign(y1 - y(to)) * ROW) / 3] : [this.x(arrives), y(to)];
    const line = svg("line", { class: `way ${group} ${isLost ? "lost" : ""}`, x1, y1, x2, y2 }, svg("title", {}, `${kind}: ${words}`));
    const end = svg("circle", { class: `dot ${group}`, cx: x2, cy: y2, r: isLost ? 0 : 3 });
    return [line, end, ...(isLost ? [svg("text", { class: "cross", x: x2 - 4, y: y2 + 5 }, "✕")] : [])];
  }

  // Each note gets the next free lines, and begins as near to its moment as the width allows.
  #place(all) {
    let bottom = 0;
    return all.map((note) => {
      const lines = wrapped(note.words, Math.floor((this.width - 4) / CHAR_WIDTH));
      const width = CHAR_WIDTH * Math.max(...lines.map(({ length }) => length));
      bottom += LINE * lines.length + 2;
      return { ...note, lines, bottom, left: Math.max(0, Math.min(this.x(note.t) - 4, this.width - width)) };
    });
  }

  #pointer({ t, at, kind, bottom }, y) {
    const x = this.x(t);
    const line = svg("line", { class: `note ${kind}`, x1: x, x2: x, y1: bottom + 3, y2: at ? y(at) : this.height });
    return at ? [line, svg("rect", { class: `client ${kind}`, x: x - 3, y: y(at) - 3, width: 6, height: 6 })] : [line];
  }
}

const noteText = ({ kind, lines, left, bottom }) =>
  svg("text", { class: `words told ${kind}` }, ...lines.map((line, i) => svg("tspan", { x: left, y: bottom - LINE * (lines.length - 1 - i) }, line)));

// Lines of at most `room` characters, which end after a space where there is one.
const wrapped = (words, room) => words.replace(/\s+/g, " ").match(new RegExp(`.{1,${room}}$|.{1,${room - 1}} |.{${room}}`, "g"));

// What clients and people do, in words. Only a long simulation has too many; then the last note counts the others.
function notes(records) {
  const all = records.flatMap(({ t, say, request, answer, error, at }) => {
    if (say) return [{ t, kind: "said", words: say }];
    if (request) return [{ t, at, kind: "request", words: `to node ${at}: ${request}` }];
    if (error) return [{ t, at, kind: "error", words: `from node ${at}: ERROR ${error}: ${answer}` }];
    return answer === undefined ? [] : [{ t, at, kind: "reply", words: `from node ${at}: ${answer}` }];
  });
  if (all.length <= MAX_NOTES) return all;
  return [...all.slice(0, MAX_NOTES), { t: all[MAX_NOTES].t, kind: "said", words: `… and ${all.length - MAX_NOTES} more` }];
}

// All messages, or an even sample if there are too many. Heartbeats are dropped first.
function chosen(messages) {
  const rest = messages.length > MAX_MESSAGES ? messages.filter((message) => !isBeat(message)) : messages;
  const share = Math.ceil(rest.length / MAX_MESSAGES);
  return rest.filter((_, i) => i % share === 0);
}
