// Describes events in the cluster in sentences, because an election is too quick to watch.

import { counted, html } from "./dom.js";

const KEPT = 30;

export class Journal {
  constructor(root) {
    this.root = root;
    this.facts = null;
  }

  // Writes a line for each fact that is new, and for each that has ended. `leader` is undefined if nobody leads.
  show(nodes, leader, faults) {
    const now = new Map(facts(nodes, leader, faults).map(([begins, lesson, ends]) => [begins, { lesson, ends }]));
    for (const [begins, { ends }] of this.facts ?? []) if (ends && !now.has(begins)) this.#write(ends);
    // The page does not know since when its first facts hold.
    for (const [begins, { lesson }] of now) if (!this.facts?.has(begins)) this.#write(begins, lesson, this.facts ? undefined : "earlier");
    this.facts = now;
  }

  // Says where sessions have gone between two reports of the proxy.
  showMoves(before, now) {
    const moved = now.moves - before.moves;
    if (!(moved > 0)) return;
    const gained = Object.keys(now.sessions).filter((node) => now.sessions[node] > (before.sessions[node] ?? 0));
    const to = gained.length ? ` to ${gained.map((node) => `node ${node}`).join(" and ")}` : "";
    const replayed = now.replays.same - before.replays.same;
    const open = replayed ? `, and replayed ${counted(replayed, "open transaction")}` : "";
    this.#write(`The proxy has moved ${counted(moved, "session")}${to}${open}.`);
  }

  #write(sentence, lesson, when = new Date().toLocaleTimeString("en-GB")) {
    const link = lesson ? html("a", { href: `#lessons/${lesson}` }, "Lesson") : null;
    this.root.prepend(html("li", {}, html("time", {}, when), html("span", {}, sentence, " ", link)));
    this.root.children[KEPT]?.remove();
  }
}

// Each fact has a sentence for its beginning, a lesson that explains it, and a sentence for its end.
function facts(nodes, leader, faults) {
  const found = [];
  if (faults.cut.length) found.push(["Links are cut. A node cannot tell a cut link from a dead node.", "stale-read", "All links work again."]);
  for (const { number, status, isDown, getsSnapshot } of nodes) {
    const node = `Node ${number}`;
    if (isDown) found.push([`${node} does not answer.`, "lost-leader", `${node} is back. The leader sends it any entries that it missed.`]);
    else if (status.role.endsWith("candidate")) found.push([`${node} hears from no leader, so it asks the others for their votes.`, "election"]);
    else if (status.role === "learner") found.push([`${node} is joining: it copies the log, but has no vote yet.`, "members"]);
    if (getsSnapshot) found.push([`${node} is too far behind for the log, so it gets a copy of all tables.`, "snapshot"]);
    if (status?.disk_full && !isDown) found.push([`${node} has a full disk, so it cannot store new entries.`, null, `${node} has room on its disk again.`]);
  }
  const voters = nodes.filter(({ isVoter }) => isVoter);
  const majority = Math.floor(voters.length / 2) + 1;
  if (leader) {
    found.push([`Node ${leader.number} leads term ${leader.status.term}: a majority voted for it.`, "election"]);
  } else if (voters.filter(({ isDown }) => !isDown).length < majority) {
    found.push([`Fewer than ${majority} of ${voters.length} nodes are left. They refuse reads and writes, because the others might have newer data.`, "stale-read"]);
  } else {
    found.push(["No leader has a majority. Statements wait for an election."]);
  }
  return found;
}
