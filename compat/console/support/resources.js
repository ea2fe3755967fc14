// Creates topics, groups, connectors and other resources through the API.
"use strict";
const path = require("node:path"), { setTimeout } = require("node:timers/promises");
const { get, post } = require("./browser.js");

/** A name in a path of the API. */
const segment = (name) => (/^\.\.?$/.test(name) ? "~" : "") + encodeURIComponent(name);

/** Repeats `attempt` until it succeeds, because brokers and workers apply a change a moment after they have accepted it. */
async function eventually(attempt) {
  for (const deadline = Date.now() + 20_000; ; await setTimeout(100)) {
    try { return await attempt(); } catch (error) { if (Date.now() > deadline) throw error; }
  }
}

async function topic(name, configs) {
  await post("/topics", { topic: name, partitions: 1, configs });
  await eventually(() => get(`/topics/${name}/records`));
}

/** A group without members, which has an offset in a topic. */
async function group(name, topic = "_hidden") {
  const address = `/groups/${segment(name)}/offsets`, reset = { to: "earliest", topics: [topic] };
  await post(address, { ...reset, plan: (await post(address, reset)).plan });
}

const SINK = "org.apache.kafka.connect.file.FileStreamSinkConnector";
/** The configuration of a sink that writes to a file. */
const sink = (more) => ({ "connector.class": SINK, topics: "_hidden", file: path.join(path.dirname(process.env.OTTLA_FILE), "sink.txt"), ...more });

/** Creates a sink, and waits until it is running or stopped. */
async function connector(name, more, state = "RUNNING") {
  const address = `/connectors/${segment(name)}`;
  await post(address, { config: sink(more) });
  if (state === "STOPPED") await post(`${address}/stop`);
  await eventually(async () => { if ((await get(address)).state?.state !== state) throw new Error(`${name} is not ${state}`); });
}

const schema = (subject, text = '"string"') => post(`/schemas/${segment(subject)}`, { schema: text });
const sql = (statements) => post("/sql", { statements, set: { "auto.offset.reset": "earliest" } });

module.exports = { connector, eventually, group, schema, segment, sink, SINK, sql, topic };
