// The findings of `ottla doctor`. They quote names and values that users chose, so they are only ever text nodes.
import { api, capital, count, h, many, pill, prose, table } from "../dom.js";
import { TITLES } from "../check-titles.js";
import { commandBox } from "../command.js";
import { isInternal, label, topicLink } from "../names.js";

const SEVERITIES = { serious: ["serious", "bad"], warning: ["warning", "warn"], advice: ["suggestion", "muted"] };
const MAX_UNFOLDED = 8, MAX_LISTED = 200;
/** Checks whose subjects are partitions. */
const OF_PARTITIONS = ["offline", "under-min-isr", "under-replicated", "one-rack", "hanging-transaction"];
/** Checks that a stopped broker also fails: for its partitions, and for its own node. */
const PARTITION_EFFECTS = ["offline", "under-min-isr", "under-replicated"];
const NODE_EFFECTS = ["lagging-voter", "old-metadata"];

const sentence = (text) => prose(capital(text) + (/[.!?]$/.test(text) ? "" : "."));
const nodeId = (subject) => /^(?:broker|controller|node) (\d+)$/.exec(subject)?.[1];
const isOneBroker = ({ check, on }) => check === "fenced-broker" && on.length === 1;
const severity = (finding) => pill(...SEVERITIES[finding.severity] ?? [finding.severity]);

function title({ check, on }) {
  if (isOneBroker({ check, on })) return `Node ${nodeId(on[0])} is down`;
  if (check === "offline" && on[0] === "groups") return "Groups are unavailable";
  return TITLES[check] ?? capital(check.replaceAll("-", " "));
}

/** The subjects of a finding as names with their content. Partitions are counted by topic. */
function subjects({ check, on }) {
  if (!OF_PARTITIONS.includes(check)) return on.map((name) => [name, label(name)]);
  return [...Map.groupBy(on, (name) => name.replace(/-\d+$/, ""))].map(([topic, partitions]) => {
    if (partitions[0] === topic) return [topic, topic];
    const numbers = partitions.map((name) => name.slice(topic.length + 1));
    const which = numbers.length === 1 ? `partition ${numbers[0]}` : many(numbers.length, "partition");
    return [topic, [topicLink(topic), " ", h("span", { class: "muted", title: numbers.join(", ") }, which)]];
  });
}

function affected(finding) {
  const all = subjects(finding), own = all.filter(([name]) => !isInternal(name));
  const internal = all.filter(([name]) => isInternal(name)), more = own.splice(MAX_UNFOLDED);
  const list = (some) => h("ul", { class: "subjects" },
    some.slice(0, MAX_LISTED).map(([, content]) => h("li", {}, content)),
    some.length > MAX_LISTED && h("li", {}, `and ${count(some.length - MAX_LISTED)} more`));
  const folded = (summary, some) => some.length > 0 && h("details", {}, h("summary", {}, summary), list(some));
  return [
    own.length > 0 && list(own), folded(`${count(more.length)} more`, more),
    folded(many(internal.length, "internal topic"), internal),
  ];
}

const body = (finding) => [
  h("p", {}, sentence(finding.seen), " ", prose(finding.why)),
  !isOneBroker(finding) && affected(finding),
  finding.remedy.text && [
    h("p", { class: "remedy" }, prose(capital(finding.remedy.how)), ":"), commandBox(finding.remedy.text).element,
  ],
];

/** Moves the findings that a stopped broker explains into the `related` ones of the finding about that broker. */
function grouped(findings) {
  const stopped = findings.filter((one) => one.check === "fenced-broker" && one.severity === "serious");
  if (!stopped.length) return findings;
  const ids = stopped.flatMap((one) => one.on.map(nodeId));
  const related = findings.filter(({ check, on }) => PARTITION_EFFECTS.includes(check)
    || NODE_EFFECTS.includes(check) && on.every((subject) => ids.includes(nodeId(subject))));
  return findings.filter((one) => !related.includes(one)).map((one) => one === stopped[0] ? { ...one, related } : one);
}

function card(finding) {
  const related = (one) => h("details", { class: "related", open: one.check === "offline" },
    h("summary", {}, title(one), " ", severity(one)), body(one));
  return h("section", { class: `finding ${finding.severity}` },
    h("div", { class: "title" }, h("h2", {}, title(finding), " ", severity(finding)),
      h("code", { class: "muted", title: "The name of this check in the reference" }, finding.check)),
    body(finding), finding.related?.length > 0 && [h("h3", {}, "Related findings"), finding.related.map(related)]);
}

function summary(report, findings) {
  const of = (wanted) => findings.filter((finding) => finding.severity === wanted).length;
  const counts = [[of("serious"), "serious problem"], [of("warning"), "warning"], [of("advice"), "suggestion"]];
  const text = counts.filter(([n]) => n).map(([n, noun]) => many(n, noun)).join(", ") || "No problems found";
  // The summary of the API has the form "checked WHAT: COUNTS; N checks could not run".
  const [checked] = report.summary.split(": "), [, skipped] = report.summary.split("; ");
  const kind = of("serious") ? "offline" : of("warning") ? "degraded" : skipped ? "unknown" : "healthy";
  return h("section", { class: `health ${kind}`, "aria-label": "Summary" }, h("p", { class: "cause" },
    h("b", {}, text), " ", h("span", {}, sentence(checked), skipped && [" ", sentence(skipped)])));
}

const certificates = (served) => served?.length > 0 && [h("h2", {}, "Certificates that the listeners serve"), table([
  ["Node", "node"], ["Listener", "listener"], ["Subject", "subject"], ["Issuer", "issuer"], ["Expires", "expires"], ["SHA-256", "sha256"],
].map(([name, field]) => ({ name, value: (one) => one[field], class: "name" })), served)];

export async function show() {
  const report = await api("/doctor"), findings = grouped(report.findings);
  return h("div", { class: "findings" }, h("h1", {}, "Doctor"), summary(report, findings), findings.map(card),
    findings.length > 0 && h("p", { class: "muted" },
      prose("Add your `--bootstrap-server` and `--command-config` to the `ottla` commands.")),
    certificates(report.certificates), h("h2", {}, "Not checked"), h("ul", {}, report.not_checked.map((text) => h("li", {}, sentence(text)))));
}
