
// Is everything all right? If not: what is wrong, one entry per cause.

const ICONS = {
  ok: "M14 1a13 13 0 1 0 0 26 13 13 0 0 0 0-26Zm6.9 9.5-8.2 8.9a1.3 1.3 0 0 1-1.9 0l-3.9-4a1.3 1.3 0 0 1 1.9-1.8l2.9 3 7.3-7.9a1.3 1.3 0 0 1 1.9 1.8Z",
  bad: "M12.3 2.5a2 2 0 0 1 3.4 0l11 19.4a2 2 0 0 1-1.7 3H3a2 2 0 0 1-1.7-3Zm.3 6.6.4 8h2l.4-8Zm1.4 9.8a1.5 1.5 0 1 0 0 3 1.5 1.5 0 0 0 0-3Z",
  busy: "M14 1a13 13 0 1 0 0 26 13 13 0 0 0 0-26Zm-1.3 6a1.3 1.3 0 0 1 2.6 0v6.4l4.2 3.1a1.3 1.3 0 0 1-1.5 2.1l-4.8-3.5a1.3 1.3 0 0 1-.5-1Z",
};

/* The icon, the heading, an explanation, and a command that shows more. */
function verdict() {
  if (failing) {
    const last = state ? `Last answer ${duration(Date.now() - answered)} ago: ${failing}. This page shows what was known then, and keeps trying.`
      : `The state cannot be loaded: ${failing}. This page keeps trying.`;
    return ["bad", "The manager does not respond", `${last} If you use kubectl port-forward, check that it is still running.`];
  }
  const bad = jobs.filter((job) => isIn(job, "attention")).length, blocking = state.problems.find((problem) => problem.blocks);
  if (blocking) {
    const known = state.api.ok ? "" : jobs.length ? " This page shows what was known then." : " This manager has started since, and does not know any jobs yet.";
    const lasts = `For ${duration(now() - Date.parse(blocking.since))}${blocking.message ? `: ${blocking.message}` : ""}`;
    return ["bad", blocking.title, `${lasts.replace(/\.?$/, ".")} ${blocking.advice}${known}`, blocking.command];
  }
  if (!state.api.synced && !jobs.length) return ["busy", "The manager is starting", "It is reading the jobs from the API server."];
  if (!jobs.length && !state.problems.length) return ["ok", "There are no jobs yet", "Create one with kubectl apply. It appears here within seconds."];
  const healthy = Object.keys(STATES).map((name) => [jobs.filter((job) => name !== "attention" && isIn(job, name)).length, STATES[name]]);
  const rest = healthy.filter(([number]) => number).map((words) => words.join(" ")).join(", ");
  if (bad) return ["bad", `${bad} of ${count(jobs.length, "job")} ${bad === 1 ? "needs" : "need"} attention`, rest && `The others: ${rest}.`];
  if (state.problems.length) return ["bad", `${count(state.problems.length, "problem")}, but no job is affected`, rest && `Jobs: ${rest}.`];
  if (jobs.some((job) => isIn(job, "failed"))) return ["ok", "No job needs attention", `${capital(rest)}.`];
  return ["ok", jobs.length === 1 ? "The only job is healthy" : `All ${jobs.length} jobs are healthy`, `${capital(rest)}.`];
}

function showVerdict() {
  const [kind, title, more, words] = verdict(), node = $("verdict"), line = JSON.stringify(words ?? null);
  if (node.dataset.command !== line) {
    node.querySelector(".command")?.remove();
    if (words) node.append(command(words));
    node.dataset.command = line;
  }
  className(node, kind);
  attribute(node.querySelector("path"), "d", ICONS[kind]);
  text(node.querySelector("h1"), title);
  text(node.querySelector("p"), more);
  text($("news"), title);
  document.title = `${kind === "bad" ? "▲ " : ""}${title} · pysedna`;
}

function showProblems(shownJobs) {
  const ids = new Set(shownJobs.map((job) => job.id)), chosen = new Set(jobs.filter(isChosen).map((job) => job.id));
  // A problem is found through one of its jobs, or through its own text if the menus do not exclude the problem.
  const isAllowed = ({ jobs, node, namespace }) => jobs.some((id) => chosen.has(id)) || (!!namespace && [namespace, ""].includes(search.namespace)) ||
    (search.node ? node === search.node : !jobs.length && searchWords().length > 0);
  const isFound = (problem) => !isSearching() || problem.jobs.some((id) => ids.has(id)) ||
    (isAllowed(problem) && matches(problem.id, problem.title, problem.message, problem.node));
  const all = state.problems.filter((problem) => !problem.blocks || failing), shown = all.filter(isFound), hidden = all.length - shown.length;
  const [, list, rest] = $("problems").children;
  $("problems").hidden = !all.length;
  list.hidden = !shown.length;
  text(rest, hidden ? `${count(hidden, shown.length ? "more problem" : "problem")} outside the search` : "");
  sync(list, shown, (problem) => problem.id, makeProblem, fillProblem);
}

function showNotes(shownJobs) {
  const ids = new Set(shownJobs.map((job) => job.id)), shown = state.notes.filter((note) => note.jobs.some((id) => ids.has(id)));
  $("notes").hidden = !shown.length;
  sync($("notes").lastElementChild, shown, (note) => note.id, (note) => makeProblem(note, sign("note")), fillProblem);
}

const rolloutOf = (problem) => state.rollouts.find((rollout) => rolloutId(rollout) === problem.id);

function makeProblem(problem, mark = sign(problem.ended ? "failed" : "attention", "new")) {
  return element("li", "problem", mark,
    element("div", "", element("h3"), makeProgress(), element("p", "dim message"), element("p", "affects")),
    element("div", "todo", element("p", "advice"), element("div", "commands")),
    element("div", "when", element("time"), element("div", "dim cut")));
}

const LISTED = 6;
function fillProblem(node, problem) {
  const affects = node.querySelector(".affects"), { jobs } = problem, more = jobs.length > LISTED + 1 ? jobs.length - LISTED : 0;
  text(node.querySelector("h3"), problem.title);
  text(node.querySelector(".message"), problem.message);
  text(node.querySelector(".advice"), problem.advice);
  fillCommands(node.querySelector(".commands"), problem);
  const rollout = rolloutOf(problem), progress = node.querySelector(".progress");
  progress.hidden = !rollout;
  if (rollout) fillProgress(progress, rollout);
  setSince(node.querySelector("time"), problem.since);
  text(node.querySelector(".cut"), problem.node && jobs.length < 2 ? problem.node : "");
  affects.hidden = !jobs.length;
  const parts = ["Affects ", ...(more ? jobs.slice(0, LISTED) : jobs), ...(more ? ["more"] : [])];
  sync(affects, parts, (id) => id, (id) => (jobs.includes(id) ? jobLink(id) : element("span", "dim", id)));
  if (more) text(affects.lastChild, `and ${more} more`);
}
function fillCommands(node, problem) {
  const commands = [{ purpose: "", command: problem.command }, ...problem.remedies];
  sync(node, commands, JSON.stringify, (one) => element("div", "", ...(one.purpose ? [element("p", "purpose", `${one.purpose}:`)] : []), command(one.command)));
}
