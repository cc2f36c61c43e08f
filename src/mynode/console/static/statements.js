// The SQL box: runs statements, and shows their results and their paths through the cluster.

import { post } from "./api.js";
import { find, html, number, table } from "./dom.js";
import { timeline } from "./timeline.js";

const EXAMPLES = {
  "1. create a table": "CREATE TABLE IF NOT EXISTS city (name TEXT PRIMARY KEY, visits INTEGER NOT NULL)",
  "2. write": "INSERT INTO city VALUES ('Lisbon', 1)\nON CONFLICT (name) DO UPDATE SET visits = city.visits + 1",
  "3. read": "SELECT * FROM city",
};

export class SqlBox {
  constructor() {
    this.page = null;
    this.text = find("statement");
    find("examples").append(
      ...Object.entries(EXAMPLES).map(([name, sql]) =>
        html("button", { type: "button", class: "example", onclick: () => this.run(sql) }, name),
      ),
    );
    find("box").onsubmit = (event) => {
      event.preventDefault();
      this.run(this.text.value);
    };
    this.text.onkeydown = (event) => {
      if (event.key === "Enter" && (event.ctrlKey || event.metaKey)) this.run(this.text.value);
    };
  }

  // The nodes at which statements can enter the cluster.
  offer(nodes) {
    const offered = nodes.map(({ number: of }) => of).join();
    if (offered === this.offered) return;
    this.offered = offered;
    const options = nodes.map(({ number: of, address }) => html("option", { value: address }, `node ${of}`));
    const chosen = find("at").value;
    find("at").replaceChildren(html("option", { value: "" }, "any node"), ...options);
    find("at").value = chosen;
  }

  async run(sql) {
    this.text.value = sql;
    const article = html("article", { "aria-busy": "true" }, html("p", { class: "hint" }, "running …"));
    find("answers").prepend(article);
    while (find("answers").children.length > 20) find("answers").lastChild.remove();
    find("answers").querySelectorAll("details").forEach((way) => (way.open = false));
    try {
      const answers = await post("/api/sql", { page: this.page, sql, node: find("at").value || null });
      article.replaceChildren(...answers.flatMap((answer) => this.#answer(answer)));
    } catch (error) {
      article.replaceChildren(html("pre", { class: "error" }, error.message));
    }
    article.removeAttribute("aria-busy");
  }

  #answer({ sql, error, tag, ms, columns, rows, count, notices, trace }) {
    const again = html("button", { class: "again", title: "Edit it again", onclick: () => (this.text.value = sql) }, sql);
    if (error) return [again, html("pre", { class: "error" }, error)];
    const more = count > rows.length ? html("p", { class: "hint" }, `The first ${rows.length} of ${number(count)} rows`) : null;
    const room = find("answers").clientWidth;
    return [
      again,
      ...notices.map((notice) => html("p", { class: "hint" }, notice)),
      columns.length ? table(columns.map(({ name }) => name), rows) : null,
      more,
      html("details", { open: "" }, html("summary", {}, `${tag} in ${ms.toFixed(1)} ms`), trace?.length ? timeline(trace, room) : ""),
    ].filter(Boolean);
  }
}
