// The simulator's page shows two timelines that differ only in the renew deadline, and controls for all other settings.
//
// `updates` maps each control to a function that makes the control display its current value. After each change, `draw`
// runs the simulation again and calls all of these functions. If `shown` is a recorded run, the page has only one
// timeline, and the user can only move through time.
"use strict";

const $ = (selector, root = document) => root.querySelector(selector);
const clone = id => document.getElementById(id).content.firstElementChild.cloneNode(true);

const DEFAULTS = {lease: 15, retry: 2, deadlines: [10, 20], rates: [[1, 1], [1, 1]], faults: []};
const EXAMPLES = {
  "Cut off": {faults: [{kind: "cut", name: "c1", start: 6, end: 32}]},
  Pause: {faults: [{kind: "paused", name: "c1", start: 7, end: 40}]},
  Drift: {faults: [{kind: "cut", name: "c1", start: 6, end: 32}], rates: [[1, 1], [2, 1]]},
};

const recorded = "log" in shown;
const updates = new Map();
let state;
let runs = recorded ? [shown] : [null, null], end = shown.end;
let now = Infinity, playing = false, frameTime = 0;

/** Return two renew deadlines to compare, including the given one: one below the lease duration, and one not below. */
function compared({lease, renew}) {
  return renew < lease ? [renew, lease + 5] : [Math.max(1, Math.floor(lease * 2 / 3)), renew];
}

// -- controls ---------------------------------------------------------------------------------------------------------

function slider(label, unit, [min, max], get, set) {
  const row = clone("slider"), input = $("input", row);
  $("span", row).textContent = label;
  input.addEventListener("input", () => { set(Number(input.value)); draw(); });
  updates.set(row, () => {
    // A value from the command line may be outside the slider's range, so widen the range to include the value.
    Object.assign(input, {min: Math.min(min, get()), max: Math.max(max, get())});
    input.value = get();
    $("output", row).textContent = input.ariaValueText = get() + unit;
  });
  return row;
}

/**
 * Return a draggable handle over the drawing, which sets the time at which a fault starts or ends.
 * Dragging the end handle to the end of the axis means that the fault never ends.
 */
function handle(fault, side, timeline) {
  const input = clone("handle");
  input.className = side;
  input.addEventListener("input", () => {
    const time = Number(input.value);
    // A fault lasts at least two seconds. If one of its two handles is dragged too close, the other handle moves too.
    if (side === "start") {
      fault.start = Math.min(time, end - 2);
      if (fault.end !== null) fault.end = Math.max(fault.end, fault.start + 2);
    } else {
      fault.end = time < end ? Math.max(time, 2) : null;
      fault.start = Math.min(fault.start, (fault.end ?? end) - 2);
    }
    draw({keepAxis: true});
  });
  input.addEventListener("change", () => draw());
  // All timelines have the same handles, so only the first timeline's are exposed to the keyboard and screen readers.
  if (timeline > 0) Object.assign(input, {tabIndex: -1, ariaHidden: "true"});
  updates.set(input, () => {
    const row = faultsOf(runs[timeline]).findIndex(({kind, name}) => kind === fault.kind && name === fault.name);
    const words = {cut: {start: "is cut off", end: "is connected again"}, paused: {start: "is paused", end: "resumes"}};
    input.hidden = row < 0;
    input.style.top = `${22 + FAULT * row}px`;
    input.max = end;
    input.value = fault[side] ?? end;
    input.ariaLabel = `${fault.name} ${words[fault.kind][side]}`;
    input.ariaValueText = fault[side] === null ? "never" : `at ${fault[side]} s`;
  });
  return input;
}

function faultRow(fault) {
  const row = clone("fault"), [name, kind] = row.querySelectorAll("select");
  name.append(...state.rates.map((_, index) => new Option(`c${index + 1}`)));
  Object.assign(name, {value: fault.name}).addEventListener("input", () => { fault.name = name.value; draw(); });
  Object.assign(kind, {value: fault.kind}).addEventListener("input", () => { fault.kind = kind.value; draw(); });
  $("button", row).addEventListener("click", () => change({faults: state.faults.filter(other => other !== fault)}));
  return row;
}

function timeline(index) {
  const section = clone("timeline"), picture = $(".picture", section);
  $("h2", section).append(recorded ? title(shown) : slider("Renew deadline", " s", [1, 40],
    () => state.deadlines[index], value => { state.deadlines[index] = value; }));
  $(".now", section).addEventListener("input", event => {
    play(false);
    const time = Number(event.target.value);
    show(time < end ? time : Infinity);
  });
  $("a", section).addEventListener("click", event => {
    event.target.href = "data:image/svg+xml," + encodeURIComponent(svg(runs[index]));
  });
  updates.set(section, () => {
    if (!picture.clientWidth) return;  // the page is in a hidden frame, and gets a resize event when it is shown
    const run = runs[index], width = picture.clientWidth, edges = frame(run, width), verdict = safety(run);
    $(".summary", section).textContent = summary(run);
    $(".safety", section).textContent = verdict;
    $(".safety", section).classList.toggle("unsafe", verdict.startsWith("Unsafe"));
    $(".drawing", section).innerHTML = svg(run, width);
    for (const edge of ["left", "top", "bottom"]) section.style.setProperty(`--${edge}`, `${edges[edge]}px`);
    $("code", section).textContent = command(run);
    const entries = run.log.filter(([, , what]) => what !== "renews");
    $("table", section).innerHTML = entries.map(([who, when, what, why]) =>
      `<tr><td>${when} s<td>${escape(who)}<td>${what}<td>${escape(why)}`).join("");
  });
  return section;
}

/** Return the command line that simulates this run. */
function command(run) {
  const faults = faultsOf(run).flatMap(({kind, name, spans}) => spans.flatMap(({start, end}) => {
    const ends = end < run.end;
    if (kind === "paused") return `--pause ${name}@${start}${ends ? `-${end}` : ""}`;
    return [`--cut ${name}@${start}`, ...(ends ? [`--heal ${name}@${end}`] : [])];
  }));
  // Without any fault or --rate option, the command would run a built-in example. So if there are no faults, pass
  // --rate even for the clocks that run at normal speed.
  const clocks = run.rates.flatMap(([rate, unit], index) =>
    rate === unit && faults.length ? [] : `--rate ${run.names[index]}=${rate}/${unit}`);
  const durations = `--lease ${run.lease} --renew ${run.renew} --retry ${run.retry}`;
  return ["pysedna simulate", durations, `--candidates ${run.names.length}`, ...faults, ...clocks].join(" ");
}

// -- changes ----------------------------------------------------------------------------------------------------------

/** Apply new settings, and rebuild the controls for faults and clocks, because their number may have changed. */
function change(settings) {
  state = {...state, ...structuredClone(settings)};
  const names = state.rates.map((_, index) => `c${index + 1}`);
  state.faults = state.faults.filter(fault => names.includes(fault.name));
  document.querySelectorAll(".handles").forEach((handles, index) => handles.replaceChildren(
    ...state.faults.flatMap(fault => [handle(fault, "start", index), handle(fault, "end", index)])));
  $("#faults").replaceChildren(...state.faults.map(faultRow));
  $("#clocks").replaceChildren(...state.rates.map((_, index) => slider(`c${index + 1}`, " %", [50, 200],
    () => Math.round(100 * state.rates[index][0] / state.rates[index][1]),
    value => { state.rates[index] = [value, 100]; })));
  draw();
}

function draw({keepAxis = false} = {}) {
  if (!recorded) {
    const settings = state.deadlines.map(renew => ({...state, renew}));
    if (!keepAxis) end = Math.max(...settings.map(duration));
    runs = settings.map(one => simulate(one, end));
  }
  for (const [control, update] of updates) {
    if (control.isConnected) update();
    else updates.delete(control);
  }
  show(now);
}

// -- time -------------------------------------------------------------------------------------------------------------

function show(time) {
  now = time;
  const shownTime = Math.min(now, end);
  document.querySelectorAll("section").forEach((section, index) => {
    const acts = runs[index].log.filter(([, when, what]) => what === "stale act" && when <= now).length;
    const note = acts ? `: ${acts} ${acts === 1 ? "action" : "actions"} by an old leader` : "";
    const text = `${Math.floor(shownTime)} s${note}`;
    section.style.setProperty("--now", shownTime / Math.max(end, 1));
    $(".time output", section).textContent = text;
    Object.assign($(".now", section), {max: end, step: playing ? "any" : 1, value: shownTime, ariaValueText: text});
  });
}

function play(on) {
  playing = on;
  frameTime = performance.now();
  $("#play").textContent = on ? "Stop" : "Play";
  if (on) requestAnimationFrame(advance);
}

/** Advance the animation, which plays five simulated seconds per real second. */
function advance(time) {
  if (!playing) return;
  show(now + Math.max(0, time - frameTime) / 200);
  frameTime = time;
  if (now < end) requestAnimationFrame(advance);
  else {
    now = Infinity;
    play(false);
  }
}

// -- start ------------------------------------------------------------------------------------------------------------

$("#timelines").append(...runs.map((_, index) => timeline(index)));
$("#play").addEventListener("click", () => { if (!playing && now >= end) show(0); play(!playing); });
addEventListener("resize", () => draw());
if (recorded) {
  document.body.classList.add("recorded");
  draw();
} else {
  $("#durations").append(
    slider("Lease duration", " s", [1, 60], () => state.lease, value => { state.lease = value; }),
    slider("Retry period", " s", [1, 10], () => state.retry, value => { state.retry = value; }),
    slider("Replicas", "", [1, 9], () => state.rates.length, count =>
      change({rates: Array.from({length: count}, (_, index) => state.rates[index] ?? [1, 1])})),
  );
  for (const [name, settings] of Object.entries(EXAMPLES)) {
    const button = document.createElement("button");
    button.textContent = name;
    button.addEventListener("click", () => change({...DEFAULTS, ...settings}));
    updates.set(button, () => {
      button.ariaPressed = String(JSON.stringify(state) === JSON.stringify({...DEFAULTS, ...settings}));
    });
    $("#play").before(button);
  }
  $("#add").addEventListener("click", () => {
    const start = Math.floor(end * 0.6);
    change({faults: [...state.faults, {kind: "cut", name: `c${Math.min(2, state.rates.length)}`, start, end: null}]});
  });
  const {lease, retry, rates, faults} = shown;
  change({...DEFAULTS, lease, retry, deadlines: compared(shown), rates, faults});
}
