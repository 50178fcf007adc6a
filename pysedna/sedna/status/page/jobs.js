
// All jobs: rows with details while there are few, otherwise an index by namespace.

const DETAILED = 40;
const SINCE = { starting: ["starting for ", ""], running: ["running for ", ""], suspended: ["suspended for ", ""], succeeded: ["finished ", " ago"], failed: ["failed ", " ago"] };
const rank = (job) => (job.problems.length ? 0 : Object.keys(STATES).indexOf(job.state));

function showJobs(fitting) {
  $("jobs").hidden = !jobs.length;
  showStates(fitting);
  const shown = fitting.filter(isListed), list = $("list");
  const look = shown.length <= DETAILED ? "detailed" : "";
  if (list.className !== look) clear(list);
  className(list, look);
  const scores = new Map(shown.map((job) => [job, exactness(job)]));
  shown.sort((a, b) => scores.get(b) - scores.get(a) || (look ? rank(a) - rank(b) : 0));
  if (look) sync(list, shown, (job) => job.id, makeJob, fillDetailed);
  else sync(list, [...Map.groupBy(shown, (job) => job.namespace)], ([name]) => name, makeNamespace, fillNamespace);
  $("none").hidden = shown.length > 0;
}

/* The number of jobs in each state. A click shows only these. */
function showStates(fitting) {
  const tally = Object.keys(STATES).map((name) => [name, fitting.filter((job) => isIn(job, name)).length]);
  sync($("states"), tally.filter(([name, number]) => number || search.state === name), ([name]) => name, ([name]) => {
    const node = element("button", "", sign(name), element("span"));
    node.dataset.state = name;
    return node;
  }, (node, [name, number]) => {
    text(node.lastChild, `${number} ${number === 1 && name === "attention" ? "needs attention" : STATES[name]}`);
    attribute(node, "aria-pressed", search.state === name);
  });
}

function makeNamespace([name]) {
  const head = element("div", "head", element("b", "", name), " ", element("span")), node = element("div", "", head, element("div", "group"));
  attribute(head, "aria-hidden", true);
  attribute(node, "role", "group");
  attribute(node, "aria-label", name);
  return node;
}
function fillNamespace(node, [, group]) {
  const [head, rows] = node.children;
  text(head.lastChild, group.length);
  sync(rows, group, (job) => `${job.id} ${job.hasTwin}`, makeIndexed, fillJob);
}
function makeIndexed(job) {
  const node = makeJob(job);
  if (job.hasTwin) node.append(element("small", "", kindName(job.kind)));
  return node;
}
function makeJob(job) {
  const node = element("div", "", sign(job.state), element("span", "name", job.name));
  node.dataset.job = job.id;
  node.tabIndex = -1;
  attribute(node, "role", "option");
  return node;
}
function fillJob(node, job) {
  const more = job.problems.length ? "new" : "";
  className(node, `job ${job.state} ${more}`.trim());
  setSign(node.firstChild, job.state, more);
  attribute(node, "aria-selected", openJob === job.id);
}
function fillDetailed(node, job) {
  fillJob(node, job);
  if (node.children.length === 2) {
    node.append(element("span", "dim namespace", job.namespace), element("span", "dim kind", kindName(job.kind)), element("span", "places"), element("time", "dim"));
  }
  const [places, time] = [...node.children].slice(-2);
  // Without workers, the reason is more useful than an empty cell.
  const rows = job.workers.length ? job.workers : job.problems.slice(0, 1).map((problem) => ({ role: "", node: problem.title }));
  sync(places, rows, (worker) => worker.role, () => element("span", "", sign("running"), element("span")), (part, worker) => {
    part.firstChild.hidden = !worker.state;
    setSign(part.firstChild, worker.state);
    text(part.lastChild, worker.node || "no node");
  });
  // The conditions of a job do not know every problem, such as a node that is not ready.
  if (job.state === "running" && job.round?.samples) text(setSince(time, ""), `has ${job.round.samples.join(" of ")} samples`);
  else if (job.state === "running" && job.round?.isUncounted) text(setSince(time, ""), "samples not counted yet");
  else if (job.state !== "attention") setSince(time, job.since, ...SINCE[job.state]);
  else if (job.reason) setSince(time, job.since, `${job.reason} for `);
  else setSince(time, job.problems[0].since, "for ");
}
