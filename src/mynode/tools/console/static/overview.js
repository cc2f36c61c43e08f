// The page for operators: nodes, databases, tables, waits, sessions and slow statements; see console/overview.py.

import { post } from "./api.js";
import { find, html, number, table, update } from "./dom.js";

const REFRESH_MS = 10_000;
const ADVICE_MS = 60_000;

function size(bytes) {
  const power = Math.min(Math.floor(Math.log2(bytes || 1) / 10), 4);
  return `${(bytes / 1024 ** power).toFixed(power ? 1 : 0)} ${["B", "KiB", "MiB", "GiB", "TiB"][power]}`;
}

function time(ms) {
  const units = [[86_400_000, "d"], [3_600_000, "h"], [60_000, "min"], [1000, "s"]];
  const [length, unit] = units.find(([each]) => ms >= each) ?? [1, "ms"];
  return `${(ms / length).toFixed(1)} ${unit}`;
}

const LOCKED = { tuple: "a row of", relation: "table", fence: "the commits of", advisory: "advisory lock", object: "the catalog" };

const code = (text) => html("code", {}, text);
const fill = (id, columns, rows) => update(find(id), rows.length ? table(columns, rows) : html("p", { class: "hint" }, "None."));
const wrong = (text) => html("span", { class: "wrong" }, text);

let members = []; // as of the last call of `showNodes`
let hadLeader = false;
let answer = null; // the newest answer of the server; null until there is one

export function showVerdict(words) {
  find("verdict").textContent = words ? `${words[0].toUpperCase()}${words.slice(1)}.` : "";
  find("verdict").className = words?.startsWith("healthy") ? "fine" : "wrong";
}

export function showNodes(nodes, leader) {
  const outline = (all) => String(all.map(({ number: of, isDown }) => [of, isDown]));
  const hasChanged = outline(nodes) !== outline(members) || Boolean(leader) !== hadLeader;
  [members, hadLeader] = [nodes, Boolean(leader)];
  if (hasChanged) {
    showAnswer();
    showOverview();
  }
  if (find("overview").hidden) return;
  // A new leader knows nothing of a node that it does not reach.
  const lag = (of, { commit_index: commit }) => {
    const peer = leader?.status.peers.find((each) => each.node_id === of);
    return peer ? Math.min(peer.lag_entries, Math.max(0, leader.status.last_log_index - commit)) : "";
  };
  const room = ({ spare_bytes: spare, disk_full: isFull }) => (isFull || spare === 0 ? wrong("none") : spare === null ? "" : size(spare));
  const rows = nodes.map(({ number: of, address, status, isDown, error }) =>
    !isDown
      ? [
          ...[of, address, status.standbys.includes(of) ? "standby" : status.role, status.term, number(status.applied_index), number(lag(of, status))],
          ...[size(status.data_bytes), size(status.log_bytes), room(status), status.workers?.length ? `${status.sessions} (workers: ${status.workers.map((each) => each.sessions).join(", ")})` : status.sessions, time(status.uptime_ms), status.version, wrong([...status.troubles, ...status.warnings].join("; "))],
        ]
      : [of, address, wrong("down"), ...Array(9).fill(""), wrong(error ?? "")],
  );
  fill("nodes", ["node", "address", "role", "term", "applied", "lag", "data", "log", "room to grow", "sessions", "up", "version", "problems"], rows);
  const age = leader?.status.backup_age_ms ?? null;
  const backup = age === null ? "There is no continuous backup." : `The continuous backup is ${age ? `${time(age)} behind` : "up to date"}.`;
  find("backup").textContent = leader ? backup : "";
}

// Advice is costly, so the page asks when the overview is opened, and then at most once a minute.
let advisedAt = -Infinity;
async function refreshAdvice() {
  if (performance.now() - advisedAt < ADVICE_MS) return;
  advisedAt = performance.now();
  try {
    const rows = await post("/api/advice", {});
    fill("advice", ["database", "about", "why", "what to run"], rows.map(([database, subject, evidence, statement]) =>
      [database ?? "", subject, html("span", { class: "prose" }, evidence), code(statement ?? "")]));
  } catch ({ message }) {
    advisedAt = -Infinity;
    update(find("advice"), html("p", { class: "hint" }, `Not known. ${message}`));
  }
}

// Asks the nodes soon, and then regularly while the page is visible. Calls in quick succession count as one.
let planned;
export function showOverview(delay = 200) {
  clearTimeout(planned);
  planned = setTimeout(refresh, delay);
}

let asked = 0;
async function refresh() {
  if (find("overview").hidden) [answer, advisedAt] = [null, -Infinity];
  showAnswer();
  if (find("overview").hidden || document.hidden) return;
  refreshAdvice();
  const turn = ++asked;
  const now = await post("/api/overview", {}).catch(({ message }) => ({ sessions: [], errors: [], failure: message }));
  if (turn !== asked) return;
  answer = now;
  showAnswer();
  showOverview(REFRESH_MS);
}
document.addEventListener("visibilitychange", () => showOverview());

// What a node has said counts only while that node is up.
function showAnswer() {
  const up = new Set(members.filter(({ isDown }) => !isDown).map(({ number: of }) => of));
  const errors = new Map(answer?.errors);
  const missing = members.map(({ number: of }) => [of, up.has(of) ? errors.get(of) : "it is down"]).filter(([, why]) => why);
  update(find("unanswered"), ...missing.map(([node, why]) => html("p", { class: "wrong" }, `Node ${node} is missing below: ${why}`)));
  if (!answer?.databases || !up.size) {
    const words = answer ? `Not known. ${answer.failure ?? "No node can answer."}` : "Asking …";
    for (const id of ["databases", "tables", "waits", "sessions", "slow", "slots"]) update(find(id), html("p", { class: "hint" }, words));
    return;
  }
  const { databases, tables, waits, sessions, statements, slots } = answer;
  const ofNodesUp = (rows) => rows.filter(([node]) => up.has(node));
  const ago = (seconds) => (seconds === null ? "" : `${time(1000 * Math.max(seconds, 0))} ago`);
  fill("databases", ["database", "owner", "tables"], databases.map(([name, owner, count, error]) =>
    [name, owner, error ? wrong(error) : number(count)]));
  fill("tables", ["database", "table", "owner", "data", "indexes"], tables.map(([database, schema, name, owner, own, total]) =>
    [database, schema === "public" ? name : `${schema}.${name}`, owner, size(own), size(total - own)]));
  fill("slots", ["slot", "database", "state", "room left"], slots.map(([name, database, isActive, state, left]) =>
    [name, database ?? "", state === "lost" ? wrong(state) : isActive ? "in use" : "idle", left === null ? "" : size(left)]));
  fill("waits", ["session", "database", "began", "statement", "wants", "mode", "waits for", "which is", "with the statement"],
    waits.map(([database, pid, age, query, type, name, mode, blockers, state, theirs]) => [
      ...[pid, database, ago(age), code(query), type === "object" ? LOCKED[type] : `${LOCKED[type] ?? type} ${name ?? ""}`],
      ...[mode, blockers, state ?? "", code(theirs ?? "")],
    ]));
  fill("sessions", ["node", "session", "user", "database", "state", "began", "statement"],
    ofNodesUp(sessions).sort((a, b) => a[0] - b[0]).map(([node, pid, user, database, state, age, query]) =>
      [node, pid, user, database, state ?? "", ago(age), code(query)]));
  fill("slow", ["total", "mean", "longest", "calls", "errors", "database", "statement"], statements.map(([database, query, calls, failed, total, longest]) =>
    [time(total), time(total / calls), time(longest), number(calls), number(failed), database ?? "", code(query)]));
}
