// A small chart of the last minutes: lines over time, with round numbers at the side. It writes out the newest value,
// or the value under the pointer.

import { element } from "./line.js";

const SVG = "http://www.w3.org/2000/svg";
const WIDTH = 300; // width of the drawing, which is stretched to fit
const HEIGHT = 100;
const STEPS = 3; // maximum number of steps from 0 to the top

// even and decades return a scale for some values: marks holds the values at its marks, from bottom to top, and
// height returns the height of a value, from 0 to 1. The scale of even has 0, and up to three multiples of 1, 2 or 5
// times a power of ten.
export function even(values) {
  const peak = Math.max(1, ...values);
  let step = 1;
  for (let i = 0; step * STEPS < peak; i++) step *= i % 3 === 1 ? 2.5 : 2;
  const count = Math.ceil(peak / step);
  return { marks: Array.from({ length: count + 1 }, (_, i) => i * step), height: (value) => value / (count * step) };
}

// The scale of decades has powers of ten at equal distances. It suits times, because one may be a thousand times
// another.
export function decades(values) {
  if (values.length === 0) return decades([100]); // any scale will do
  const least = Math.floor(Math.log10(Math.min(...values)));
  const span = Math.max(1, Math.ceil(Math.log10(Math.max(...values))) - least);
  const step = Math.ceil(span / STEPS); // the labels of more marks would not fit
  const count = Math.ceil(span / step);
  const marks = Array.from({ length: count + 1 }, (_, i) => 10 ** (least + i * step));
  return { marks, height: (value) => (Math.log10(value) - least) / (count * step) };
}

// The path of a line through values, without the undefined ones. The last value is at the right edge, and most values
// fill the width.
export function path(values, most, height) {
  let d = "";
  let drawn = false;
  values.forEach((value, i) => {
    if (value !== undefined) {
      const x = WIDTH - ((values.length - 1 - i) * WIDTH) / (most - 1);
      const y = (HEIGHT - HEIGHT * height(value)).toFixed(1);
      d += drawn ? `L${x.toFixed(1)} ${y}` : `M${(x - 1).toFixed(1)} ${y}h2`; // so that a single value is visible
    }
    drawn = value !== undefined;
  });
  return d;
}

function draw(tag, attributes) {
  const el = document.createElementNS(SVG, tag);
  for (const [name, value] of Object.entries(attributes)) el.setAttribute(name, value);
  return el;
}

// Chart shows one or two lines. Each line has a name, or "" if it is the only one. Its function of() returns the
// line's value in a sample, or undefined if there is none. scaled() returns a scale for values, and write() returns a
// value as text.
export class Chart {
  element = element("figure", "chart");
  #title;
  #lines;
  #scaled;
  #write;
  #most;
  #every = 0;
  #samples = [];
  #back = 0; // how many samples the pointer is away from the newest; 0: it is elsewhere
  #ago = element("span", "ago");
  #scale = element("div", "scale");
  #plot = draw("svg", { viewBox: `0 0 ${WIDTH} ${HEIGHT}`, preserveAspectRatio: "none", role: "img" });
  #grid = draw("path", { class: "grid" });
  #pointer = draw("path", { class: "pointer" });

  // most is the number of samples that fill the width. from is the label of the oldest one, such as "5 min ago".
  constructor(title, lines, { scaled, write, most, from }) {
    this.#title = title;
    this.#scaled = scaled;
    this.#write = write;
    this.#most = most;
    this.#lines = lines.map((line) => ({ ...line, value: element("span", "told"), path: draw("path", { class: "line" }) }));
    const caption = element("figcaption");
    caption.append(element("span", "title", title), this.#ago);
    for (const { name, value } of this.#lines) {
      if (name) caption.append(element("span", "part", name));
      caption.append(value);
    }
    this.#plot.append(this.#grid, this.#pointer, ...this.#lines.map((line) => line.path));
    const times = element("div", "times");
    times.append(element("span", "", from), element("span", "", "now"));
    this.element.append(caption, this.#scale, this.#plot, times);
    this.#plot.addEventListener("pointermove", (e) => this.#point(e));
    this.#plot.addEventListener("pointerleave", () => this.#point());
  }

  // Shows samples, oldest first. every is the time between two of them in milliseconds.
  show(samples, every) {
    this.#samples = samples;
    this.#every = every;
    const all = this.#lines.map((line) => samples.map(line.of));
    const { marks, height } = this.#scaled(all.flat().filter((value) => value !== undefined));
    this.#lines.forEach((line, i) => line.path.setAttribute("d", path(all[i], this.#most, height)));
    this.#grid.setAttribute("d", marks.map((mark) => `M0 ${HEIGHT - HEIGHT * height(mark)}h${WIDTH}`).join(""));
    this.#scale.replaceChildren(...marks.toReversed().map((mark) => element("span", "", this.#write(mark))));
    this.#tell();
    this.#plot.setAttribute("aria-label", `${this.#title}, from ${this.#write(marks[0])} to ${this.#write(marks.at(-1))} in the last minutes`);
  }

  #point(event) {
    const { right, width } = this.#plot.getBoundingClientRect();
    this.#back = event ? Math.round(((right - event.clientX) / width) * (this.#most - 1)) : 0;
    this.#tell();
  }

  // Writes out the values under the pointer, or else the newest ones.
  #tell() {
    const back = this.#back < this.#samples.length ? this.#back : 0;
    const sample = this.#samples.at(-1 - back);
    this.#ago.textContent = back > 0 ? `${Math.round((back * this.#every) / 1000)} s ago` : "";
    this.#pointer.setAttribute("d", back > 0 ? `M${WIDTH - (back * WIDTH) / (this.#most - 1)} 0v${HEIGHT}` : "");
    for (const { of, value } of this.#lines) {
      const told = sample && of(sample);
      value.textContent = told === undefined ? "–" : this.#write(told);
    }
  }
}
