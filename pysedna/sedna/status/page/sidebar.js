
// The sidebar: who leads, how busy the controllers are, what happened; or, while a job is open, that job.

function showAbout(shownJobs) {
  const ids = isSearching() && new Set(shownJobs.map((job) => job.id));
  showManager();
  showControllers();
  const isFound = ({ job, message }) => ids.has(job) || (searchWords().length > 0 && (!job || isChosen(jobById.get(job))) && matches(message));
  const events = ids ? state.events.filter(isFound) : state.events;
  showEvents($("events"), events.slice(0, 60), true);
  $("events").parentNode.hidden = !events.length;
}

function showManager() {
  const { leader, manager, api } = state, links = state.nodes.filter((node) => node.link), cut = links.filter(({ link }) => !link.connected);
  const rows = [["Leader", leader.name ? managerName(leader.name) : "none", leader.since]];
  if (isStandby()) rows.push(["This page", `${managerName(manager.name)}, on standby`]);
  rows.push(["API server", api.ok ? "connected" : "does not respond", api.since]);
  if (links.length) rows.push(["Edge", `${links.length - cut.length} of ${count(links.length, "node")} connected`]);
  for (const { name, link } of cut.slice(0, 5)) rows.push([name, link.waiting ? `lacks ${count(link.waiting, "object")}` : "not connected", link.since]);
  if (cut.length > 5) rows.push(["", `and ${cut.length - 5} more nodes not connected`]);
  sync($("manager"), rows, ([name]) => name, ([name]) => element("div", "", element("dt", "", name), element("dd", "", element("span"), " ", element("time", "dim"))), (node, [, words, since]) => {
    text(node.lastChild.firstChild, words);
    setSince(node.lastChild.lastChild, since, "for ");
  });
}

function showControllers() {
  const [, note, table, errors] = $("controllers").children, kinds = new Set(jobs.map((job) => job.kind));
  const busy = state.controllers.filter((one) => kinds.has(one.kind) || one.queue || one.retries || one.lastError);
  $("controllers").hidden = !busy.length;
  table.hidden = isStandby();
  text(note, isStandby() ? `This manager is on standby. The page of ${managerName(state.leader.name)} shows the queues.` : "");
  text(errors, busy.filter((one) => one.lastError).map((one) => `${kindName(one.kind)}: ${one.lastError}`).join("\n"));
  const top = Math.max(4, ...busy.flatMap((one) => one.history));
  sync(table.tBodies[0], busy, (one) => one.kind, (one) => {
    const chart = drawing("svg", { viewBox: "0 0 72 16", "aria-hidden": "true" });
    chart.append(drawing("path", { fill: "currentColor" }));
    return element("tr", "", element("th", "", kindName(one.kind)), element("td", "", chart, element("span")), element("td"), element("td"));
  }, (row, { history, queue, run, retries }) => {
    const [, waiting, mean, failed] = row.children, step = 72 / history.length;
    const bars = history.map((length, i) => `V${(15.5 - (15 * length) / top).toFixed(1)}H${((i + 1) * step).toFixed(1)}`);
    attribute(waiting.querySelector("path"), "d", `M0 16${bars.join("")}V16Z`);
    text(waiting.lastChild, queue);
    text(mean, run ? `${Math.max(1, Math.round(run * 1000))} ms` : "–");
    text(failed, retries);
  });
}

function showEvents(list, events, isNamed) {
  sync(list, events, ({ time, job, reason, message }) => JSON.stringify([time, job, reason, message]), (event) => {
    const at = element("time", "", clock(event.time)), what = element("div");
    at.dateTime = event.time;
    if (event.type === "Warning") what.append(sign("attention"));
    if (isNamed && event.job) what.append(jobLink(event.job), " ");
    what.append(element("span", "", event.message), element("span", "dim"));
    return element("li", "event", at, what);
  }, (node, event) => text(node.lastChild.lastChild, event.count > 1 ? ` (reported ${event.count} times)` : ""));
}

function showJob() {
  const panel = $("job"), job = jobById.get(openJob), isNarrow = innerWidth < 1100;
  panel.hidden = !openJob;
  $("about").hidden = !!openJob && !isNarrow;
  for (const part of document.querySelectorAll("header, main, #about")) part.inert = !!openJob && isNarrow; // the job covers them
  if (!openJob) return;
  if (panel.dataset.shown !== openJob) makePanel(panel, job);
  const [, , where, summary, wrong, , workers, usesTitle, uses, , conditions, , events] = panel.children;
  if (job) setSince(where.lastChild, job.created, ", created ", " ago");
  const isOutdated = !!failing || !state.api.ok || (!state.api.synced && !job); // on a phone, the job covers the notice
  text(summary, isOutdated ? `${verdict()[1]}.${job ? " This is what was last known about the job." : ""}` : summaryOf(job));
  className(summary, isOutdated ? "notice" : "");
  sync(wrong, job?.problems ?? [], (problem) => problem.id, () => element("li", "problem", sign("attention"), element("div", "", element("b"), element("p", "dim"), element("p"), element("div"))), (node, problem) => {
    const [title, message, advice, commands] = node.lastChild.children;
    text(title, problem.title), text(message, problem.message), text(advice, problem.advice);
    fillCommands(commands, problem);
  });
  sync(workers, job?.workers ?? [], (worker) => worker.role, (worker) => element("li", "", sign(worker.state), element("span", "", worker.role), element("span"), element("time", "dim")), (node, worker) => {
    setSign(node.firstChild, worker.state);
    text(node.children[2], worker.node);
    setSince(node.lastChild, worker.since, `${worker.reason || worker.state} `);
  });
  const used = [...(job?.models ?? []).map((name) => `Model ${name}`), ...(job?.datasets ?? []).map((name) => `Dataset ${name}`)];
  usesTitle.hidden = !used.length;
  sync(uses, used, (words) => words, (words) => element("li", "", words));
  sync(conditions, job?.conditions ?? [], (condition) => condition.type, (condition) => element("li", "condition", element("b", "", condition.type), " ", element("span"), " ", element("time", "dim"), element("small")), (node, condition) => {
    text(node.children[1], `is ${condition.status}`);
    setSince(node.children[2], condition.since, "for ");
    text(node.lastChild, [condition.reason, condition.message].filter(Boolean).join(": "));
  });
  showEvents(events, state.events.filter((event) => event.job === openJob), false);
}
function summaryOf(job) {
  if (!job) return "This job does not exist any more.";
  if (job.round?.isUncounted) return `Waiting for samples: Dataset ${job.datasets[0]} has not been counted yet.`;
  if (!job.round?.samples) return job.problems.length ? "" : job.message;
  const [has, needs] = job.round.samples;
  return `Waiting for samples: Dataset ${job.datasets[0]} has ${count(has, "new sample")}, and the next training needs ${needs}.`;
}
function makePanel(panel, job) {
  const [kind, namespace = "", name = ""] = job ? [job.kind, job.namespace, job.name] : openJob.split("/"), one = kind.toLowerCase();
  const title = element("h2", "", name);
  title.tabIndex = -1;
  panel.dataset.shown = openJob;
  panel.replaceChildren(element("button", "close", "Close"), title, element("p", "dim", `${kindName(kind)} in ${namespace}`, element("time")),
    element("p"), element("ul"), element("h3", "", "Workers"), element("ul", "at-work"), element("h3", "", "Uses"), element("ul", "uses"),
    element("h3", "", "Conditions"), element("ul"), element("h3", "", "Events"), element("ul"), element("h3", "", "Find out more"),
    command(["kubectl", "describe", one, name, "-n", namespace]), command(["kubectl", "get", "pods", "-n", namespace, "-l", `${one}.sedna.io/name=${name}`, "-o", "wide"]));
  panel.scrollTop = 0;
}
