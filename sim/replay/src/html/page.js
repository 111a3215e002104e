"use strict";
const data = JSON.parse(document.getElementById("data").textContent);
const side = document.getElementById("state");
const drawing = document.querySelector("svg.diagram");
const lanes = document.querySelector("svg.lanes");
const places = new Map(data.events.map((event, index) => [event.id, index]));
let here = places.get(data.cursor);
let zoom = 1;

// The nodes' views after the event at `index`: the latest update from each node.
function stateAt(index) {
  const state = {};
  for (let at = 0; at <= index; at += 1) Object.assign(state, data.events[at].news);
  return state;
}

function line(parent, kind, text, name) {
  const made = document.createElement(kind);
  made.textContent = text;
  if (name) made.className = name;
  parent.append(made);
  return made;
}

function show(index) {
  if (index === undefined || index < 0 || index >= data.events.length) return;
  const event = data.events[index];
  document.querySelectorAll("svg .here").forEach((old) => old.classList.remove("here"));
  const row = document.getElementById("e" + event.id);
  row.classList.add("here");
  reveal(row);
  here = index;
  side.replaceChildren();
  line(side, "h3", `#${event.id}  ${event.at} ms  ${event.place}`);
  line(side, "p", event.words);
  for (const record of event.logs || []) line(side, "p", record, "quiet");
  line(side, "p", event.cause ? `cause #${event.cause}` : "no cause: a root", "quiet");
  const before = index > 0 ? stateAt(index - 1) : {};
  const after = stateAt(index);
  data.nodes.forEach((name, node) => {
    const fields = after[node] || {};
    line(side, "h4", name);
    const table = line(side, "table", "");
    for (const [field, value] of Object.entries(fields)) {
      const old = (before[node] || {})[field];
      const changed = index > 0 && old !== value;
      const cells = line(table, "tr", "", changed ? "new" : "");
      line(cells, "td", field);
      line(cells, "td", changed && old !== undefined ? `${old} → ${value}` : value);
    }
  });
}

// Scrolls the diagram, and never the page, until the row is visible: below the lane labels,
// and above the scrollbar.
function reveal(row) {
  const box = drawing.parentElement;
  const here = row.getBoundingClientRect();
  const start = box.getBoundingClientRect().top;
  const [top, bottom] = [start + lanes.getBoundingClientRect().height, start + box.clientHeight];
  if (here.top < top) box.scrollTop -= top - here.top + 40;
  if (here.bottom > bottom) box.scrollTop += here.bottom - bottom + 40;
}

function scale(by) {
  zoom = Math.min(4, Math.max(0.4, zoom * by));
  for (const svg of [lanes, drawing]) {
    svg.setAttribute("width", svg.viewBox.baseVal.width * zoom);
    svg.setAttribute("height", svg.viewBox.baseVal.height * zoom);
  }
}

drawing.addEventListener("click", (click) => {
  const row = click.target.closest(".event");
  if (row) show(places.get(Number(row.id.slice(1))));
});
document.querySelectorAll(".story a, .logs a").forEach((link) =>
  link.addEventListener("click", (click) => {
    click.preventDefault();
    show(places.get(Number(link.hash.slice(2))));
    document.querySelector("svg .here").scrollIntoView({ block: "center" });
  }));
const logs = document.querySelector(".logs");
if (logs) {
  const search = document.createElement("input");
  search.type = "search";
  search.placeholder = "filter by node or text";
  search.addEventListener("keydown", (key) => key.stopPropagation());
  search.addEventListener("input", () => {
    const words = search.value.toLowerCase().split(" ");
    for (const row of logs.querySelectorAll("tr")) {
      const text = row.textContent.toLowerCase();
      row.hidden = !words.every((word) => text.includes(word));
    }
  });
  logs.before(search);
}
document.addEventListener("keydown", (key) => {
  if (key.ctrlKey || key.metaKey || key.altKey) return;
  const keys = {
    j: () => show(here + 1),
    k: () => show(here - 1),
    h: () => show(places.get(data.events[here].cause)),
    v: () => show(places.get(data.violation)),
    "+": () => scale(1.25),
    "-": () => scale(0.8),
  };
  if (keys[key.key]) {
    keys[key.key]();
    key.preventDefault();
  }
});
document.getElementById("in").addEventListener("click", () => scale(1.25));
document.getElementById("out").addEventListener("click", () => scale(0.8));
if (location.hash.startsWith("#e")) here = places.get(Number(location.hash.slice(2))) ?? here;
show(here);
