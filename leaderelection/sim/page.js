// The simulator's page shows two timelines that differ only in the renew deadline, and controls for all other settings.
//
// `updates` maps each control to a function that makes the control display its current value. After each change, `draw`
// runs the simulation again and calls all of these functions. If `shown` is a recorded run, the page has only one
// timeline, and the user can only move through time. Otherwise the page's address holds the settings.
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
const updates = new Map(), ranges = new Map();
const initial = recorded ? null
  : {...DEFAULTS, lease: shown.lease, retry: shown.retry, deadlines: compared(shown), rates: shown.rates,
    faults: shown.faults};
// `state` has the settings and the number of `replicas`. It keeps the clocks and faults of replicas that the user has
// removed, so that they can come back. `accepted` is a copy from before the latest change.
let state, accepted, nextSave;
let runs = recorded ? [shown] : [null, null], end = shown.end;
let now = Infinity, playing = false, frameTime = 0;

/** Return two renew deadlines to compare, including the given one: one below the lease duration, and one not below. */
function compared({lease, renew}) {
  return stopsInTime({lease, renew}) ? [renew, lease + 5] : [Math.max(1, Math.floor(lease * 2 / 3)), renew];
}

/** Return the settings without the clocks and faults of removed replicas. */
function simulated() {
  const {replicas, rates, faults, ...durations} = state;
  return {...durations, rates: rates.slice(0, replicas), faults: faults.filter(({name}) => numberOf(name) <= replicas)};
}

const numberOf = name => Number(name.slice(1));

// -- controls ---------------------------------------------------------------------------------------------------------

/**
 * Return the range of the slider `id`. A link or the command line can give a value outside the `normal` range. The
 * range then grows beyond that value as far as the `widest` range allows, and stays so until other settings are loaded.
 */
function rangeOf(id, value, normal, widest) {
  let [min, max] = ranges.get(id) ?? normal;
  if (value < min) min = widest[0];
  if (value > max) max = Math.min(2 * value, widest[1]);
  ranges.set(id, [min, max]);
  return {min, max};
}

function slider({label, id = label, unit, normal, widest = [1, Infinity]}, get, set) {
  const row = clone("slider"), input = $("input", row);
  $("span", row).textContent = label;
  input.addEventListener("input", () => { set(Number(input.value)); edited(); });
  updates.set(row, () => {
    Object.assign(input, rangeOf(id, get(), normal, widest));
    input.value = get();
    $("output", row).textContent = input.ariaValueText = get() + unit;
  });
  return row;
}

function clockSlider(index) {
  return slider({label: `c${index + 1}`, unit: " %", normal: [50, 200], widest: [10, 1000]},
    () => Math.round(100 * state.rates[index][0] / state.rates[index][1]),
    value => { state.rates[index] = [value, 100]; });
}

function deadlineSlider(index) {
  return slider({label: "Renew deadline", id: `renew ${index}`, unit: " s", normal: [1, 40]},
    () => state.deadlines[index], value => { state.deadlines[index] = value; });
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
      // The end of a fault must stay before the end of the axis, or the fault would count as one that never ends.
      fault.start = Math.min(time, end - (fault.end === null ? 2 : 3));
      if (fault.end !== null) fault.end = Math.max(fault.end, fault.start + 2);
    } else {
      fault.end = time < end ? Math.max(time, 2) : null;
      fault.start = Math.min(fault.start, (fault.end ?? end) - 2);
    }
    edited({keepAxis: true});
  });
  input.addEventListener("change", () => edited());
  // All timelines have the same handles, so only the first timeline's are exposed to the keyboard and screen readers.
  if (timeline > 0) Object.assign(input, {tabIndex: -1, ariaHidden: "true"});
  updates.set(input, () => {
    const words = {cut: {start: "is cut off", end: "is connected again"}, paused: {start: "is paused", end: "resumes"}};
    input.style.top = `${22 + FAULT * simulated().faults.indexOf(fault)}px`;
    input.max = end;
    input.value = fault[side] ?? end;
    input.ariaLabel = `${fault.name} ${words[fault.kind][side]}`;
    input.ariaValueText = fault[side] === null ? "never" : `at ${fault[side]} s`;
  });
  return input;
}

/** Return the faults to draw. Each fault that has handles gets its own row, where no other handle covers its label. */
function drawnFaults(run) {
  if (recorded) return faultsOf(run);
  return simulated().faults.map(({kind, name, start, end}) => ({kind, name, spans: [{start, end: end ?? run.end}]}));
}

function faultRow(fault) {
  const row = clone("fault"), [name, kind] = row.querySelectorAll("select");
  name.append(...simulated().rates.map((_, index) => new Option(`c${index + 1}`)));
  Object.assign(name, {value: fault.name}).addEventListener("input", () => { fault.name = name.value; edited(); });
  Object.assign(kind, {value: fault.kind}).addEventListener("input", () => { fault.kind = kind.value; edited(); });
  $("button", row).addEventListener("click", () => {
    change({faults: state.faults.filter(other => other !== fault)});
    edited();
  });
  return row;
}

function timeline(index) {
  const section = clone("timeline"), picture = $(".picture", section);
  $("h2", section).append(recorded ? title(shown) : deadlineSlider(index));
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
    const run = runs[index], width = picture.clientWidth, faults = drawnFaults(run);
    const edges = frame(run, width, faults), verdict = safety(run);
    $(".summary", section).textContent = summary(run);
    $(".safety", section).textContent = verdict;
    $(".safety", section).classList.toggle("unsafe", verdict.startsWith("Unsafe"));
    $(".drawing", section).innerHTML = svg(run, width, faults);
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
  const {faults, rates} = simulated();
  document.querySelectorAll(".handles").forEach((handles, index) => handles.replaceChildren(
    ...faults.flatMap(fault => [handle(fault, "start", index), handle(fault, "end", index)])));
  $("#add").hidden = state.faults.length >= MOST_FAULTS;
  $("#faults").replaceChildren(...faults.map(faultRow));
  $("#clocks").replaceChildren(...rates.map((_, index) => clockSlider(index)));
}

/** Replace all settings, and forget the removed replicas and the widened ranges of the sliders. */
function replace(settings) {
  ranges.clear();
  change({...settings, replicas: settings.rates.length});
  accepted = structuredClone(state);
}

/** Show and save a change that the user has made. A change that a link could not hold is undone. */
function edited({keepAxis = false} = {}) {
  const tooLong = lengthOf(simulated()) > LONGEST;
  if (tooLong) change(accepted);
  accepted = structuredClone(state);
  notify(tooLong ? `The change was undone, because a scenario can take at most ${LONGEST} simulated seconds.` : "");
  // Undoing a change replaces the handles, which ends a drag.
  const dragging = keepAxis && !tooLong;
  draw({keepAxis: dragging});
  if (!dragging) save();
}

function notify(text) {
  Object.assign($("#notice"), {hidden: !text, textContent: text});
}

function draw({keepAxis = false} = {}) {
  if (!recorded) {
    const settings = state.deadlines.map(renew => ({...simulated(), renew}));
    if (!keepAxis) end = Math.max(...settings.map(duration));
    runs = settings.map(one => simulate(one, end));
  }
  for (const [control, update] of updates) {
    if (control.isConnected) update();
    else updates.delete(control);
  }
  show(now);
}

// -- the address ------------------------------------------------------------------------------------------------------

// The fragment of the address holds the settings, so that a reload or a link shows them again:
//
//   #lease=15&retry=2&renew=10,20&rates=1/1,3/2&faults=cut:c1:6-32,paused:c2:40
//
// Anyone can write a link, so `fromLink` checks every value, and limits the work that the simulation takes.

const MOST_REPLICAS = 9, MOST_FAULTS = 100;
// Twice the limit of the command line, which leaves room to change the longest scenario that the command accepts.
const LONGEST = 7200;

const lengthOf = settings => limitOf({...settings, renew: Math.max(...settings.deadlines)});

function toLink({lease, retry, deadlines, rates, faults}) {
  const clocks = rates.map(rate => rate.map(BigInt).join("/"));  // a BigInt is never printed with an exponent
  const periods = faults.map(({kind, name, start, end}) => `${kind}:${name}:${start}${end === null ? "" : `-${end}`}`);
  return `#lease=${lease}&retry=${retry}&renew=${deadlines}&rates=${clocks}&faults=${periods}`;
}

function check(valid, expected) {
  if (!valid) throw new RangeError(`expected ${expected}`);
}

function parseSeconds(text) {
  check(/^[1-9]\d*$/.test(text), "whole seconds above 0");
  return Number(text);
}

function parseRate(text) {
  const [rate, unit] = text.match(/^(\d{1,100})\/(\d{1,100})$/)?.slice(1).map(Number) ?? [];
  check(0.1 <= rate / unit && rate / unit <= 10, "a fraction from 1/10 to 10/1");
  return [rate, unit];
}

function parseFault(text, replicas) {
  const match = text.match(/^(cut|paused):(c[1-9]):(\d+)(?:-(\d+))?$/);
  check(match, "a fault such as cut:c1:6-32 or paused:c2:40");
  const [, kind, name, start, end] = match;
  const fault = {kind, name, start: Number(start), end: end ? Number(end) : null};
  check(numberOf(name) <= replicas, "a replica that has a rate");
  check(fault.start < (fault.end ?? Infinity), "a fault that starts before it ends");
  return fault;
}

/**
 * Return the `settings` in a fragment, and a list of the `problems` with it.
 * Each value is checked on its own. Missing settings and invalid durations are taken from `defaults`, and an invalid
 * fault is left out, so a typo costs no other value.
 */
function fromLink(fragment, defaults) {
  const [given, fallback] = [fragment, toLink(defaults)].map(link => new URLSearchParams(link.slice(1)));
  const problems = [];
  // Start with the shortest scenario, so that no value is rejected as too long because of a default that it replaces.
  let settings = {lease: 1, retry: 1, deadlines: [1, 1], rates: [], faults: []};

  function report(key, message, text) {
    problems.push(`${key}: ${message}, got "${text.length > 40 ? `${text.slice(0, 40)}…` : text}".`);
  }
  /** Set `field` to the result of `parse` for the first of the `texts` that is valid. */
  function take(key, field, texts, parse) {
    for (const text of texts) {
      try {
        const next = {...settings, [field]: parse(text)};
        check(lengthOf(next) <= LONGEST, `a scenario of at most ${LONGEST} simulated seconds`);
        settings = next;
        return;
      } catch (error) {
        if (!(error instanceof RangeError)) throw error;
        report(key, error.message, text);
      }
    }
  }
  /** Return the items of a comma-separated setting, up to the `most` that it may have. */
  function items(key, most) {
    const all = (given.get(key) ?? fallback.get(key)).split(",");
    if (all.length > most) report(key, `expected at most ${most} items`, all.slice(most).join());
    return all.slice(0, most);
  }

  for (const key of ["lease", "retry"]) take(key, key, [...given.getAll(key), fallback.get(key)], parseSeconds);
  const deadlines = items("renew", 2);
  defaults.deadlines.forEach((deadline, index) => {
    const texts = [deadlines[index] ?? "", String(deadline)];
    take("renew", "deadlines", texts, text => settings.deadlines.with(index, parseSeconds(text)));
  });
  // The position of a rate names its replica, so an invalid rate is replaced and not left out.
  for (const rate of items("rates", MOST_REPLICAS)) {
    take("rates", "rates", [rate, "1/1"], text => [...settings.rates, parseRate(text)]);
  }
  for (const fault of items("faults", MOST_FAULTS).filter(Boolean)) {
    take("faults", "faults", [fault], text => [...settings.faults, parseFault(text, settings.rates.length)]);
  }
  for (const key of given.keys()) {
    if (!fallback.has(key)) report("setting", `expected one of ${[...fallback.keys()].join(", ")}`, key);
  }
  return {settings, problems};
}

/** Put changed settings into the address. An unchanged page has none, so a reload shows a file that was rewritten. */
function save() {
  const link = toLink(simulated()), fragment = link === toLink(initial) ? "" : link;
  clearTimeout(nextSave);
  if (location.hash === fragment) return;
  // Browsers ignore or reject changes of the address that follow each other too quickly, so check again later.
  nextSave = setTimeout(save, 1000);
  try {
    history.replaceState(null, "", location.href.split("#")[0] + fragment);
  } catch (error) {
    if (error.name !== "SecurityError") throw error;
  }
}

/** Show the settings in the address. The address stays as it is, so that the user can correct a typo in it. */
function load() {
  const {settings, problems} = location.hash ? fromLink(location.hash, initial) : {settings: initial, problems: []};
  clearTimeout(nextSave);
  replace(settings);
  const more = problems.length > 3 ? ["There are more problems."] : [];
  notify(problems.length ? ["Parts of the address were ignored.", ...problems.slice(0, 3), ...more].join(" ") : "");
  draw();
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
    slider({label: "Lease duration", unit: " s", normal: [1, 60]},
      () => state.lease, value => { state.lease = value; }),
    slider({label: "Retry period", unit: " s", normal: [1, 10]},
      () => state.retry, value => { state.retry = value; }),
    slider({label: "Replicas", unit: "", normal: [1, MOST_REPLICAS]}, () => state.replicas, replicas => {
      while (state.rates.length < replicas) state.rates.push([1, 1]);
      change({replicas});
    }),
  );
  for (const [name, settings] of Object.entries(EXAMPLES)) {
    const button = document.createElement("button");
    button.textContent = name;
    button.addEventListener("click", () => { replace({...DEFAULTS, ...settings}); edited(); });
    updates.set(button, () => {
      button.ariaPressed = String(toLink(simulated()) === toLink({...DEFAULTS, ...settings}));
    });
    $("#play").before(button);
  }
  $("#add").addEventListener("click", () => {
    const start = Math.floor(end * 0.6);
    change({faults: [...state.faults, {kind: "cut", name: `c${Math.min(2, state.replicas)}`, start, end: null}]});
    edited();
  });
  addEventListener("hashchange", load);
  load();
}
