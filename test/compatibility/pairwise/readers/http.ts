// Readers over HTTP: pages of records, and the event stream.

import { createInterface } from 'node:readline'
import { Readable } from 'node:stream'
import { LogloomError, type WireError } from '../../../../wire/index.ts'
import { fromJson, type JsonRecord } from '../clients.ts'
import type { Gap } from '../outcome.ts'
import { allGaps, type Read, type Reader } from './reader.ts'

type JsonGap = Omit<Gap, 'type'> & { readonly gap: Gap['type'] }

interface Page {
  readonly records: readonly JsonRecord[]
  readonly gaps?: readonly JsonGap[]
  readonly next: number
  readonly end: number
  readonly error?: WireError
}

const urlOf = ({ broker, topic }: Read): string =>
  `http://${broker.address}/topics/${topic}/records`

async function readPages(read: Read, partition: number, from: number): Promise<void> {
  const { gaps, records } = read.seen
  const response = await fetch(`${urlOf(read)}?partition=${partition}&from=${from}`)
  const page = (await response.json()) as Page
  if (page.error !== undefined) {
    const error = LogloomError.fromWire(page.error)
    if (error.code !== 'OFFSET_TRIMMED') throw error
    const next = Number(error.details['start'])
    gaps.push({ partition, type: 'trimmed', offset: from, next })
    return readPages(read, partition, next)
  }
  records.push(...page.records.map(fromJson))
  for (const gap of page.gaps ?? []) gaps.push({ ...gap, partition, type: gap.gap })
  if (page.next < page.end) await readPages(read, partition, page.next)
}

/** Resumes like a browser. The case fails if the broker ends the stream, because no step should cause that. */
async function readEvents(read: Read): Promise<void> {
  const { from, seen, signal } = read
  const headers = { accept: 'text/event-stream', 'last-event-id': `0:${from}` }
  const { body } = await fetch(urlOf(read), { headers })
  const input = Readable.fromWeb(body as Parameters<typeof Readable.fromWeb>[0])
  let event = ''
  try {
    for await (const line of createInterface({ input, signal })) {
      const [, field, value = ''] = /^(\w+): (.*)$/s.exec(line) ?? []
      if (line === '') event = ''
      else if (field === 'event') event = value
      else if (field === 'data' && event === '')
        seen.records.push(fromJson(JSON.parse(value) as JsonRecord))
      else if (field === 'data' && event === 'gap') {
        const gap = JSON.parse(value) as JsonGap
        seen.gaps.push({ ...gap, type: gap.gap })
      } else if (field === 'data') seen.warnings.push(`${event}: ${value}`)
    }
  } finally {
    input.destroy()
  }
}

const http = { reports: allGaps } as const

export const httpReaders: readonly Reader[] = [
  {
    ...http,
    name: 'HTTP GET',
    async read(read) {
      for (let partition = 0; partition < read.partitions; partition++)
        await readPages(read, partition, partition === 0 ? read.from : 0)
    },
  },
  { ...http, name: 'event stream', follows: 'partitions', read: readEvents },
]
