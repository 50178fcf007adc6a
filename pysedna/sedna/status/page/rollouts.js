
// How far the current version of each Model has come. A rollout with a problem is shown among the problems instead.

const rolloutId = (rollout) => `Model/${rollout.namespace}/${rollout.model}`;
const COMPLETE = 10; // how many complete rollouts are listed
const NAMED_SITES = 3;
const someNames = (names) => names.slice(0, NAMED_SITES).join(", ") + (names.length > NAMED_SITES ? ` and ${names.length - NAMED_SITES} more` : "");

/* Running rollouts come before the jobs. Complete rollouts are no news, so they come last, the latest first. */
function showRollouts() {
  const troubled = new Set(state.problems.map((problem) => problem.id));
  const found = state.rollouts.filter((rollout) => !troubled.has(rolloutId(rollout)) && (!search.namespace || rollout.namespace === search.namespace) &&
    matches(rolloutId(rollout), `Model/${rollout.model}`));
  const complete = found.filter((rollout) => rollout.phase === "Complete").sort((a, b) => Date.parse(b.since) - Date.parse(a.since));
  listRollouts($("rollouts"), found.filter((rollout) => rollout.phase !== "Complete"), "running for ");
  listRollouts($("complete"), complete.slice(0, COMPLETE), "complete for ");
  text($("complete").lastElementChild, complete.length > COMPLETE ? `and ${count(complete.length - COMPLETE, "more complete rollout")}` : "");
}
function listRollouts(section, rollouts, age) {
  section.hidden = !rollouts.length;
  sync(section.querySelector("ul"), rollouts, rolloutId, (rollout) =>
    element("li", "rollout", element("div", "", element("b", "", rollout.model), " ", element("span", "dim", `in ${rollout.namespace}`)), makeProgress(), element("time", "dim")),
  (node, rollout) => {
    fillProgress(node.children[1], rollout);
    setSince(node.lastChild, rollout.since, age);
  });
}

function makeProgress() {
  const bar = element("div", "bar", ...["updated", "replacing", "waiting", "left-out"].map((name) => element("i", name)));
  attribute(bar, "aria-hidden", true); // the sentence below the bar has the same numbers
  return element("div", "progress", bar, element("p"));
}
function fillProgress(node, { sites, updated, serving, replacing, waiting, leftOut }) {
  const [bar, sentence] = node.children, reasons = Object.entries(leftOut);
  [updated, replacing.length, waiting, sites - updated - replacing.length - waiting].forEach((number, i) => {
    bar.children[i].hidden = !number;
    bar.children[i].style.flexGrow = number;
  });
  const parts = [`${updated} of ${count(sites, "site")} updated`, replacing.length && `${replacing.length} being replaced`, waiting && `${waiting} waiting`];
  text(sentence, [...parts, ...reasons.map(([reason, names]) => `${names.length} ${reason} (${someNames(names)})`)].filter(Boolean).join(", ") + `; ${serving} serving`);
}
