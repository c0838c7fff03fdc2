// An SDK producer on each broker. Runs until it is stopped. Prints a line once it is connected, and then, for each line
// on stdin, a ProducerStats for the time since the previous one. The lines `pause` and `resume` also control a
// closed-loop load. Usage: node producers-client.js JSON (Producers)

import { createInterface } from 'node:readline'
import { connect } from '../../client/index.ts'
import { quantileOf } from '../stats.ts'
import type { ProducerStats, Producers } from './load.ts'

const { urls, topic, partitions, shape, pace } = JSON.parse(process.argv[2] ?? '') as Producers
const value = new Uint8Array(shape.recordBytes).fill(120)
const producers = await Promise.all(
  urls.map(async url => (await connect(url)).producer(shape.producer)),
)
let requests = 0
let latencies: number[] = []
let errors: string[] = []
let since = performance.now()
let pausing = new AbortController()
let loops: Promise<void>[] = []

if ('inFlight' in pace) resume(pace.inFlight)
else sendAtRandom(pace.perSecond, performance.now())
process.stdout.write('ready\n')
for await (const line of createInterface({ input: process.stdin })) {
  if (line === 'pause') {
    pausing.abort()
    await Promise.all(loops)
  } else if (line === 'resume' && 'inFlight' in pace) resume(pace.inFlight)
  report()
}

function resume(inFlight: number): void {
  pausing = new AbortController()
  loops = Array.from({ length: inFlight * producers.length }, (_, i) =>
    saturate(i % producers.length),
  )
}

async function saturate(broker: number): Promise<void> {
  while (!pausing.signal.aborted) await send(broker, performance.now())
}

/** Poisson arrivals, at the brokers in turn. Latency counts from when a request was due. */
function sendAtRandom(perSecond: number, first: number): void {
  let due = first
  for (; due <= performance.now(); due -= (Math.log(1 - Math.random()) * 1000) / perSecond)
    void send(requests % producers.length, due)
  setTimeout(sendAtRandom, due - performance.now(), perSecond, due)
}

async function send(broker: number, due: number): Promise<void> {
  const request = requests++
  const records = Array.from({ length: shape.records }, (_, i) =>
    shape.isKeyed
      ? { topic, value, key: `key-${request * shape.records + i}` }
      : { topic, value, partition: Math.floor(request / producers.length + broker) % partitions },
  )
  try {
    await producers[broker]?.sendBatch(records)
    latencies.push(performance.now() - due)
  } catch (error) {
    errors.push((error as Error).message)
  }
}

function report(): void {
  const now = performance.now()
  const stats: ProducerStats = {
    seconds: (now - since) / 1000,
    records: latencies.length * shape.records,
    p50: quantileOf(latencies, 0.5),
    p99: quantileOf(latencies, 0.99),
    errors: errors.length,
    firstError: errors[0],
  }
  process.stdout.write(`${JSON.stringify(stats)}\n`)
  latencies = []
  errors = []
  since = now
}
