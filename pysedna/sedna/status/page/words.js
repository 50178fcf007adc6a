
// Times, names and commands as people read them.

/* The manager's clock counts, since that of the browser may be wrong: `ahead` is the difference. */
let ahead = 0;
const now = () => Date.now() + ahead;

function duration(ms) {
  const seconds = Math.max(0, Math.round(ms / 1000));
  if (seconds < 60) return `${seconds} s`;
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min`;
  if (seconds < 172800) return `${Math.floor(seconds / 3600)} h`;
  return `${Math.floor(seconds / 86400)} days`;
}
const clock = (iso) => new Date(iso).toLocaleTimeString([], { hour: "2-digit", minute: "2-digit", hourCycle: "h23" });

/* Lets a <time> say how long ago `iso` was. `tick` keeps it true. */
function setSince(node, iso, before = "", after = "") {
  if (!iso) {
    delete node.dataset.before;
    return text(node, "");
  }
  if (node.dateTime !== iso) {
    node.dateTime = iso;
    node.title = new Date(iso).toLocaleString();
  }
  if (node.dataset.before !== before) Object.assign(node.dataset, { before, after });
  return showSince(node);
}
const showSince = (node) => text(node, node.dataset.before + duration(now() - Date.parse(node.dateTime)) + node.dataset.after);
const tick = () => document.querySelectorAll("time[data-before]").forEach(showSince);

const count = (number, one) => `${number} ${one}${number === 1 ? "" : "s"}`;
const capital = (words) => words[0].toUpperCase() + words.slice(1);
const kindName = (kind) => kind.replace(/(?<=.)(Job|Service)$/, "").replace(/(?<=.)[A-Z]/g, (letter) => " " + letter.toLowerCase());
const managerName = (identity) => identity.replace(/_\d+_[0-9a-f]{8}$/, "");

/* A word of a shell command. Characters that are invisible, or change the order of others, are shown as "?". */
function quoted(word) {
  const seen = word.replace(/[\0-\x1f\x7f-\x9f\u200b-\u200f\u2028-\u202e\u2060-\u2069\ufeff]/g, "?");
  return /^[\w@%+=:,.\/-]+$/.test(seen) ? seen : `'${seen.replaceAll("'", "'\\''")}'`;
}
function command(words) {
  // Lines break between arguments, but not between an option and its value.
  const parts = [];
  for (const word of words.map(quoted)) /^-\w$/.test(parts.at(-1)) ? parts.push(`${parts.pop()} ${word}`) : parts.push(word);
  const button = element("button"), last = parts.pop();
  button.dataset.copy = [...parts, last].join(" ");
  attribute(button, "aria-label", (button.title = "Copy the command"));
  return element("div", "command", element("code", "", ...parts.flatMap((part) => [element("span", "", part), " "]), element("span", "", last, " ", button)));
}
