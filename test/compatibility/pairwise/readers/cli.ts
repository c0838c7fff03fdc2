// CLI readers: `logloom consume` in its four modes.

import { LogloomError, type WireError } from '../../../../wire/index.ts'
import { fromJson, type JsonRecord, logloom } from '../clients.ts'
import type { Gap } from '../outcome.ts'
import { prepareGroup, prepareQueue, type Read, type Reader } from './reader.ts'

async function consume(
  { broker, seen, topic }: Read,
  ...args: readonly (string | number)[]
): Promise<void> {
  const { code, stderr, stdout } = await logloom(broker, [
    'consume',
    topic,
    '-e',
    ...args.map(String),
  ])
  for (const line of stdout) seen.records.push(fromJson(JSON.parse(line) as JsonRecord))
  for (const line of stderr) {
    const [, partition, first, last, type] =
      /-(\d+): offsets (\d+) to (\d+) are (\w+)/.exec(line) ?? []
    const range = { partition: Number(partition), offset: Number(first), next: Number(last) + 1 }
    if (type !== undefined) seen.gaps.push({ ...range, type: type as Gap['type'] })
    else if (line.startsWith('{"error"'))
      throw LogloomError.fromWire((JSON.parse(line) as { readonly error: WireError }).error)
    // A group's warning repeats its error.
    else if (code === 0) seen.warnings.push(line)
  }
  if (code !== 0) throw new Error(`exit code ${code}`)
}

const cli = { isSlow: true, reports: { trimmed: 'gap', compacted: 'gap', lost: 'gap' } } as const

export const cliReaders: readonly Reader[] = [
  {
    ...cli,
    name: 'logloom consume',
    async read(read) {
      for (let partition = 0; partition < read.partitions; partition++)
        await consume(read, '-p', partition, '-o', partition === 0 ? read.from : 0)
    },
  },
  {
    ...cli,
    name: 'logloom consume --as-of',
    view: 'as of the position',
    read: read => consume(read, '-o', read.from, '--as-of', read.position),
  },
  {
    ...cli,
    name: 'logloom consume --group',
    reports: { ...cli.reports, trimmed: 'error' },
    prepare: prepareGroup,
    read: read => consume(read, '--group', read.topic),
  },
  {
    ...cli,
    name: 'logloom consume --queue',
    reports: { lost: 'gap', trimmed: 'gap' },
    prepare: prepareQueue,
    read: read => consume(read, '--queue', read.topic),
  },
]
