// Replays a recording of simulated nodes, step by step; mynode/tools/verification/simulation/recording.py describes the format.

import { get } from "./api.js";
import { find, html, svg } from "./dom.js";
import { Logs } from "./logs.js";
import { Ring, legend } from "./ring.js";
import { SpaceTime } from "./spacetime.js";

const PLAY_MS = 3500;

export class Replay {
  // `following` is the next lesson, if there is one.
  constructor(root, title, text, following) {
    this.records = parsed(text);
    const titles = this.records.some((record) => record.step) ? "step" : "say";
    this.starts = this.records.flatMap((record, i) => (record[titles] ? [i] : []));
    if (!this.starts.length) throw new Error("This file was not written by `mynode simulate --record`.");
    this.heading = html("h2");
    this.text = html("p", { class: "story" });
    this.count = html("span", { class: "hint" });
    const [back, again, next] = [
      html("button", { onclick: () => this.show(this.step - 1) }, "Back"),
      html("button", { onclick: () => this.show(this.step) }, "Play again"),
      html("button", { class: "main", onclick: () => this.show(this.step + 1) }, "Next"),
    ];
    const onward = html("a", { href: `#lessons/${following?.name ?? ""}` }, following ? `Next lesson: ${following.title}` : "All lessons");
    Object.assign(this, { back, next, onward });
    onkeydown = ({ key, altKey, metaKey }) => {
      if (this.heading.offsetParent && !altKey && !metaKey) ({ ArrowLeft: back, ArrowRight: next })[key]?.click();
    };
    const [picture, logs, diagram] = [svg("svg", { class: "ring" }), html("div"), html("div", { class: "scroll" })];
    const hint = (words) => html("p", { class: "hint" }, words);
    root.replaceChildren(
      html("p", {}, html("a", { href: "#lessons" }, "All lessons"), ` · ${title}`),
      html(
        "div",
        { class: "lesson" },
        html(
          "section",
          {},
          html("div", { "aria-live": "polite" }, this.heading, this.text),
          html("div", { class: "row" }, back, next, again, this.count, onward),
          logs,
          hint("Each cell is an entry of the log, with the term in which it was written. Orange: on that node's disk. Blue: committed."),
        ),
        html("section", {}, picture),
        html(
          "section",
          { class: "wide" },
          hint("The same step over time, from left to right. Slanted lines are messages, ✕ is a lost one, and the thick line is the leader. Long waits are shortened."),
          diagram,
          html("ul", { class: "legend" }, ...legend()),
        ),
      ),
    );
    this.ring = new Ring(picture);
    this.logs = new Logs(logs, 10);
    this.diagram = new SpaceTime(diagram);
    this.show(0);
  }

  // Go to a step: set everything as it was at its beginning, and let it play.
  show(step) {
    this.step = Math.max(0, Math.min(step, this.starts.length - 1));
    const start = this.starts[this.step];
    const end = this.starts[this.step + 1] ?? this.records.length;
    const { step: title, text, say } = this.records[start];
    this.heading.textContent = title ?? say;
    this.text.textContent = text ?? "";
    this.count.textContent = `${this.step + 1} of ${this.starts.length}`;
    this.back.disabled = this.step === 0;
    this.next.disabled = this.step === this.starts.length - 1;
    this.onward.hidden = !this.next.disabled;
    this.nodes = new Map();
    this.cut = [];
    this.records.slice(0, start).forEach((record) => this.#take(record));
    const shown = this.records.slice(start, end);
    // States that are known at the same moment belong to the beginning.
    this.diagram.draw(shown, new Map(this.nodes), [...new Set(this.records.filter(({ node }) => node).map(({ node }) => node))].sort((a, b) => a - b));
    this.#play(shown);
  }

  #play(records) {
    const run = (this.run = {});
    const began = performance.now();
    const lasts = matchMedia("(prefers-reduced-motion: reduce)").matches ? 0 : PLAY_MS;
    let next = 0;
    const frame = (now) => {
      if (run !== this.run || !this.heading.isConnected) return;
      const part = lasts ? Math.min(Math.max(now - began, 0) / lasts, 1) : 1;
      const time = this.diagram.play(part);
      for (; next < records.length && records[next].t <= time; next++) this.#take(records[next], true);
      this.#showNodes();
      if (part < 1) requestAnimationFrame(frame);
    };
    requestAnimationFrame(frame);
  }

  #take(record, flies = false) {
    if (record.cut) {
      this.cut = record.cut;
    } else if (record.node) {
      const before = this.nodes.get(record.node);
      this.nodes.set(record.node, { ...record, terms: terms(before, record, [...this.nodes.values()]) });
    } else if (record.kind && flies) {
      this.ring.send(record.from, record.to, record.kind, 1, record.arrives === null);
    }
  }

  #showNodes() {
    const all = [...this.nodes.values()].sort((a, b) => a.node - b.node);
    this.ring.show(
      all.map(({ node, role, term }) => ({ number: node, role, state: role === "down" ? [] : [`term ${term}`], isDown: role === "down" })),
      { cut: this.cut, delayed: [] },
    );
    this.logs.show(all.map(({ node, last, durable, commit, terms: of }) => ({
      number: node,
      status: last === undefined ? null : { last_log_index: last, durable_index: durable, commit_index: commit, applied_index: 0 },
      terms: of,
    })));
  }
}

// The records of a recording; none if the text is something else.
function parsed(text) {
  try {
    return text.split("\n").filter(Boolean).map((line) => JSON.parse(line) ?? {});
  } catch {
    return [];
  }
}

// The term of each entry of a node's log, as far as its states tell: a new last entry may replace older ones.
function terms(before, { last, last_term: term }, nodes) {
  if (last === undefined) return before?.terms ?? [];
  // Two logs with the same entry are equal up to it (the Log Matching Property).
  const source = nodes.find((node) => node.terms[last - 1] === term) ?? before;
  const known = (source?.terms ?? []).slice(0, last);
  while (known.length < last) known.push(term);
  if (known[last - 1] !== term) known[last - 1] = term;
  return known;
}

// The list of lessons, and the file picker.
export async function showLessons(root) {
  const name = location.hash.split("/")[1];
  const lessons = JSON.parse(await get("/api/lessons"));
  const lesson = lessons.find((each) => each.name === name);
  if (lesson) {
    root.replaceChildren(html("p", { class: "hint" }, "Five nodes are playing this lesson …"));
    const recording = await get(`/api/lessons/${name}`).catch((error) => error);
    if (location.hash !== `#lessons/${name}`) return;
    if (recording instanceof Error) root.replaceChildren(html("p", { class: "wrong" }, recording.message));
    else new Replay(root, lesson.title, recording, lessons[lessons.indexOf(lesson) + 1]);
    return;
  }
  const open = async (event) => {
    const [file] = event.target.files;
    try {
      new Replay(root, file.name, await file.text());
      history.pushState(null, "", "#lessons/recording");
    } catch (error) {
      find("problem").textContent = error.message;
    }
  };
  root.replaceChildren(
    html("h2", {}, `${lessons.length} lessons`),
    html("p", { class: "hint" }, "Begin with the first three: they need no prior knowledge. MyNode's own code plays each lesson on simulated nodes."),
    html("ol", { class: "cards" }, ...lessons.map((each) =>
      html("li", {}, html("a", { href: `#lessons/${each.name}` }, html("b", {}, each.title), html("span", {}, each.about))),
    )),
    html("h2", {}, "A recording"),
    html("p", { class: "hint" }, html("code", {}, "mynode simulate --seed 7 --record run.jsonl"), " records a whole cluster under attack. Open the file here:"),
    html("input", { type: "file", "aria-label": "A recording", onchange: open }),
    html("p", { id: "problem", class: "wrong" }),
  );
}
