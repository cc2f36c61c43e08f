// Three small charts of the last minute.

import { html, svg } from "./dom.js";

const POINTS = 60;
const [WIDTH, HEIGHT] = [180, 36];

export class Chart {
  constructor(root, title, unit) {
    this.values = [];
    this.unit = unit;
    this.value = html("b", {}, "–");
    this.line = svg("polyline");
    this.peak = html("small");
    const picture = svg("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none" }, this.line);
    root.append(html("figure", {}, html("figcaption", {}, title, " ", this.value), picture, this.peak));
  }

  // Add the value of the last second; null if nothing was measured.
  add(value) {
    this.values = [...this.values, value].slice(-POINTS);
    const most = Math.max(...this.values, 1e-9);
    this.peak.textContent = `last minute, peak ${most.toFixed(most < 10 ? 1 : 0)}`;
    const digits = value < 10 ? 1 : 0;
    this.value.textContent = value === null ? "–" : `${value.toFixed(digits)} ${this.unit}`;
    const points = this.values.map((each, i) => {
      const x = WIDTH - ((this.values.length - 1 - i) * WIDTH) / (POINTS - 1);
      return `${x.toFixed(1)},${(HEIGHT - 2 - ((each ?? 0) / most) * (HEIGHT - 4)).toFixed(1)}`;
    });
    this.line.setAttribute("points", points.join(" "));
  }
}
