// The page of a running cluster: stores the server's events and passes them to the views.

import { connect } from "./api.js";
import { Chart } from "./charts.js";
import { counted, find, number } from "./dom.js";
import { showDetails, showExperiments } from "./faults.js";
import { Journal } from "./journal.js";
import { Logs } from "./logs.js";
import { showNodes, showOverview, showVerdict } from "./overview.js";
import { showLessons } from "./replay.js";
import { Ring, legend } from "./ring.js";
import { SqlBox } from "./statements.js";

const nodes = new Map(); // by number: { number, address, status, error }
const numbers = new Map(); // by address
let faults = { killed: [], paused: [], full: [], cut: [], delayed: [] };
let session = { breakable: false, addresses: [] };
let bank = {};
let proxy = {};
let lastError = null;
let broken = null; // why the page has no connection to the console
let selected = [];

const ring = new Ring(find("ring"), (chosen) => {
  selected = String(chosen) === String(selected) ? [] : chosen;
  showNow();
});
const logs = new Logs(find("logs"));
const box = new SqlBox((order) => send(order));
const journal = new Journal(find("journal"));
const charts = [["Statements", "/s"], ["Latency", "ms"], ["Disk sync", "ms"]].map((each) => new Chart(find("charts"), ...each));
find("kinds").append(...legend());

// The members, as the leader of the newest term sees them; all known nodes if nobody leads.
function members() {
  const known = [...nodes.values()];
  const leaders = known.filter(({ status }) => status?.role === "leader").sort((a, b) => b.status.term - a.status.term);
  const listed = leaders.length && [leaders[0].number, ...leaders[0].status.peers.map((peer) => peer.node_id)];
  const replicas = known.flatMap(({ status }) => status?.peers ?? []).filter((peer) => peer.is_replica);
  return known
    .filter(({ number: of }) => !listed || listed.includes(of))
    .sort((a, b) => a.number - b.number)
    .map((node) => ({
      ...node,
      isDown: !node.status || isIn(faults.paused, node.number) || isIn(faults.killed, node.number),
      isVoter: node.status
        ? !["learner", "replica"].includes(node.status.role)
        : !replicas.some((peer) => peer.node_id === node.number),
      getsSnapshot: leaders[0]?.status.peers.some((peer) => peer.node_id === node.number && peer.state === "snapshot"),
    }));
}

const isIn = (list, of) => list.some(([node]) => node === of);

// The lines beside a node in the ring.
function stateOf({ number: of, status, getsSnapshot, lease }) {
  if (isIn(faults.killed, of)) return ["killed"];
  if (isIn(faults.paused, of)) return ["paused"];
  if (!status) return ["no answer"];
  const sessions = proxy.sessions?.[of] ? ` · ${counted(proxy.sessions[of], "session")}` : "";
  const special = status.disk_full ? " · disk full" : getsSnapshot ? " · snapshot" : lease ? " · lease" : sessions;
  return [`term ${status.term}${special}`, `log ${number(status.last_log_index)}`, `applied ${number(status.applied_index)}`];
}

// Shows the newest state, at most ten times a second.
let isPlanned = false;
function show() {
  if (!isPlanned) setTimeout(showNow, 100);
  isPlanned = true;
}

function showNow() {
  isPlanned = false;
  const all = members();
  const working = all.filter(({ isDown }) => !isDown);
  const leader = leaderOf(all);
  ring.show(all.map((node) => ({ ...node, role: node.isDown ? "down" : node.status.role, state: stateOf(node) })), faults, selected);
  logs.show(all);
  box.offer(all.filter(({ address }) => session.addresses.includes(address)));
  showDetails(selected, selected.length === 1 ? nodes.get(selected[0]) : null, faults, session.breakable);
  showExperiments(leader, faults, bank);
  showNodes(all, leader);
  if (broken) return summarize(broken);
  if (!all.length) return summarize(lastError ? `No node answers: ${lastError}` : "Connecting …");
  if (all.every(({ status, error }) => status || error)) journal.show(all, leader, faults);
  const full = working.filter(({ status }) => status.disk_full || status.refuses_writes);
  const cutOff = working.filter((node) => leader && node.status.leader_id !== leader.number && !full.includes(node));
  const named = (some, one, many) => (some.length ? ` ${some.length > 1 ? "Nodes" : "Node"} ${some.map((node) => node.number).join(", ")} ${some.length > 1 ? many : one}.` : "");
  const others = named(full, "has no room for writes", "have no room for writes") + named(cutOff, "does not hear the leader", "do not hear the leader");
  summarize(`${leader ? `Node ${leader.number} leads` : "Nobody leads"}. ${working.length - full.length - cutOff.length} of ${all.length} nodes are up.${others}`);
}

// Screen readers read the summary aloud whenever it is set.
function summarize(words) {
  if (find("summary").textContent !== words) find("summary").textContent = words;
}

// The node that a majority follows. A leader that is cut off may not know yet that it has been replaced.
function leaderOf(all) {
  const voters = all.filter(({ isVoter }) => isVoter);
  const working = voters.filter(({ isDown }) => !isDown);
  const followers = (of) => working.filter(({ status }) => status.leader_id === of).length;
  return working.find(({ number: of, status }) => status.role === "leader" && 2 * followers(of) > voters.length);
}

function take({ address, status, sent, totals, lease, error }) {
  lastError = error;
  if (status) {
    numbers.set(address, status.node_id);
    for (const peer of status.peers) {
      numbers.set(peer.address, peer.node_id);
      if (!nodes.has(peer.node_id)) nodes.set(peer.node_id, { number: peer.node_id, address: peer.address, status: null });
    }
    for (const [to, kind, count] of sent) ring.send(status.node_id, to, kind, count);
  }
  const of = numbers.get(address);
  // A node can have two addresses, for example inside and outside a container. The first that works counts.
  const known = nodes.get(of);
  if (of !== undefined && (!known?.status || known.address === address)) {
    nodes.set(of, { number: of, address, status: status ?? null, totals, lease, error });
  }
  show();
}

const send = connect(
  {
    answer: (answer) => box.answered(answer),
    box: (now) => box.changed(now),
    trouble: showTrouble,
    session: (now) => {
      session = now;
      broken = null;
      box.connected();
      find("welcome").hidden = find("examples").hidden = !session.breakable;
      show();
    },
    node: take,
    verdict: showVerdict,
    faults: (now) => {
      faults = now;
      show();
    },
    proxy: (now) => {
      journal.showMoves(proxy, now);
      proxy = now;
      find("proxy").textContent = now.error
        ? `The proxy at ${now.address} does not answer.`
        : `Connect to the proxy, and kill your session's node: psql postgresql://mynode@${now.address}/mynode`;
      show();
    },
    bank: (now) => {
      bank = now;
      show();
    },
  },
  // What the page has been told is out of date from now on.
  (words) => {
    broken = words;
    showVerdict(null);
    nodes.clear();
    numbers.clear();
    [bank, proxy, selected] = [{}, {}, []];
    box.disconnected();
    show();
  },
);

// Once a second, the charts get the increase in the nodes' totals, which restart from zero with each node.
let before = new Map();
setInterval(() => {
  const done = [0, 0, 0, 0];
  for (const { number: of, totals } of nodes.values()) {
    const last = before.get(of);
    if (totals && last && totals[0] >= last[0]) totals.forEach((total, i) => (done[i] += total - last[i]));
  }
  before = new Map([...nodes.values()].map(({ number: of, totals }) => [of, totals]));
  const [statements, statementTime, syncs, syncTime] = done;
  charts[0].add(statements);
  charts[1].add(statements ? (1000 * statementTime) / statements : null);
  charts[2].add(syncs ? (1000 * syncTime) / syncs : null);
}, 1000);

// If a button's action fails, the error is shown for a while.
let troubleEnds;
function showTrouble(words) {
  find("trouble").textContent = words;
  clearTimeout(troubleEnds);
  troubleEnds = setTimeout(() => (find("trouble").textContent = ""), 8000);
}
addEventListener("unhandledrejection", ({ reason }) => showTrouble(reason.message));

// A double click, or a key that is held down, presses a button once. The first press may have done its work already.
for (const type of ["click", "keydown"]) {
  const ignoreRepetition = (event) => {
    if (!(event.detail > 1 || (event.repeat && event.key === "Enter")) || !event.target.closest("button, [role=button]")) return;
    event.preventDefault();
    event.stopPropagation();
  };
  find("cluster").addEventListener(type, ignoreRepetition, { capture: true });
}

function navigate() {
  const tabs = ["cluster", "overview", "lessons"];
  const tab = tabs.find((each) => location.hash.startsWith(`#${each}`)) ?? "cluster";
  for (const link of document.querySelectorAll("nav a")) link.classList.toggle("here", link.hash === `#${tab}`);
  for (const part of tabs) find(part).hidden = part !== tab;
  find("summary").hidden = tab === "lessons"; // It is about the real nodes, not those of the lesson.
  find("glossary").hidden = tab === "overview";
  scrollTo(0, 0);
  show();
  showOverview();
  if (tab === "lessons") showLessons(find("lessons"));
}
addEventListener("hashchange", navigate);
navigate();
