
// How far the current version of each Model has come. A rollout with a problem is shown among the problems instead.

const rolloutId = (rollout) => `Model/${rollout.namespace}/${rollout.model}`;
const COMPLETE = 10; // how many complete rollouts are listed
const NAMED_SITES = 3;
const someNames = (names) => names.slice(0, NAMED_SITES).join(", ") + (names.length > NAMED_SITES ? ` and ${names.length - NAMED_SITES} more` : "");

function showRollouts() {
  const words = searchWords(), troubled = new Set(state.problems.map((problem) => problem.id));
  const found = state.rollouts.filter((rollout) => !troubled.has(rolloutId(rollout)) && (!search.namespace || rollout.namespace === search.namespace) &&
    words.every((word) => `${rollout.model} ${rollout.namespace}`.toLowerCase().includes(word)));
  const complete = found.filter((rollout) => rollout.phase === "Complete"), more = complete.length - COMPLETE;
  const [, list, rest] = $("rollouts").children;
  $("rollouts").hidden = !found.length;
  text(rest, more > 0 ? `and ${count(more, "more complete rollout")}` : "");
  sync(list, [...found.filter((rollout) => rollout.phase !== "Complete"), ...complete.slice(0, COMPLETE)], rolloutId, (rollout) =>
    element("li", "rollout", element("div", "", element("b", "", rollout.model), " ", element("span", "dim", `in ${rollout.namespace}`)), makeProgress(), element("time", "dim")),
  (node, rollout) => {
    fillProgress(node.children[1], rollout);
    if (rollout.phase === "Complete") setSince(node.lastChild, rollout.since, "complete, began ", " ago");
    else setSince(node.lastChild, rollout.since, "running for ");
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
