// The path of one statement through the nodes, with measured times.

import { html, svg } from "./dom.js";

const LEFT = 58;
const ROW = 30;
const TOP = 24;
// These steps are closely followed by others, which would hide them.
const RADII = { received: 8, planned: 8, committed: 11, applied: 7.5 };
// The share of the width before the reply. Later steps on other nodes get the rest.
const REPLY_AT = 0.8;

// `steps` are objects with ms, node, step, sentence, chapter and function; see console/statements.py.
export function timeline(all, roomWidth) {
  const steps = ofLastEntry(all);
  const entries = all.filter(({ step }) => step === "proposed").length;
  const note = `The statement needed ${entries} entries, to reserve numbers or to try again after a conflict. This is the last one.`;
  const WIDTH = Math.max(320, Math.min(roomWidth, 1150));
  const last = steps.at(-1).ms;
  const reply = steps.find((step) => step.step === "answered")?.ms ?? last;
  const rest = Math.max(last - reply, 0.001);
  const width = WIDTH - LEFT - 20;
  const x = (ms) =>
    LEFT + width * (ms <= reply ? (REPLY_AT * ms) / Math.max(reply, 0.001) : REPLY_AT + ((1 - REPLY_AT) * (ms - reply)) / rest);
  const nodes = [...new Set(steps.map((step) => step.node))].sort((a, b) => a - b);
  const y = (node) => TOP + ROW * (nodes.indexOf(node) + 0.5);
  const height = TOP + ROW * nodes.length + 4;
  const later = last > reply ? [laterPart(x(reply) + 8, WIDTH, height)] : [];
  const picture = svg(
    "svg",
    { width: WIDTH, viewBox: `0 0 ${WIDTH} ${height}`, role: "img", "aria-label": "When each node did its part" },
    ...later,
    ...nodes.map((node) => lane(node, y(node))),
    ...messages(steps).map(([from, to]) =>
      svg("line", { class: "message", x1: x(from.ms), y1: y(from.node), x2: x(to.ms), y2: y(to.node) }),
    ),
    ...steps.map((step) =>
      svg(
        "circle",
        { class: `mark ${step.step}`, cx: x(step.ms), cy: y(step.node), r: RADII[step.step] ?? 5 },
        svg("title", {}, `${step.ms.toFixed(2)} ms, node ${step.node}: ${step.step}`),
      ),
    ),
  );
  return html("div", { class: "timeline" }, entries > 1 ? html("p", { class: "hint" }, note) : null, picture, explanations(steps, nodes, picture));
}

const ofLastEntry = (steps) => steps.filter((each) => each === steps.findLast(({ node, step }) => node === each.node && step === each.step));

const lane = (node, y) =>
  svg("g", {}, svg("line", { class: "lane", x1: LEFT, x2: "99%", y1: y, y2: y }), svg("text", { x: 0, y: y + 4 }, `node ${node}`));

const laterPart = (x, WIDTH, height) =>
  svg(
    "g",
    { class: "later" },
    svg("rect", { x, y: 0, width: WIDTH - x, height }),
    svg("text", { x: x + 8, y: 14 }, WIDTH > 600 ? "after the reply" : "later"),
  );

// Pairs of steps between which a message must have travelled. The leader is the first that appends the entry.
function messages(steps) {
  const all = (kind) => steps.filter((step) => step.step === kind);
  const [appended, committed] = [all("appended"), all("committed")];
  if (!appended.length) return [];
  const leader = appended[0].node;
  const isElsewhere = (step) => step.node !== leader;
  const proposed = all("proposed").filter(isElsewhere).map((step) => [step, appended[0]]);
  const sent = appended.filter(isElsewhere).map((step) => [appended[0], step]);
  if (committed[0]?.node !== leader) return [...proposed, ...sent];
  // The leader's own disk was not the last that it needed, so its step shows when it had a majority.
  const acknowledged = all("synced").filter((step) => isElsewhere(step) && step.ms <= committed[0].ms);
  return [
    ...proposed,
    ...sent,
    ...acknowledged.map((step) => [step, committed[0]]),
    ...committed.filter(isElsewhere).map((step) => [committed[0], step]),
  ];
}

// A line for each kind of step: when each node took it, and what it means.
function explanations(steps, nodes, picture) {
  const head = html("li", {}, html("span", {}, "ms"), ...nodes.map((node) => html("span", {}, `node ${node}`)));
  const kinds = [...new Set(steps.map((step) => step.step))];
  return html("ol", { style: `--nodes: ${nodes.length}` }, head, ...kinds.map((kind) => {
    const same = steps.filter((step) => step.step === kind);
    const { sentence, chapter, function: code } = same[0];
    const timeAt = (node) => same.find((step) => step.node === node)?.ms.toFixed(1) ?? "";
    const highlight = (isOn) => () =>
      picture.querySelectorAll(`.mark.${kind}`).forEach((mark) => mark.classList.toggle("lit", isOn));
    return html(
      "li",
      { onmouseenter: highlight(true), onmouseleave: highlight(false) },
      html("b", {}, html("i", { class: `mark ${kind}` }), kind),
      ...nodes.map((node) => html("span", { class: "time" }, timeAt(node))),
      html("span", { class: "meaning" }, sentence, " ", html("a", { href: `/architecture/${chapter}`, target: "_blank" }, "Read\u00a0more"), " ", html("code", {}, code)),
    );
  }));
}
