// The page for operators: nodes, tables, waits, sessions and slow statements; see console/overview.py.

import { post } from "./api.js";
import { find, html, number, table, update } from "./dom.js";

const REFRESH_MS = 10_000;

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

export function showNodes(nodes, leader) {
  const lag = (of) => leader?.status.peers.find((peer) => peer.node_id === of)?.lag_entries ?? "";
  const wrong = (text) => html("span", { class: "wrong" }, text);
  const rows = nodes.map(({ number: of, address, status, error }) =>
    status
      ? [
          ...[of, address, status.role, status.term, number(status.applied_index), number(lag(of))],
          ...[size(status.log_bytes), status.sessions, time(status.uptime_ms), status.version, wrong(status.troubles.join("; "))],
        ]
      : [of, address, wrong("down"), ...Array(7).fill(""), wrong(error ?? "")],
  );
  fill("nodes", ["node", "address", "role", "term", "applied", "lag", "log", "sessions", "up", "version", "problems"], rows);
}

// The same statement on all nodes becomes one row.
function merged(statements) {
  const sums = new Map();
  for (const [, query, calls, errors, total, longest] of statements) {
    const sum = sums.get(query) ?? { calls: 0, errors: 0, total: 0, longest: 0 };
    sums.set(query, { query, calls: sum.calls + calls, errors: sum.errors + errors, total: sum.total + total, longest: Math.max(sum.longest, longest) });
  }
  return [...sums.values()].sort((a, b) => b.total - a.total).slice(0, 20);
}

// Asks the nodes soon, and then regularly while the page is visible. Calls in quick succession count as one.
let planned;
export function showOverview(delay = 200) {
  clearTimeout(planned);
  planned = setTimeout(refresh, delay);
}

async function refresh() {
  if (find("overview").hidden) return;
  showOverview(REFRESH_MS);
  if (document.hidden) return;
  const { tables, waits, sessions, statements, errors } = await post("/api/overview", {});
  update(find("unanswered"), ...errors.map(([node, error]) => html("p", { class: "wrong" }, `Node ${node} is missing below: ${error}`)));
  if (!tables) return;
  fill("tables", ["table", "owner", "data", "indexes"], tables.map(([, schema, name, owner, own, total]) =>
    [schema === "public" ? name : `${schema}.${name}`, owner, size(own), size(total - own)]));
  fill("waits", ["session", "began", "statement", "wants", "mode", "waits for", "which is", "with the statement"],
    waits.map(([, pid, age, query, type, name, mode, blockers, state, theirs]) => [
      ...[pid, `${time(1000 * age)} ago`, code(query), type === "object" ? LOCKED[type] : `${LOCKED[type]} ${name ?? "(another database)"}`],
      ...[mode, blockers, state ?? "", code(theirs ?? "")],
    ]));
  fill("sessions", ["node", "session", "user", "database", "state", "began", "statement"], sessions.sort((a, b) => a[0] - b[0]).map((row) =>
    [...row.slice(0, 5), `${time(1000 * row[5])} ago`, code(row[6])]));
  fill("slow", ["total", "mean", "longest", "calls", "errors", "statement"], merged(statements).map(({ query, calls, errors: failed, total, longest }) =>
    [time(total), time(total / calls), time(longest), number(calls), number(failed), code(query)]));
}
