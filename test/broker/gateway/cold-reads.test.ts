// Old records are read from disk with read-ahead. In each protocol, they arrive once and in order, and corruption is
// reported.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { type RunningBroker, startBroker } from '../../../broker/index.ts'
import { connect } from '../../../client/index.ts'
import { fetch as kafkaFetch } from '../../../wire/kafka/messages/records.ts'
import { RawClient, rawBatch } from '../../support/broker/gateway/raw-client.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { suiteDirectory } from '../../support/test-directory.ts'

const batches = 120
const recordsPerBatch = 4
const total = batches * recordsPerBatch
const corrupted = 70
/** Offsets of the corrupt batch. */
const lost = {
  gap: 'lost',
  offset: corrupted * recordsPerBatch,
  next: (corrupted + 1) * recordsPerBatch,
}
const whole = Array.from({ length: total }, (_, i) => i).filter(
  offset => offset < lost.offset || offset >= lost.next,
)
const mark = 'corrupt the bytes here'

const data = suiteDirectory()
let broker: RunningBroker

beforeAll(async () => {
  const first = await startBroker({ data, port: 0, loglet: 'striped:2:file' })
  const client = await RawClient.connect(first.url)
  // One at a time: a busy broker would throttle them all at once, and this client does not retry.
  for (let i = 0; i < batches; i++) {
    const value = (i === corrupted ? mark : `${i} `).padEnd(15_000, 'x')
    const batch = rawBatch(Array.from({ length: recordsPerBatch }, () => ({ value })))
    await client.call('produce', { topic: 'old', partition: 0, batch })
  }
  await client.close()
  await first.close()
  corrupt(join(data, 'loglets'))
  broker = await startBroker({ data, port: 0 })
})

afterAll(() => broker.close())

function corrupt(folder: string): void {
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  const found = files
    .filter(name => name.endsWith('.log'))
    .map(name => join(folder, name))
    .filter(path => {
      const bytes = readFileSync(path)
      const at = bytes.indexOf(mark)
      if (at < 0) return false
      bytes.write('HERE', at)
      writeFileSync(path, bytes)
      return true
    })
  expect(found).toHaveLength(1)
}

const urlOf = (query: string): string =>
  `http://127.0.0.1:${broker.port}/topics/old/records?partition=0&${query}`

interface Page {
  readonly next: number
  readonly end: number
  readonly gaps?: readonly unknown[]
  readonly records: readonly { readonly offset: number }[]
}

describe('records on disk, and a corrupt range among them, are delivered once', () => {
  it.each([64 << 10, 1 << 20, 8 << 20])('to a subscription with a window of %d', async window => {
    const client = await connect(broker.url)
    const seen: number[] = []
    const gaps: unknown[] = []
    const options = {
      from: 'beginning',
      until: 'end',
      as: 'bytes',
      maxBytes: window,
      onGap: (gap: unknown) => gaps.push(gap),
    } as const
    for await (const { offset } of client.read('old', options)) seen.push(offset)
    await client.close()
    expect(seen).toEqual(whole)
    expect(gaps).toEqual([
      expect.objectContaining({ type: 'lost', offset: lost.offset, next: lost.next }),
    ])
  })

  it('to a Kafka client, whose offsets skip the corrupt range', async () => {
    const client = sideOf({ broker })
    const seen: number[] = []
    for (let next = 0; next < total; ) {
      const partitions = [{ index: 0, fetchOffset: next, maxBytes: 1 << 20 }]
      const topics = [{ name: 'old', partitions }]
      const request = { maxWaitMs: 100, minBytes: 1, maxBytes: 4 << 20, topics }
      const response = (await client.request(kafkaFetch, request, 12)).topics[0]?.partitions[0]
      const bytes = Buffer.from((response?.records ?? []) as unknown as Uint8Array)
      for (let at = 0; at < bytes.length; at += 12 + bytes.readInt32BE(at + 8)) {
        const base = Number(bytes.readBigInt64BE(at))
        next = base + bytes.readInt32BE(at + 23) + 1
        for (let offset = base; offset < next; offset++) seen.push(offset)
      }
    }
    client.close()
    expect(seen).toEqual(whole)
  })

  it('to an HTTP client that reads pages', async () => {
    const seen: number[] = []
    const gaps: unknown[] = []
    for (let next = 0; next < total; ) {
      const page = (await (await fetch(urlOf(`from=${next}`))).json()) as Page
      expect(page.end).toBe(total)
      seen.push(...page.records.map(({ offset }) => offset))
      gaps.push(...(page.gaps ?? []))
      next = page.next
    }
    expect(seen).toEqual(whole)
    expect(gaps).toEqual([lost])
  })

  it('to an NDJSON client, with the corrupt range in a header', async () => {
    const from = lost.offset - 2
    const response = await fetch(urlOf(`from=${from}&max=8`), {
      headers: { accept: 'application/x-ndjson' },
    })
    expect(response.headers.get('lost-offsets')).toBe(`${lost.offset}-${lost.next - 1}`)
    const lines = (await response.text()).trim().split('\n')
    expect(lines.map(line => (JSON.parse(line) as { offset: number }).offset)).toEqual([
      from,
      from + 1,
      lost.next,
      lost.next + 1,
      lost.next + 2,
      lost.next + 3,
    ])
  })

  it('to an event stream', async () => {
    const headers = { accept: 'text/event-stream' }
    const response = await fetch(urlOf('from=beginning'), { headers })
    const reader = (response.body as ReadableStream<Uint8Array>).getReader()
    let text = ''
    const decoder = new TextDecoder()
    while (!text.includes(`id: 0:${total}\n`) || !text.endsWith('\n\n')) {
      const { done, value } = await reader.read()
      if (done) break
      text += decoder.decode(value, { stream: true })
    }
    await reader.cancel()
    const events = text.split('\n\n').filter(event => event.includes('\ndata: '))
    const gaps = events.filter(event => event.startsWith('event: gap'))
    const offsets = events
      .filter(event => !gaps.includes(event))
      .map(event => Number(/"offset":(\d+)/.exec(event)?.[1]))
    expect(offsets).toEqual(whole)
    expect(gaps.map(event => JSON.parse(event.split('\ndata: ')[1] ?? '') as unknown)).toEqual([
      { partition: 0, ...lost },
    ])
  })
})
