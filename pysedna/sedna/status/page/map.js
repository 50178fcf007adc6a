
// Where workers run: the nodes, each with its workers.

const LEGEND = [["running", "running"], ["starting", "starting"], ["trouble", "needs attention"], ["lost", "unknown"]];
const NAMED = 60; // with more workers, only their signs fit
const MANY = 24; // workers on one node, which then gets a wider column
let marks = new Map(); // the elements of the workers, by job
let pointed = null; // the element under the pointer that belongs to a job

function showMap(shownJobs) {
  const only = isSearching() ? new Set(shownJobs) : null, places = new Map(state.nodes.map((node) => [node.name, []]));
  for (const job of jobs.filter((job) => !hasEnded(job))) {
    for (const worker of job.workers.filter((worker) => worker.node && !hasEnded(worker))) {
      if (!places.has(worker.node)) places.set(worker.node, []);
      places.get(worker.node).push({ job, worker, isOff: !!only && !only.has(job) });
    }
  }
  const known = new Map(state.nodes.map((node) => [node.name, node])), map = $("map");
  const nodes = [...places.keys()].sort(collator.compare).map((name) => known.get(name) ?? { name, edge: true, ready: !known.size, isMissing: known.size > 0 });
  const isNamed = [...places.values()].flat().length <= NAMED;
  $("nodes").hidden = !nodes.length;
  if (map.classList.contains("named") !== isNamed) {
    clear(map);
    map.classList.toggle("named", isNamed);
  }
  marks = new Map();
  const groups = [["Cloud", nodes.filter((node) => !node.edge)], ["Edge", nodes.filter((node) => node.edge)]];
  sync(map, groups.filter(([, group]) => group.length), ([name]) => name, makeGroup, (node, [, group]) => {
    const list = node.lastElementChild;
    className(list, group.some(({ name }) => places.get(name).length > MANY) ? "many" : "");
    sync(list, group, ({ name }) => name, makeNode, (item, one) => fillNode(item, one, places.get(one.name), isNamed));
  });
}

function makeGroup([name]) {
  const list = element("ul");
  attribute(list, "role", "listbox");
  attribute(list, "aria-label", `${name} nodes. Choose one to see only its jobs`);
  return element("div", "", element("h3", "", name), list);
}
function makeNode({ name }) {
  const node = element("li", "node", element("span", "name", name), element("span", "workers"));
  node.dataset.node = name;
  node.tabIndex = -1;
  attribute(node, "role", "option");
  return node;
}
function fillNode(node, { name, ready, isMissing }, workers, isNamed) {
  const bad = workers.filter(({ worker }) => worker.state === "trouble").length;
  className(node, ready ? "node" : "node gone");
  attribute(node, "aria-selected", search.node === name);
  const label = [name, isMissing ? "does not exist" : !ready && "is not ready", count(workers.length, "worker"), bad && `${bad} in trouble`];
  if (!isNamed) attribute(node, "aria-label", label.filter(Boolean).join(", "));
  sync(node.lastElementChild, workers, ({ job, worker }) => `${job.id}/${worker.role}`, ({ job, worker }) => {
    const label = isNamed ? [element("span", "cut", `${job.name} `, element("small", "", worker.role))] : [];
    const item = element("span", "worker", sign(worker.state), ...label);
    Object.assign(item.dataset, { job: job.id, role: worker.role });
    return item;
  }, (item, { job, worker, isOff }) => {
    setSign(item.firstChild, worker.state, isOff ? "off" : "");
    marks.set(job.id, [...(marks.get(job.id) ?? []), item]);
  });
}

/* The workers of one job stand out: those of the job under the pointer, otherwise those of the open job. */
function showPicked() {
  const under = pointed?.isConnected ? pointed.dataset : {}, id = marks.has(under.job) ? under.job : openJob, items = marks.get(id) ?? [];
  const map = $("map"), worker = under.role && jobById.get(under.job)?.workers.find(({ role }) => role === under.role);
  map.querySelectorAll(".hi").forEach((item) => items.includes(item) || item.classList.remove("hi"));
  items.forEach((item) => item.classList.add("hi"));
  map.classList.toggle("picked", items.length > 0);
  if (!$("legend").firstChild) $("legend").append(...LEGEND.map(([name, words]) => element("span", "", sign(name), words)));
  $("legend").hidden = !!worker;
  text($("pointed"), worker ? `${jobById.get(id).namespace}/${jobById.get(id).name}, ${worker.role} on ${worker.node}: ${worker.reason || worker.state} for ${duration(now() - Date.parse(worker.since))}` : "");
  tie(items);
}

/* Lines from the first worker of a job, in the cloud, to the others. They run between the nodes and never across a name. */
function tie(items) {
  const map = $("map"), isNamed = map.classList.contains("named");
  if (!$("ties")) map.append(drawing("svg", { id: "ties", "aria-hidden": "true" }));
  const lines = $("ties");
  if (!lines.firstChild) lines.append(drawing("path"));
  if (items.length < 2) return attribute(lines.firstChild, "d", "");
  const origin = map.getBoundingClientRect();
  const [first, ...others] = items.map((item) => {
    const mark = item.firstChild.getBoundingClientRect(), node = item.closest(".node").getBoundingClientRect();
    const x = mark.x - origin.x + mark.width / 2, y = mark.y - origin.y + mark.height / 2;
    if (isNamed) return { x: x - 7, y, side: x - 13, rail: node.y - origin.y - 6 }; // beside the column, above the row
    return { x, y: y + 5, side: node.x - origin.x - 8, rail: node.bottom - origin.y + 3.5 }; // below the row
  });
  const ways = others.map((to) => isNamed
    ? [[first.x, first.y], [first.side, first.y], [first.side, to.rail], [to.side, to.rail], [to.side, to.y], [to.x, to.y]]
    : [[first.x, first.y], [first.x, first.rail], [to.side, first.rail], [to.side, to.rail], [to.x, to.rail], [to.x, to.y]]);
  attribute(lines.firstChild, "d", ways.map(rounded).join(""));
}
/* A path through these points, with round corners. */
function rounded(points) {
  const way = points.filter(([x, y], i) => !i || Math.hypot(x - points[i - 1][0], y - points[i - 1][1]) > 0.5);
  const write = (x, y) => `${x.toFixed(1)} ${y.toFixed(1)}`;
  const toward = ([x, y], [u, v]) => {
    const length = Math.hypot(u - x, v - y), part = Math.min(5, length / 2) / length;
    return write(x + (u - x) * part, y + (v - y) * part);
  };
  return way.map((point, i) => {
    if (!i || i === way.length - 1) return (i ? "L" : "M") + write(...point);
    return `L${toward(point, way[i - 1])}Q${write(...point)} ${toward(point, way[i + 1])}`;
  }).join("");
}
