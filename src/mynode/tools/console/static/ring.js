// The nodes in a ring, the links between them, and the messages on their way.

import { asButton, html, svg } from "./dom.js";

const RADIUS = 150;
const LINE = 13;
const NODE_RADIUS = 36;
const FLIGHT_MS = 900;
const MAX_FLIGHTS = 30;

// Which messages belong together, and whether most of them are left out because they never stop.
export const KINDS = {
  entries: { words: "log entries", classes: ["AppendRequest", "ForwardProposals"] },
  answer: { words: "confirmations", classes: ["AppendResponse"] },
  vote: { words: "votes", classes: ["VoteRequest", "VoteResponse", "TimeoutNow"] },
  read: { words: "reads", classes: ["ReadIndexRequest", "WitnessedReadRequest", "ReadIndexResponse"] },
  lock: { words: "locks", classes: ["LockRequests", "LockAnswers"] },
  snapshot: { words: "snapshots", classes: ["SnapshotChunk", "SnapshotResponse"] },
  heartbeat: { words: "heartbeats", classes: ["Heartbeat", "HeartbeatResponse"], share: 0.15 },
};
export const KIND_OF = Object.fromEntries(
  Object.entries(KINDS).flatMap(([kind, { classes }]) => classes.map((name) => [name, kind])),
);

export const legend = () =>
  Object.entries(KINDS).map(([kind, { words }]) => html("li", {}, html("i", { class: `dot ${kind}` }), words));

export class Ring {
  // `select`, if given, is called with the numbers of a node or of both ends of a link.
  constructor(root, select) {
    this.select = select;
    this.centres = new Map();
    this.cut = this.down = new Set();
    this.links = svg("g");
    this.flights = svg("g", { "aria-hidden": "true" });
    this.nodes = svg("g");
    this.root = root;
    root.replaceChildren(this.links, this.flights, this.nodes);
  }

  // Each node has `number`, `role`, `state` (up to three lines beside it) and `isDown`. `faults` is what `Faults.report` returns.
  show(nodes, faults, selected = []) {
    const picture = JSON.stringify([nodes.map(({ number, role }) => [number, role]), faults, selected]);
    if (picture !== this.picture) this.#draw(nodes, faults, selected);
    this.picture = picture;
    // Numbers change all the time. Redrawing the whole node each time would swallow clicks.
    nodes.forEach(({ state }, i) =>
      this.nodes.children[i].querySelectorAll(".state").forEach((line, row) => {
        const words = state[line.classList.contains("above") ? row - 3 + state.length : row] ?? "";
        if (line.textContent !== words) line.textContent = words;
      }),
    );
  }

  #draw(nodes, faults, selected) {
    nodes.forEach(({ number }, i) => {
      const angle = (2 * Math.PI * i) / nodes.length - Math.PI / 2;
      this.centres.set(number, { x: RADIUS * Math.cos(angle), y: RADIUS * Math.sin(angle) });
    });
    const lowest = Math.max(0, ...nodes.map(({ number }) => this.centres.get(number).y));
    this.root.setAttribute("viewBox", `-215 -192 430 ${192 + lowest + NODE_RADIUS + 3 * LINE + 8}`);
    const focused = document.activeElement?.dataset?.key;
    const pairs = nodes.flatMap((a, i) => nodes.slice(i + 1).map((b) => [a.number, b.number]));
    this.links.replaceChildren(...pairs.map((pair) => this.#link(pair, faults, selected)));
    this.nodes.replaceChildren(...nodes.map((node) => this.#node(node, selected)));
    this.cut = new Set(faults.cut.map(String));
    this.down = new Set(nodes.filter((node) => node.isDown).map((node) => node.number));
    if (focused) this.root.querySelector(`[data-key="${focused}"]`)?.focus();
  }

  #node({ number, role, isDown }, selected) {
    const { x, y } = this.centres.get(number);
    // The labels are outside the ring, where no link crosses them.
    const [side, left, top] =
      y > 0 ? ["below", 0, NODE_RADIUS + LINE + 2]
      : Math.abs(x) < 1 ? ["beside", NODE_RADIUS + 9, -2 * LINE + 2]
      : ["above", Math.sign(x) * 16, -NODE_RADIUS - 2 * LINE - 7];
    const isSelected = selected.length === 1 && selected[0] === number;
    return svg(
      "g",
      {
        class: `node ${isDown ? "down" : role} ${isSelected ? "selected" : ""}`,
        transform: `translate(${x} ${y})`,
        "aria-label": `Node ${number}: ${role}`,
        "data-key": number,
        ...(this.select && asButton(() => this.select([number]))),
      },
      svg("circle", { r: NODE_RADIUS }),
      svg("text", { class: "number", y: 1 }, number),
      svg("text", { class: "role", y: 19 }, role),
      ...[0, 1, 2].map((row) => svg("text", { class: `state ${side}`, x: left, y: top + row * LINE })),
    );
  }

  #link([a, b], faults, selected) {
    const [from, to] = [this.centres.get(a), this.centres.get(b)];
    const isCut = (sender, receiver) => faults.cut.some(([x, y]) => x === sender && y === receiver);
    const late = faults.delayed.filter(([x, y]) => (x === a && y === b) || (x === b && y === a));
    const [there, back] = [isCut(a, b), isCut(b, a)];
    const isSelected = selected.length === 2 && selected.includes(a) && selected.includes(b);
    const line = { x1: from.x, y1: from.y, x2: to.x, y2: to.y };
    const words = there && back ? "✕" : there ? `${a} → ${b} cut` : back ? `${b} → ${a} cut` : late.length ? `${late[0][2]} ms` : "";
    return svg(
      "g",
      {
        class: `link ${there || back ? "cut" : late.length ? "late" : ""} ${isSelected ? "selected" : ""}`,
        "aria-label": `Link between node ${a} and node ${b} ${words}`,
        "data-key": `${a}-${b}`,
        ...(this.select && asButton(() => this.select([a, b]))),
      },
      svg("line", { class: "target", ...line }),
      svg("line", line),
      svg("text", { x: (from.x + to.x) / 2, y: (from.y + to.y) / 2 }, words),
    );
  }

  // Messages fly from one node to another. Those that were sent together are one dot, a larger one if there are many.
  send(from, to, className, count, isLost = this.cut.has(`${from},${to}`) || this.down.has(to)) {
    const kind = KIND_OF[className];
    const share = KINDS[kind]?.share ?? 1;
    if (!this.centres.has(from) || !this.centres.has(to) || document.hidden || !this.root.clientWidth || Math.random() > share) return;
    if (!kind || matchMedia("(prefers-reduced-motion: reduce)").matches) return;
    if (this.flights.childElementCount < MAX_FLIGHTS) this.#fly(from, to, kind, count, isLost);
  }

  #fly(from, to, kind, count, isLost) {
    const [start, end] = [this.centres.get(from), this.centres.get(to)];
    const length = Math.hypot(end.x - start.x, end.y - start.y);
    const [dx, dy] = [(end.x - start.x) / length, (end.y - start.y) / length];
    // Both directions keep to their right, so that they do not meet.
    const at = (distance) =>
      `translate(${start.x + dx * distance - dy * 5}px, ${start.y + dy * distance + dx * 5}px)`;
    const dot = svg("circle", { r: kind === "heartbeat" ? 2.5 : Math.min(3.5 + Math.log10(count), 6), class: `dot ${kind}` });
    this.flights.append(dot);
    const arrival = { transform: at(isLost ? length / 2 : length - NODE_RADIUS), opacity: isLost ? 0 : 1 };
    const flight = dot.animate([{ transform: at(NODE_RADIUS), opacity: 1 }, arrival], {
      duration: isLost ? FLIGHT_MS / 2 : FLIGHT_MS,
      delay: 330 * Math.random(),
      fill: "both",
      easing: "linear",
    });
    flight.onfinish = () => dot.remove();
  }
}
