// KafkaJS: the scenario of ../README.md. Gzip is its own; the other codecs are plug-ins.
'use strict'

const { zstdCompressSync, zstdDecompressSync } = require('node:zlib')
const { Kafka, CompressionCodecs, CompressionTypes, PartitionAssigners, logLevel } = require('kafkajs')
const snappy = require('kafkajs-snappy')
const lz4 = require('lz4-napi')
const s = require('./scenario')

CompressionCodecs[CompressionTypes.Snappy] = snappy
CompressionCodecs[CompressionTypes.LZ4] = () => ({
  compress: async encoder => lz4.compressFrame(encoder.buffer),
  decompress: async buffer => lz4.decompressFrame(buffer),
})
CompressionCodecs[CompressionTypes.ZSTD] = () => ({
  compress: async encoder => zstdCompressSync(encoder.buffer),
  decompress: async buffer => zstdDecompressSync(buffer),
})

const kafka = new Kafka({ clientId: 'kafkajs', brokers: [s.bootstrap], logLevel: logLevel.NOTHING })
const admin = kafka.admin()

async function create(topic) {
  await admin.createTopics({ topics: [{ topic, numPartitions: s.PARTITIONS, replicationFactor: 1 }], waitForLeaders: true })
  await s.waitUntil(`${topic} has its partitions`, async () => {
    const { topics } = await admin.fetchTopicMetadata({ topics: [topic] })
    return topics[0].partitions.length === s.PARTITIONS
  })
}

async function produce(topic, sent, { acks = -1, compression = CompressionTypes.None, idempotent = false }) {
  const producer = kafka.producer({ idempotent, allowAutoTopicCreation: false })
  await producer.connect()
  const messages = sent.map(r => ({
    key: r.key,
    value: r.value,
    partition: r.partition,
    headers: r.headers.length ? { tag: r.headers } : {},
  }))
  await producer.send({ topic, messages, acks, compression })
  await producer.disconnect()
}

function toRecord(partition, m) {
  const headers = m.headers && m.headers.tag ? [].concat(m.headers.tag).map(String) : []
  return { partition, key: m.key.toString(), value: m.value === null ? null : m.value.toString(), headers }
}

// One group member; `assigned` follows what the client reports of each join.
async function join(topic, groupId) {
  let assigned = []
  const member = { got: [], assigned: () => assigned }
  const consumer = kafka.consumer({
    groupId,
    heartbeatInterval: 300,
    sessionTimeout: 10000,
    maxWaitTimeInMs: 200,
    partitionAssigners: [PartitionAssigners.roundRobin],
    allowAutoTopicCreation: false,
  })
  member.consumer = consumer
  consumer.on(consumer.events.GROUP_JOIN, e => {
    assigned = e.payload.memberAssignment[topic] || []
  })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  await consumer.run({
    eachMessage: async ({ partition, message }) => {
      member.got.push(toRecord(partition, message))
    },
  })
  return member
}

async function readAndCommit(topic, groupId, upTo, got) {
  const consumer = kafka.consumer({ groupId, heartbeatInterval: 300, maxWaitTimeInMs: 200 })
  await consumer.connect()
  await consumer.subscribe({ topics: [topic], fromBeginning: true })
  await consumer.run({
    autoCommit: false,
    eachMessage: async ({ partition, message }) => {
      if (got.length >= upTo) return
      got.push(toRecord(partition, message))
      await consumer.commitOffsets([{ topic, partition, offset: String(BigInt(message.offset) + 1n) }])
      if (got.length >= upTo) consumer.pause([{ topic }])
    },
  })
  try {
    await s.waitUntil(`${upTo} records`, () => got.length >= upTo)
  } finally {
    await consumer.disconnect()
  }
}

async function main() {
  const { roundTrip, rebalance, commitResume, remove } = s.steps({ admin, create, produce, join, readAndCommit })
  s.client('kafkajs', require('kafkajs/package.json').version)
  await admin.connect()
  await s.step('create', () => create(`${s.prefix}-created`))
  for (const [name, compression] of [['none', 'None'], ['gzip', 'GZIP'], ['snappy', 'Snappy'], ['lz4', 'LZ4'], ['zstd', 'ZSTD']]) {
    await s.step(name, () => roundTrip(name, { compression: CompressionTypes[compression] }))
  }
  await s.step('idempotent', () => roundTrip('idempotent', { idempotent: true }))
  for (const acks of [0, 1, -1]) {
    const name = `acks-${acks === -1 ? 'all' : acks}`
    await s.step(name, () => roundTrip(name, { acks }))
  }
  await s.step('rebalance', rebalance)
  await s.step('commit-resume', commitResume)
  await s.step('delete', remove)
  s.finish()
}

main()
