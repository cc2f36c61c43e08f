// A space-time diagram: a line for each node, and messages on their way between the lines.

import { html, svg } from "./dom.js";
import { KIND_OF } from "./ring.js";

const [LEFT, TOP, ROW] = [58, 46, 40];
const MAX_MESSAGES = 400;
const CHAR_WIDTH = 6.5;
const isBeat = ({ kind }) => KIND_OF[kind] === "heartbeat" || !KIND_OF[kind];

export class SpaceTime {
  constructor(root) {
    this.root = root;
  }

  // Draw what happened in one step. `before` has the nodes' states at its beginning, by number.
  draw(records, before, nodes) {
    this.width = Math.max(640, Math.min(this.root.clientWidth, 1300));
    this.height = TOP + ROW * nodes.length;
    this.#scale(records);
    this.labels = [];
    const y = (node) => TOP + ROW * (nodes.indexOf(node) + 0.4);
    const messages = chosen(records.filter((record) => record.kind));
    this.cover = svg("rect", { class: "future", y: 0, width: this.width, height: this.height });
    this.root.replaceChildren(
      svg(
        "svg",
        { class: "spacetime", width: this.width, height: this.height, role: "img", "aria-label": "Messages over time" },
        ...nodes.flatMap((node) => this.#lane(node, y(node), records, before.get(node))),
        ...messages.flatMap((message) => this.#message(message, y)),
        ...this.#words(messages.filter((message) => !isBeat(message)), y),
        ...notes(records).flatMap((note) => this.#note(note, y)),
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

  // Each moment gets an x coordinate. The distance between two grows with the square root of the time between them.
  #scale(records) {
    const all = records.flatMap(({ t, arrives }) => (arrives ? [t, arrives] : [t]));
    this.times = [...new Set(all)].sort((a, b) => a - b);
    const ways = [0];
    this.times.slice(1).forEach((time, i) => ways.push(ways[i] + Math.sqrt(time - this.times[i]) + 0.3));
    const unit = (this.width - LEFT - 40) / (ways.at(-1) || 1);
    this.xs = ways.map((way) => LEFT + 12 + way * unit);
    this.x = (time) => this.xs[this.times.indexOf(time)];
  }

  #lane(node, y, records, first) {
    const states = [first, ...records.filter((record) => record.node === node)].filter(Boolean);
    const parts = states.map((state, i) => {
      const from = state === first ? LEFT : this.x(state.t);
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
    const x = Math.min(wanted, this.width - width);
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

  #note({ t, words, at }, y) {
    const x = this.x(t);
    const label = this.#label(words, x - 4, [12, 26, 40]);
    if (!label) return [];
    return [svg("line", { class: "note", x1: x, x2: x, y1: Number(label.getAttribute("y")) + 4, y2: at ? y(at) : this.height }), label];
  }
}

// What clients and people do, in words.
const notes = (records) =>
  records.flatMap(({ t, say, request, answer, at }) => {
    const words = say ?? (request ? `client: ${request}` : answer === undefined ? "" : `answer: ${answer}`);
    return words ? [{ t, at, words: words.length > 60 ? `${words.slice(0, 58)} …` : words }] : [];
  });

// All messages, or an even sample if there are too many. Heartbeats are dropped first.
function chosen(messages) {
  const rest = messages.length > MAX_MESSAGES ? messages.filter((message) => !isBeat(message)) : messages;
  const share = Math.ceil(rest.length / MAX_MESSAGES);
  return rest.filter((_, i) => i % share === 0);
}
