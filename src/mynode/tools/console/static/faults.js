// What can be done to the selected node or link, and to the whole cluster.

import { post } from "./api.js";
import { find, html, number, update } from "./dom.js";

const isBroken = (faults) => Object.values(faults).some((list) => list.length);
const has = (list, of) => list.some(([node]) => node === of);

// `chosen` is the selected node with its status, if one is selected.
export function showDetails(selected, chosen, faults, isBreakable) {
  const [title, ...more] = !selected.length
    ? [html("p", { class: "hint" }, isBreakable ? "Click a node or a link for more ways to break it." : "Click a node for details.")]
    : chosen
      ? facts(chosen, has(faults.killed, chosen.number))
      : [html("h3", {}, `Link between node ${selected[0]} and node ${selected[1]}`)];
  const actions = !isBreakable || !selected.length ? [] : chosen ? nodeActions(chosen.number, chosen, faults) : linkActions(selected);
  update(find("details"), title, html("div", { class: "row" }, ...actions), ...more);
}

// The first things to try, and how the bank is doing.
export function showExperiments(leader, faults, { state, transfers, checks, problem }) {
  const open = ["starting", "running", "waiting"].includes(state);
  const nodes = leader ? [leader.number] : null;
  update(
    find("experiments"),
    html("button", { class: open ? "" : "main", onclick: () => post("/api/bank", { open: !open }) }, open ? "Stop the bank" : "Start a bank"),
    button("Kill the leader", nodes && { action: "kill", nodes }, "danger"),
    button("Cut off the leader", nodes && { action: "cut", nodes }, "danger"),
    button("Heal everything", isBroken(faults) && { action: "heal" }),
  );
  const checked = checks ? ` Checked ${number(checks)} times during ${number(transfers)} transfers.` : "";
  const [kind, words] = {
    starting: ["hint", "The bank opens its accounts …"],
    running: ["hint fine", `Bank: total 10,000, always.${checked}`],
    waiting: ["warning", `The bank is waiting: the cluster does not work, or a transaction has locked an account.${checked}`],
    broken: ["wrong", `The bank has stopped: ${problem}.`],
    closed: checks ? ["hint", `The bank is stopped. Its total was 10,000 throughout.${checked}`] : null,
  }[state] ?? ["hint", "The bank moves money between accounts. Its total must stay 10,000."];
  find("bank").textContent = words;
  find("bank").className = kind;
}

function facts({ number: of, status, address, error }, isKilled) {
  const title = html("h3", {}, `Node ${of}`, html("small", {}, ` ${address}`));
  if (isKilled) return [title, html("p", {}, "Its process was killed. What it had on disk is still there.")];
  if (!status) return [title, html("p", {}, error ?? "It does not answer.")];
  const words = [
    `term ${status.term}`,
    `${number(status.tree_records)} records`,
    `${number(Math.round(status.log_bytes / 1024))} KiB of log`,
    `${status.sessions} sessions`,
    ...(status.workers ?? []).map((each) => `worker ${each.number}: ${each.sessions} sessions, ${each.load_percent} % busy`),
  ];
  return [title, html("p", {}, words.join(" · ")), ...[...status.troubles, ...status.warnings].map((trouble) => html("p", { class: "wrong" }, trouble))];
}

function nodeActions(of, chosen, faults) {
  const nodes = [of];
  if (has(faults.killed, of)) return [button("Start it again", { action: "restart", nodes })];
  if (has(faults.paused, of)) return [button("Resume", { action: "resume", nodes })];
  const lead = html("button", { value: of, onclick: () => post("/api/leader", { node: of }) }, "Make leader");
  return [
    button("Kill", { action: "kill", nodes }, "danger"),
    button("Pause", { action: "pause", nodes }),
    button("Restart", { action: "restart", nodes }),
    button("Cut off", { action: "cut", nodes }),
    button("Slow down", { action: "delay", nodes }),
    button("Fill disk", { action: "fill", nodes }),
    ...(chosen.status?.role === "leader" ? [] : [lead]),
  ];
}

const linkActions = ([a, b]) => [
  button("Cut", { action: "cut", nodes: [a, b] }, "danger"),
  button(`Cut only ${a} → ${b}`, { action: "cut", nodes: [a, b], one_way: true }),
  button(`Cut only ${b} → ${a}`, { action: "cut", nodes: [b, a], one_way: true }),
  button("Delay by 100 ms", { action: "delay", nodes: [a, b] }),
];

// Without a fault, the button is greyed out, but keeps the focus.
const button = (words, fault, kind = "") =>
  html("button", { class: kind, value: JSON.stringify(fault), "aria-disabled": !fault, onclick: () => fault && post("/api/faults", fault) }, words);
