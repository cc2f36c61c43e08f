// The SQL box: runs statements, and shows their results and their paths through the cluster; see console/statements.py.
//
// A session ends with its connection. So the tab remembers the session's settings, whether it has a transaction, and what
// is running. The next session gets the settings, and refuses statements until a lost transaction is rolled back.

import { find, html, number, table } from "./dom.js";
import { timeline } from "./timeline.js";

const EXAMPLES = {
  "1. create a table": "CREATE TABLE IF NOT EXISTS city (name TEXT PRIMARY KEY, visits INTEGER NOT NULL)",
  "2. write": "INSERT INTO city VALUES ('Lisbon', 1)\nON CONFLICT (name) DO UPDATE SET visits = city.visits + 1",
  "3. read": "SELECT * FROM city",
};
const TRANSACTION = {
  idle: "Each statement commits at once.",
  open: "A transaction is open. COMMIT or ROLLBACK ends it; until then, the node cannot change.",
  failed: "The transaction has failed. Statements are refused until you roll it back.",
};
const UNKNOWN = "The outcome is unknown: this may have taken effect, or may still do so. Check before you run it again.";
const KEPT_SCRIPTS = 20;
const MAX_SCRIPT = 1_000_000;

const hint = (words) => html("p", { class: "hint" }, words);
const warning = (words) => html("p", { class: "warning", role: "alert" }, words);

export class SqlBox {
  // `send` takes an order for the server.
  constructor(send) {
    this.send = send;
    this.text = find("statement");
    this.isConnected = false;
    this.article = null; // of the running script
    this.known = JSON.parse(sessionStorage.getItem("box")) ?? { state: null, transaction: "idle", running: null };
    find("examples").append(
      ...Object.entries(EXAMPLES).map(([name, sql]) =>
        html("button", { type: "button", class: "example", onclick: () => this.run(sql) && (this.text.value = sql) }, name),
      ),
    );
    find("box").onsubmit = (event) => {
      event.preventDefault();
      this.run(this.text.value);
    };
    this.text.onkeydown = (event) => {
      if (event.key === "Enter" && (event.ctrlKey || event.metaKey) && !event.repeat) this.run(this.text.value);
    };
    find("cancel").onclick = () => {
      if (!this.article) return;
      this.send({ type: "cancel" });
      this.article.lastChild.textContent = "cancelling …";
    };
    find("roll-back").onclick = () => this.run("ROLLBACK");
    find("reset").onclick = () => {
      if (!this.#isReady()) return;
      this.isConnected = false; // until the new session has answered
      this.send({ type: "resume", state: null, in_transaction: false });
      this.#showState();
    };
    find("at").onchange = () =>
      (find("remark").textContent = "The session keeps its settings, but not its temporary tables, cursors and advisory locks.");
    addEventListener("beforeunload", (event) => {
      if (this.article || this.known.transaction === "open") event.preventDefault();
    });
    this.#sessionEnded();
  }

  // The nodes at which statements can enter the cluster. The chosen one stays, even if it has left the cluster.
  offer(nodes) {
    const at = find("at");
    const offered = nodes.map(({ address }) => address).join();
    if (offered === this.offered) return;
    this.offered = offered;
    const [chosen] = at.selectedOptions;
    const options = [new Option("any node", ""), ...nodes.map(({ number: of, address }) => new Option(`node ${of}`, address))];
    at.replaceChildren(...options, ...(options.some(({ value }) => value === chosen.value) ? [] : [chosen]));
    at.value = chosen.value;
  }

  // Returns whether the statements were sent.
  run(sql) {
    if (!this.#isReady() || !sql.trim()) return false;
    if (sql.length > MAX_SCRIPT) return this.#refuse("This script is too long for the page. Run it with mynode sql --file.");
    if (!sql.isWellFormed()) return this.#refuse("Nothing was sent, because the text has a broken Unicode character.");
    this.#remember({ running: sql });
    find("remark").textContent = "";
    this.article = this.#add({ "aria-busy": "true" }, hint("running …"));
    this.send({ type: "run", sql, node: find("at").value || null });
    this.#showState();
    return true;
  }

  #isReady() {
    if (!this.isConnected) return this.#refuse("Nothing was sent, because the console does not answer.");
    return !this.article || this.#refuse("Nothing was sent, because a statement is still running. Wait for it, or cancel it.");
  }

  #refuse(words) {
    find("remark").textContent = words;
    return false;
  }

  // --- events of the server ---

  connected() {
    this.send({ type: "resume", state: this.known.state, in_transaction: this.known.transaction !== "idle" });
  }

  disconnected() {
    this.isConnected = false;
    this.#sessionEnded();
  }

  // Only the path of the newest statement is unfolded.
  answered(answer) {
    find("answers").querySelectorAll("details[open]").forEach((way) => (way.open = false));
    this.article.lastChild.before(...this.#answer(answer));
  }

  changed({ busy, ...now }) {
    this.isConnected = true;
    if (!busy) this.#endScript();
    this.#remember(now);
    this.#showState();
  }

  // --- the session ---

  #remember(changes) {
    const known = { ...this.known, ...changes };
    sessionStorage.setItem("box", JSON.stringify(known));
    this.known = known;
  }

  #endScript() {
    this.article?.lastChild.remove();
    this.article?.removeAttribute("aria-busy");
    if (this.article?.children.length === 0) this.article.remove();
    this.article = null;
    this.#remember({ running: null });
  }

  // A script that was running may have begun a transaction, so it counts as one.
  #sessionEnded() {
    const { running, transaction } = this.known;
    this.#endScript();
    if (running) {
      const ended = "The session ended while this was running. A transaction that had not committed was rolled back.";
      this.#add({}, this.#again(running), warning(`${ended} ${UNKNOWN}`));
    } else if (transaction === "open") {
      this.#add({}, warning("The session has ended, and its open transaction was rolled back."));
    }
    if (running || transaction === "open") this.#remember({ transaction: "failed" });
    this.#showState();
  }

  #showState() {
    const { transaction, database, state } = this.known;
    const isIdle = transaction === "idle";
    find("session").replaceChildren(...(database ? ["Database ", html("b", {}, database), ". "] : []), TRANSACTION[transaction]);
    find("session").className = isIdle ? "hint" : "warning";
    find("roll-back").hidden = isIdle;
    find("reset").hidden = !isIdle || state === null;
    find("at").disabled = !isIdle || Boolean(this.article);
    // These buttons are only greyed out, so that they keep the focus.
    find("run").ariaDisabled = this.article || !this.isConnected ? "true" : null;
    find("cancel").ariaDisabled = this.article ? null : "true";
  }

  // --- answers ---

  #add(attributes, ...children) {
    const article = html("article", attributes, ...children);
    find("answers").prepend(article);
    find("answers").children[KEPT_SCRIPTS]?.remove();
    return article;
  }

  #again(sql) {
    return html("button", { class: "again", title: "Edit it again", onclick: () => (this.text.value = sql) }, sql);
  }

  #answer({ sql, notices = [], error, unknown, skipped, tag, ms, columns, rows, count, trace, remarks = [] }) {
    const first = [this.#again(sql), ...notices.map(hint)];
    if (error) {
      const rest = skipped === 1 ? "The statement after it was not run." : `The ${skipped} statements after it were not run.`;
      return [...first, html("pre", { class: "error" }, error), unknown && warning(UNKNOWN), skipped && hint(rest)].filter(Boolean);
    }
    const done = `${tag} in ${ms.toFixed(1)} ms`;
    // While another tab of the page is shown, the answers have no width.
    const room = find("answers").clientWidth || document.body.clientWidth - 80;
    return [
      ...first,
      columns.length && table(columns, rows),
      count > rows.length && hint(`The first ${rows.length} of ${number(count)} rows`),
      ...remarks.map(warning),
      trace?.length ? html("details", { open: "" }, html("summary", {}, done), timeline(trace, room)) : hint(done),
    ].filter(Boolean);
  }
}
