// The rules of the simulation, the analysis of a recorded run, and the code that draws the run.
//
// This code is a copy of simulation.py, run.py and svg.py, and uses the same names. When you change the Python code or
// this file, make the same change in the other. A test compares the results of the two implementations.
"use strict";

const {EFFECTS, REASONS, STATES, STYLE, shown} = JSON.parse(document.getElementById("shared").textContent);

// -- simulation.py ----------------------------------------------------------------------------------------------------

/**
 * Simulate the candidates for `end` seconds.
 * To avoid rounding errors, clock readings are integers: a clock with the rate 3/2 counts half seconds, three per tick.
 */
function simulate(settings, end) {
  const {lease, renew, retry, rates, faults} = settings;
  const names = rates.map((_, index) => `c${index + 1}`), log = [];
  const candidates = names.map((name, index) => ({name, rate: rates[index], leads: false, cut: false, paused: false}));
  let now = 0, holder = "", version = 0;

  const note = (candidate, what, why = "", when = now) => log.push([candidate.name, when, what, why]);
  const clock = (candidate, tick = now) => BigInt(tick) * BigInt(candidate.rate[0]);
  const after = (candidate, reading, seconds) => reading + BigInt(seconds) * BigInt(candidate.rate[1]);
  const passed = (candidate, reading, seconds) => clock(candidate) >= after(candidate, reading, seconds);
  const hit = (kind, {name}) => (kind === "cut" ? [now - 1, now] : [now]).every(second => faults.some(fault =>
    fault.kind === kind && fault.name === name && second >= fault.start && second < (fault.end ?? Infinity)));

  function applyFaults() {
    for (const candidate of candidates) {
      if (!candidate.cut && hit("cut", candidate)) {
        candidate.cut = true;
        note(candidate, "cut off", "", now - 1);
      }
    }
    for (const candidate of candidates) {
      if (candidate.cut && !hit("cut", candidate)) {
        candidate.cut = false;
        note(candidate, "connected");
      }
      if (candidate.paused !== hit("paused", candidate)) {
        candidate.paused = !candidate.paused;
        note(candidate, candidate.paused ? "paused" : "resumes");
      }
    }
  }

  function renewBetweenTicks(candidate) {
    if (candidate.cut || candidate.activeAt !== now - 1 || !renewsInTime(settings)) return;
    while (candidate.leads && passed(candidate, candidate.renewed, renew)) {
      candidate.tried = after(candidate, candidate.tried, retry);
      renewLease(candidate);
    }
  }

  function elect(candidate) {
    if (candidate.leads && passed(candidate, candidate.renewed, renew)) {
      stop(candidate, `the lease was not renewed within ${renew} s`);
    }
    if (candidate.cut) return;
    candidate.activeAt = now;
    const due = candidate.tried === undefined || passed(candidate, candidate.tried, retry);
    if (due) candidate.tried = clock(candidate);
    if (!candidate.leads) {
      read(candidate);
      if (due) acquire(candidate);
    } else if (due) {
      renewLease(candidate);
    }
  }

  function renewLease(candidate) {
    if (holder === candidate.name) {
      write(candidate, "renews");
    } else {
      note(candidate, "conflict", `${holder} has written the lease`);
      read(candidate);
      stop(candidate, `'${holder}' holds the lock`);
    }
  }

  function read(candidate) {
    if (candidate.seen !== version) Object.assign(candidate, {seen: version, seenAt: now});
  }
  function acquire(candidate) {
    if (!holder) write(candidate, "leads", "the lease was free");
    else if (holder === candidate.name) write(candidate, "leads", "it was the last holder");
    else if (passed(candidate, clock(candidate, candidate.seenAt), lease)) {
      write(candidate, "leads", `waited ${now - candidate.seenAt}, saw no change`);
    }
  }
  function write(candidate, what, why) {
    holder = candidate.name;
    version++;
    Object.assign(candidate, {leads: true, renewed: candidate.tried});
    note(candidate, what, why);
  }
  function stop(candidate, why) {
    candidate.leads = false;
    note(candidate, "stops", why);
  }

  for (; now < end; now++) {
    applyFaults();
    const running = candidates.filter(candidate => !candidate.paused);
    running.forEach(renewBetweenTicks);
    for (const candidate of running) {
      if (candidate.leads && holder !== candidate.name) note(candidate, "stale act", `${holder} holds the lease`);
    }
    running.forEach(elect);
  }
  return {lease, renew, retry, names, rates, end, log};
}

const lastFault = faults => Math.max(0, ...faults.map(fault => fault.end ?? fault.start + 1));

/** Return the longest time to simulate. By that time, the candidates have reacted to the last fault. */
function limitOf({lease, renew, retry, rates, faults}) {
  const reaction = Math.max(lease, renew) + 2 * retry;
  const [rate, unit] = rates.reduce((slow, rate) => rate[0] * slow[1] < slow[0] * rate[1] ? rate : slow, [1, 1]);
  return Math.max(40, Math.ceil((lastFault(faults) * rate + reaction * unit) / (rate * 10)) * 10);
}

/** Return how many seconds to simulate, so that the run ends shortly after the last change, as in scenario.py. */
function duration(settings) {
  const limit = limitOf(settings);
  const changes = simulate(settings, limit).log.filter(([, , what]) => what !== "renews");
  const last = Math.max(changes.at(-1)[1], lastFault(settings.faults));
  return Math.min(limit, Math.max(40, Math.ceil((last + 4) / 10) * 10));
}

// -- run.py -----------------------------------------------------------------------------------------------------------

function apply(flags, who, what) {
  if (what in EFFECTS) flags[who][EFFECTS[what][0]] = EFFECTS[what][1];
}

function finalFlags(run) {
  const flags = Object.fromEntries(run.names.map(name => [name, {}]));
  for (const [who, , what] of run.log) apply(flags, who, what);
  return flags;
}

/** Return the time spans in which `describe` returns the same value, each as {start, end, value}. */
function spansOf(run, describe) {
  const flags = Object.fromEntries(run.names.map(name => [name, {}])), spans = [];
  let start = 0;
  for (const [who, when, what] of [...run.log, ["", run.end, ""]]) {
    if (when > start) {
      const value = describe(flags), last = spans.at(-1);
      if (last?.value === value) last.end = when;
      else spans.push({start, end: when, value});
      start = when;
    }
    apply(flags, who, what);
  }
  return spans;
}

const leaders = run => spansOf(run, flags => run.names.filter(name => flags[name].leads).length);

const states = (run, name) => spansOf(run, flags => {
  const {leads, paused, cut} = flags[name];
  return [leads && "leads", paused ? "paused" : cut && "cut"].filter(Boolean).join(" ");
});

function faultsOf(run) {
  return ["cut", "paused"].flatMap(kind => run.names.map(name => {
    const spans = spansOf(run, flags => Boolean(flags[name][kind])).filter(span => span.value);
    return {kind, name, spans};
  })).filter(fault => fault.spans.length);
}

/** Return the changes of leadership after the first election. */
function moves(run) {
  const moves = [], renewed = {};
  let holder = "";
  for (const [who, when, what, why] of run.log) {
    if (what === "stops") moves.push({who, when, text: `stops at ${when}`, since: renewed[who]});
    if (what === "leads" && holder) {
      if (moves.at(-1)?.who === who && moves.at(-1).when === when) moves.pop();
      const text = `${who === holder ? "leads again" : "takes over"} at ${when}`;
      moves.push({who, when, text, since: when - Number(why.match(/waited (\d+)/)?.[1] ?? 0)});
    }
    if (what === "leads") holder = who;
    if (what === "leads" || what === "renews") renewed[who] = when;
  }
  return moves;
}

const title = ({lease, renew, retry}) =>
  `Lease duration ${number(lease)} s, renew deadline ${number(renew)} s, retry period ${number(retry)} s`;

/** Return whether it is certain that no candidate would start or stop leading in a longer recording. */
function settled(run) {
  const flags = finalFlags(run), running = run.names.filter(name => !flags[name].paused);
  const connected = running.filter(name => !flags[name].cut), leading = running.filter(name => flags[name].leads);
  if (!connected.length) return !leading.length;
  const holder = run.log.findLast(([, , what]) => what === "leads")?.[0];
  if (leading.length !== 1 || leading[0] !== holder || !connected.includes(holder) || !renewsInTime(run)) return false;
  if (run.log.at(-1)[1] === run.end) return false;
  const rateOf = name => run.rates[run.names.indexOf(name)];
  const [holderRate, holderUnit] = rateOf(holder), unchangedTicks = Math.ceil(run.retry * holderUnit / holderRate) - 1;
  const standbys = connected.filter(name => name !== holder);
  return standbys.map(rateOf).every(([rate, unit]) => unchangedTicks * rate < run.lease * unit);
}

const finalLeaders = run => Object.values(finalFlags(run)).filter(flags => flags.leads).length;

function summary(run) {
  const changes = moves(run), spans = leaders(run), count = what => run.log.filter(entry => entry[2] === what).length;
  const unsettled = !settled(run), final = finalLeaders(run), soFar = unsettled ? " so far" : "";
  function seconds(periods, goesOn) {
    const isSum = periods.length > 1 || count("leads") > 2;
    const total = figure(periods.reduce((sum, {start, end}) => sum + end - start, 0), unsettled || goesOn);
    return `${total} s${isSum ? " in total" : ""}`;
  }
  let story = (spans.some(span => span.value) ? "The leader does not change" : "There is no leader") + soFar;
  if (changes.length > 4) story = `The lease is acquired ${figure(count("leads"), unsettled)} times`;
  else if (changes.length) story = changes.map(move => `${move.who} ${move.text}`).join(", ");
  const gaps = spans.filter(span => span.value === 0), overlaps = spans.filter(span => span.value > 1);
  const stale = count("stale act"), results = [];
  if (gaps.length) results.push(`no leader for ${seconds(gaps, final === 0)}`);
  if (overlaps.length) results.push(`more than one leader for ${seconds(overlaps, final > 1)}`);
  else if (run.names.length > 1) results.push(`never more than one leader${soFar}`);
  if (stale) results.push(`${figure(stale, unsettled)} ${stale === 1 ? "action" : "actions"} by an old leader`);
  return results.length ? `${story}: ${results.join(", ")}.` : `${story}.`;
}

function longestPause(run) {
  if (Object.values(finalFlags(run)).some(flags => flags.paused)) return Infinity;
  const pauses = faultsOf(run).filter(fault => fault.kind === "paused").flatMap(fault => fault.spans);
  return Math.max(0, ...pauses.map(span => span.end - span.start));
}

const KEEPS_STOPPING = "a healthy leader keeps stopping, because the retry period is not below the renew deadline";
const LATE_DEADLINE = "the renew deadline is not below the lease duration";

const renewsInTime = ({retry, renew}) => retry < renew;
const stopsInTime = ({renew, lease}) => renew < lease;

function safety(run) {
  const speeds = run.rates.map(([rate, unit]) => rate / unit), fast = Math.max(...speeds), slow = Math.min(...speeds);
  const pause = longestPause(run), alone = run.names.length === 1, renews = renewsInTime(run), stops = stopsInTime(run);
  const margin = Math.floor(Math.round((run.lease / fast - run.renew / slow - pause) * 1e6) / 1e6 * 10) / 10;

  function overlapRisk() {
    const bound = `an old leader can go on for up to ${Math.ceil(-margin)} s after each takeover`;
    let overlap = margin ? bound : "leaders can overlap after the shortest pause";
    const causes = stops ? [] : [LATE_DEADLINE];
    if (pause === Infinity) {
      overlap = "an old leader can go on for any length of time after a takeover";
      causes.push("a process pauses forever");
    } else if (pause) {
      causes.push(`a process pauses for ${pause} s`);
    }
    if (fast > slow) causes.push(`one clock runs ${number(100 * (fast / slow) - 100)}% faster than another`);
    return `${overlap}, because ${causes.join(" and ")}`;
  }

  const risks = renews ? [] : [KEEPS_STOPPING];
  if (!alone && (margin < 0 || !stops)) risks.push(overlapRisk());
  else if (!stops) risks.push(`a real elector rejects these durations, because ${LATE_DEADLINE}`);
  if (risks.length) {
    const although = renews && stops ? " although the renew deadline is below the lease duration" : "";
    return `Unsafe${although}: ${risks.join(". Also, ")}.`;
  }
  if (alone) return "Safe with a single replica, but no other replica can take over.";
  return `Safe with a margin of ${number(margin)} s for further pauses and clock errors.`;
}

const figure = (value, cutOff) => cutOff ? `at least ${value}` : String(value);
const number = value => String(Math.floor(value * 10 + 0.5) / 10);

// -- svg.py -----------------------------------------------------------------------------------------------------------

const LETTER = 6.4, LANE = 40, FAULT = 26, HANDLE = 28;

const escape = text => text.replace(/[&<>"']/g, letter =>
  ({"&": "&amp;", "<": "&lt;", ">": "&gt;", '"': "&quot;", "'": "&#x27;"})[letter]);

/** Return the layout in pixels. The time axis spans `left` to `right`, and the candidates' rows `top` to `bottom`. */
function frame(run, width, faults) {
  const letters = Math.min(Math.max(...run.names.map(name => name.length)), Math.floor(width / 30));
  const top = 22 + FAULT * faults.length;
  const spread = 6 * Math.max(0, ...leaders(run).map(span => span.value - 2));
  const bottom = top + LANE * (run.names.length + 1) + 2 * spread;
  return {left: 16 + 8 * letters, right: width - 14, top, bottom, letters, spread};
}

/** Return the drawing, with a row at the top for each entry of `faults`. */
function svg(run, width = 720, faults = faultsOf(run)) {
  const {left, right, top, bottom, letters, spread} = frame(run, width, faults), parts = [], marks = [];
  const scale = (right - left) / Math.max(run.end, 1), x = time => left + time * scale;
  const text = (x, y, text, attributes = "") =>
    parts.push(`<text x="${number(x)}" y="${y}"${attributes}>${escape(text)}</text>`);
  const line = (kind, {start, end}, y) =>
    parts.push(`<path class="${kind}" d="M${number(x(start))} ${y}H${number(x(end))}"/>`);
  const shortened = name => name.length > letters ? "…" + name.slice(1 - letters) : name;

  function mark(time, attributes) {
    if (marks.some(other => Math.abs(other - time) * scale < 24)) return;
    marks.push(time);
    text(x(time), 12, time ? String(time) : "0 s", ` text-anchor="middle"${attributes}`);
  }

  /** Draw the labels of one row, which are given in order of importance. A label that does not fit is omitted. */
  function write(y, labels) {
    const taken = [];
    for (const {start, texts, end} of labels) {
      const at = x(start), limit = x(end ?? run.end);
      const free = (from, width) => from >= left && from + width <= limit
        && taken.every(([start, end]) => from + width + 8 <= start || from >= end + 8);
      for (const label of texts) {
        const width = label.length * LETTER;
        const from = (end === undefined ? [at, at - width] : [at]).find(from => free(from, width));
        if (from === undefined) continue;
        taken.push([from, from + width]);
        text(at, y, label, from < at ? ' text-anchor="end"' : "");
        break;
      }
    }
  }

  function drawFaults() {
    faults.forEach(({kind, name, spans}, index) => {
      const y = 22 + FAULT * index, label = `${shortened(name)} ${kind === "cut" ? "cut off" : kind}`;
      for (const span of spans) {
        line(kind, span, y);
        mark(span.start, ' font-weight="600"');
        if (span.end < run.end) mark(span.end, ' font-weight="600"');
      }
      nameFault(label, spans, y + 17);
    });
  }

  /** Write `label` below each span that is long enough. If no span is, write `label` beside the first span. */
  function nameFault(label, spans, y) {
    const length = label.length * LETTER;
    const longSpans = spans.filter(({start, end}) => (end - start) * scale > length + 8);
    for (const {start, end} of longSpans) text(x((start + end) / 2), y, label, ' text-anchor="middle"');
    if (longSpans.length) return;
    const after = x(spans[0].end) + HANDLE, before = x(spans[0].start) - HANDLE;
    if (after + length <= width) text(after, y, label);
    else text(Math.max(before, length), y, label, ' text-anchor="end"');
  }

  function drawAxis() {
    const step = [1, 5, 10, 20, 50, 100, 200, 500].find(step => step * scale >= 30) ?? 1000;
    for (let time = 0; time <= run.end; time += step) mark(time, ' class="soft"');
  }

  function drawShades() {
    for (const {start, end, value} of leaders(run)) {
      if (value === 1) continue;
      const size = `width="${number((end - start) * scale)}" height="${bottom - top}"`;
      parts.push(`<rect class="${value ? "many" : "none"}" x="${number(x(start))}" y="${top}" ${size}/>`);
    }
  }

  function drawLane(name, y) {
    const spans = states(run, name), own = moves(run).filter(move => move.who === name);
    text(left - 10, y + 4, shortened(name), ' font-weight="600" text-anchor="end"');
    for (const span of spans) {
      line(span.value || "waits", span, y);
      if (span.value === "leads paused") line("paper hollow", span, y);
      drawNotches(name, span, y);
    }
    const labels = own.map(move => ({start: move.when, texts: [move.text]}));
    for (const {when, since} of own) {
      const reason = REASONS[spans.find(span => span.end === when)?.value ?? "paused"];
      if (reason) labels.push({start: since, texts: [`${reason} for ${when - since} s`, reason], end: when});
    }
    write(y - 12, [...labels, ...spans.map(({start, end, value}) => ({start, end, texts: [STATES[value].slice(2)]}))]);
  }

  /** Draw a short vertical mark for each renewal of the lease that a candidate makes or sees. */
  function drawNotches(name, {start, end, value}, y) {
    if (value !== "" && value !== "leads") return;
    const renewals = run.log.filter(([who, when, what]) =>
      what === "renews" && start < when && when <= end && (!value || who === name));
    const path = renewals.map(([, when]) => `M${number(x(when))} ${y - 7}v5`).join("");
    if (path) parts.push(`<path class="${value ? "paper" : "waits"}" d="${path}"/>`);
  }

  function drawLeaders(y) {
    const spans = leaders(run), radius = number(Math.min(4, scale * 0.4));
    for (const span of spans) {
      for (let index = 0; index < span.value; index++) {
        line(span.value > 1 ? "many" : "one", span, y + 6 * (2 * index - span.value + 1));
      }
    }
    for (const [, when, what] of run.log) {
      if (what === "stale act") parts.push(`<circle cx="${number(x(when))}" cy="${y}" r="${radius}"/>`);
    }
    const labels = spans.filter(span => span.value !== 1).map(({start, end, value}) => {
      const leaders = value ? `${value} leaders` : "no leader";
      return {start, texts: [`${leaders} for ${figure(end - start, end === run.end)} s`, leaders]};
    });
    const one = spans.find(span => span.value === 1);
    write(y - 14 - spread, one ? [...labels, {start: one.start, texts: ["one leader"], end: one.end}] : labels);
  }

  drawFaults();
  drawAxis();
  drawShades();
  run.names.forEach((name, index) => drawLane(name, top + LANE * index + 26));
  drawLeaders(bottom - 12 - spread);
  return `<svg xmlns="http://www.w3.org/2000/svg" class="timeline" width="${width}" height="${bottom}" `
    + `viewBox="0 0 ${width} ${bottom}" role="img" aria-label="${escape(summary(run))}"><style>${STYLE}</style>\n`
    + `<rect class="paper" width="${width}" height="${bottom}"/>\n${parts.join("\n")}\n</svg>\n`;
}
