
// Draws the page, follows the user and asks the manager for news.

function render() {
  if (!state && !failing) return;
  text($("live"), failing ? "No connection" : !state.api.ok ? `As of ${clock(state.api.since)}` : isStandby() ? "Standby" : "Live");
  showVerdict();
  if (!state) return;
  const shown = found();
  document.body.classList.toggle("stale", !state.api.ok || !!failing);
  text($("cluster"), state.cluster).title = `pysedna ${state.manager.version}`;
  showChoices();
  showProblems(shown);
  showNotes(shown);
  showRollouts();
  showMap(shown);
  showJobs(shown);
  showAbout(shown);
  showJob();
  showPicked();
  // Tab leads to each list once; the arrow keys lead through it.
  for (const box of document.querySelectorAll("[role=listbox]")) if (!box.querySelector("[tabindex='0']")) box.querySelector("[role=option]")?.setAttribute("tabindex", 0);
  const next = $(searchWords().length ? "problems" : "nodes"); // what is searched for comes first
  if ($("jobs").nextElementSibling !== next) next.before($("jobs"));
}

function showChoices() {
  const choose = (id, all, values, label = (value) => value) => {
    const select = $(id), names = [...new Set([...values, search[id]])].filter(Boolean).sort(collator.compare);
    sync(select, ["", ...names], (value) => value, (value) => new Option(value ? label(value) : all, value));
    select.value = search[id];
    select.classList.toggle("on", !!search[id]);
  };
  choose("kind", "Kind", jobs.map((job) => job.kind), kindName);
  choose("namespace", "Namespace", jobs.map((job) => job.namespace));
  choose("node", "Node", state.nodes.map((node) => node.name));
  if ($("q").value !== search.q) $("q").value = search.q;
}

/* The address holds the search and the open job, so that it can be shared: #job=...&q=...&kind=... */
function readAddress() {
  const words = new URLSearchParams(location.hash.slice(1));
  for (const name in search) search[name] = words.get(name) ?? "";
  openJob = words.get("job") ?? "";
  render();
}
function writeAddress(isStep) {
  const words = new URLSearchParams(Object.entries({ ...search, job: openJob }).filter(([, value]) => value));
  history[isStep ? "pushState" : "replaceState"](null, "", words.size ? `#${words}` : location.pathname + location.search);
  render();
}

let before = null; // what had the focus before a job was opened
function open(id, isByKeyboard) {
  if (id && !openJob) before = document.activeElement;
  openJob = id;
  writeAddress(true);
  if (id && (isByKeyboard || innerWidth < 1100)) $("job").querySelector("h2").focus();
  if (!id && before?.isConnected) before.focus();
}

async function copy(button) {
  try {
    await navigator.clipboard.writeText(button.dataset.copy);
  } catch {
    return getSelection().selectAllChildren(button.closest("code"));
  }
  className(button, "done");
  text($("news"), "Copied");
  setTimeout(() => className(button, ""), 1500);
}

document.addEventListener("click", (event) => {
  const { target } = event, at = (name) => target.closest(`[data-${name}]`)?.dataset[name];
  if (target.closest("[data-copy]")) return copy(target.closest("[data-copy]"));
  if (at("section")) return $(at("section")).scrollIntoView();
  if (target.closest(".close")) return open("");
  const isBlunt = event.pointerType === "touch" && target.closest("#map:not(.named)"); // a finger hits a node, not one of its workers
  const job = isBlunt ? "" : at("job"), node = at("node"), only = at("state");
  if (job) {
    if (event.ctrlKey || event.metaKey) return; // opens a new tab
    event.preventDefault();
    return open(job, !event.detail);
  }
  if (only) search.state = search.state === only ? "" : only;
  else if (node) search.node = search.node === node ? "" : node;
  else return;
  writeAddress();
  if (node && search.node && innerWidth < 720) $("jobs").scrollIntoView();
});
document.addEventListener("pointerover", (event) => {
  const item = event.pointerType === "mouse" ? event.target.closest("[data-job]") : null;
  if (item === pointed || !state) return;
  pointed = item;
  showPicked();
});

document.addEventListener("keydown", (event) => {
  const { key, target } = event, option = target.closest?.("[role=option]");
  if (key === "/" && !/INPUT|SELECT/.test(target.tagName)) $("q").focus();
  else if (key === "Escape" && openJob && target !== $("q")) open("");
  else if (key === "Escape") {
    for (const name in search) search[name] = "";
    writeAddress();
  } else if (option && (key === "Enter" || key === " ")) option.click();
  else if (!option || !move(option, key)) return;
  event.preventDefault();
});
/* Arrow keys in a list that wraps: left and right to the neighbour, up and down to the nearest option of the next row. */
function move(option, key) {
  const all = [...option.closest("[role=listbox]").querySelectorAll("[role=option]")], at = all.indexOf(option), from = option.getBoundingClientRect();
  const nearest = (options) => {
    const boxes = options.map((node) => [node, node.getBoundingClientRect()]), row = boxes.find(([, box]) => box.y !== from.y)?.[1].y;
    const distance = ([, box]) => Math.abs(box.x - from.x);
    return boxes.filter(([, box]) => box.y === row).sort((a, b) => distance(a) - distance(b))[0]?.[0];
  };
  const steps = { ArrowRight: () => all[at + 1], ArrowLeft: () => all[at - 1], Home: () => all[0], End: () => all.at(-1), ArrowDown: () => nearest(all.slice(at + 1)), ArrowUp: () => nearest(all.slice(0, at).reverse()) };
  const to = steps[key]?.();
  if (!to) return false;
  option.tabIndex = -1;
  to.tabIndex = 0;
  to.focus();
  if (openJob && to.dataset.job) (openJob = to.dataset.job), writeAddress();
  return true;
}

$("find").addEventListener("submit", (event) => {
  event.preventDefault();
  const byScore = Map.groupBy(found().filter(isListed), exactness), best = byScore.get(Math.max(...byScore.keys()));
  if (best?.length === 1) open(best[0].id, true);
});
$("find").addEventListener("input", ({ target }) => {
  search[target.id] = target.value;
  writeAddress();
});
addEventListener("popstate", readAddress);
addEventListener("resize", render);

/* The manager answers with 304 while nothing has changed. */
let tag = "", timer = 0;
async function poll() {
  clearTimeout(timer);
  let next = null, problem = "";
  try {
    const answer = await fetch("api/state", { cache: "no-store", headers: tag ? { "If-None-Match": tag } : {}, signal: AbortSignal.timeout(10000) });
    if (answer.status === 200) next = await answer.json();
    else if (answer.status !== 304) throw new Error(`HTTP status ${answer.status}`);
    tag = answer.headers.get("ETag") ?? "";
    ahead = Date.parse(answer.headers.get("Date")) - Date.now() || 0;
    answered = Date.now();
  } catch (error) {
    problem = error.name === "TimeoutError" ? "no answer within 10 s" : error instanceof TypeError ? "no connection" : error.message;
  }
  const isNews = next || problem || failing;
  failing = problem;
  if (next) take(next);
  if (isNews) render();
  else tick();
  clearTimeout(timer); // of another request, sent when the page became visible
  timer = setTimeout(poll, document.hidden ? 30000 : 2000);
}
document.addEventListener("visibilitychange", () => document.hidden || poll());
readAddress();
poll();
