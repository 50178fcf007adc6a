
// What the page shows: the last state of the cluster, the search, and the open job.

const STATES = { attention: "need attention", starting: "starting", running: "running", suspended: "suspended", succeeded: "finished", failed: "failed earlier" };
const hasEnded = ({ state }) => state === "succeeded" || state === "failed";
/* Each job is counted once. A job that has just failed needs attention. */
const isIn = (job, name) => name === (job.problems.length ? "attention" : job.state);
const collator = new Intl.Collator(undefined, { numeric: true });

let state = null; // as the manager sent it
let jobs = []; // sorted; each with its `problems`, the `nodes` of its workers, and the `words` to search in
let jobById = new Map();
let answered = 0; // when the manager last answered
let failing = ""; // why it does not answer now
let openJob = "";
const search = { q: "", kind: "", namespace: "", node: "", state: "" };

function take(next) {
  if (!next.api.synced && jobs.length) {
    // A manager that has just started knows nothing yet, but this page does.
    const problems = [...next.problems.filter((problem) => problem.blocks), ...state.problems.filter((problem) => !problem.blocks)];
    next = { ...next, problems, notes: state.notes, jobs: state.jobs, nodes: state.nodes, events: state.events, rollouts: state.rollouts };
  }
  state = next;
  const ready = new Set(next.nodes.filter((node) => node.ready).map((node) => node.name));
  const isLost = (worker) => !!worker.node && next.nodes.length > 0 && !ready.has(worker.node) && !hasEnded(worker); // no nodes: they cannot be read
  jobs = next.jobs.map((job) => {
    const workers = job.workers.map((worker) => (isLost(worker) ? { ...worker, state: "lost", reason: "unknown" } : worker));
    const nodes = [...new Set(workers.map((worker) => worker.node))], id = `${job.kind}/${job.namespace}/${job.name}`;
    const pods = [...workers, ...job.downloads];
    const spellings = (kind) => (name) => [name, `${job.namespace}/${name}`, `${kind}/${name}`];
    const names = [id, ...spellings(job.kind)(job.name), ...pods.map((worker) => worker.pod).flatMap(spellings("pod"))];
    const inputs = [...job.models.flatMap(spellings("model")), ...job.datasets.flatMap(spellings("dataset"))];
    const words = [...names, ...inputs, job.namespace, job.kind, kindName(job.kind), job.reason, ...pods.flatMap((worker) => [worker.role, worker.node])];
    return { ...job, id, workers, nodes, words, problems: [] };
  });
  jobs.sort((a, b) => collator.compare(a.namespace, b.namespace) || collator.compare(a.name, b.name));
  jobById = new Map(jobs.map((job) => [job.id, job]));
  for (const twins of Map.groupBy(jobs, (job) => `${job.namespace}/${job.name}`).values()) for (const job of twins) job.hasTwin = twins.length > 1;
  for (const note of next.notes) for (const id of note.jobs) jobById.get(id)?.words.push(note.message);
  for (const problem of next.problems) {
    for (const job of problem.jobs.map((id) => jobById.get(id)).filter(Boolean)) {
      job.problems.push(problem);
      job.words.push(problem.title, problem.jobs.length === 1 ? problem.message : ""); // a shared message names other jobs
      if (!problem.ended) job.state = "attention";
    }
  }
}

const searchWords = () => search.q.toLowerCase().split(/\s+/).filter(Boolean);
const isSearching = () => !!(searchWords().length || search.kind || search.namespace || search.node);
/* Whether these texts contain every word of the search. */
function matches(...texts) {
  const all = texts.join(" ").toLowerCase();
  return searchWords().every((word) => all.includes(word));
}
const isChosen = (job) => (!search.kind || job.kind === search.kind) && (!search.namespace || job.namespace === search.namespace) &&
  (!search.node || job.nodes.includes(search.node));
/* How many words of the search are the whole name of something in the job. The best matches have the most. */
const exactness = (job) => searchWords().filter((word) => job.words.some((name) => name.toLowerCase() === word)).length;
const isListed = (job) => !search.state || isIn(job, search.state);
const isStandby = () => !!state.leader.name && state.leader.name !== state.manager.name;
const found = () => jobs.filter((job) => isChosen(job) && matches(...job.words));

/* A link that opens a job. It depends only on the id, so it never has to be updated. */
function jobLink(id) {
  const [kind, namespace, ...name] = id.split("/"), node = element("a", "", element("span", "dim", `${namespace}/`), name.join("/"));
  node.title = kindName(kind);
  node.href = "#" + new URLSearchParams({ job: id });
  node.dataset.job = id;
  return node;
}
