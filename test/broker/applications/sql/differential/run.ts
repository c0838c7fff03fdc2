// Runs random queries on random events in a topic, a table and a file, and compares the rows with those of a model.
// Usage: node run.js [QUERIES=100000] [SEED=1]

import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { EngineProcess } from '../../../../../broker/applications/sql/session/engine-process.ts'
import { SqlSession } from '../../../../../broker/applications/sql/session/session.ts'
import { FileEngine } from '../../../../../broker/cli/sql/files/file-engine.ts'
import { startBroker } from '../../../../../broker/index.ts'
import { type Client, connect } from '../../../../../client/index.ts'
import type { LogloomError } from '../../../../../wire/errors.ts'
import type { SqlCell, SqlColumn } from '../../../../../wire/sql.ts'
import {
  openSql,
  type Result,
  resultsOf,
} from '../../../../support/broker/applications/sql/harness.ts'
import { FuzzRandom } from '../../../../support/fuzz/random.ts'
import { createDirectory, removeDirectory } from '../../../../support/temp-directory.ts'
import { type Event, eventsOf, jsonOf, parseJson, specsOf, type Value } from './events.ts'
import { keyOf, type Query, queryOf } from './queries.ts'
import { instantsByText } from './times.ts'

export interface Report {
  /**
   * By outcome. A query is ambiguous if it reads a field with mixed types, mixed spellings or lone surrogates, and
   * else ordinary. `warned` has a warning and the expected rows. `reported` has a warning and other rows, which is
   * a failure like `different`.
   */
  readonly counts: Record<'ordinary' | 'ambiguous', Record<Outcome, number>>
  /** For the first few datasets, one of the wrong answers or rejected ordinary queries. */
  readonly examples: string[]
}

type Outcome = 'equal' | 'warned' | 'reported' | 'rejected' | 'different'

const examplesMax = 20

/** Each query runs on one of the three sources, in turn. */
export async function runQueries(count: number, seed: number, perDataset = 100): Promise<Report> {
  const broker = await startBroker({ loglet: 'memory', port: 0 })
  const [client, sql] = [await connect(broker.url), await openSql(broker.url)]
  const directory = createDirectory()
  const engine = new EngineProcess({ isConfined: false, threads: 1 })
  const files = new FileEngine(engine, { warn: () => {} })
  const session = new SqlSession(sql.request, files)
  const zeros = () => ({ equal: 0, warned: 0, reported: 0, rejected: 0, different: 0 })
  const report: Report = { counts: { ordinary: zeros(), ambiguous: zeros() }, examples: [] }
  try {
    for (let dataset = 0; dataset * perDataset < count; dataset++) {
      const random = new FuzzRandom(seed * 2 ** 20 + dataset)
      const specs = specsOf(random)
      // The middle of the larger ones is outside the sample.
      const events = eventsOf(random, specs, dataset % 6 === 0 ? 1100 : 60)
      const sources = [
        `topic${dataset}`,
        `table${dataset}`,
        `'${join(directory, 'events.ndjson')}'`,
      ]
      await store(client, events, sources, random)
      for (let i = dataset * perDataset; i < Math.min(count, (dataset + 1) * perDataset); i++) {
        const query = queryOf(random, specs, events)
        const text = query.sql.replaceAll('SOURCE', sources[i % 3] as string)
        const [outcome, detail] = await resultsOf(session, text, { values: query.values }).then(
          ([result]) => judge(query, result as Result),
          (error: LogloomError) => ['rejected', `${error.code}: ${error.message}`] as const,
        )
        report.counts[query.isAmbiguous ? 'ambiguous' : 'ordinary'][outcome]++
        const isNotable =
          outcome === 'different' ||
          outcome === 'reported' ||
          (!query.isAmbiguous && outcome === 'rejected')
        const isShown =
          report.examples.at(-1)?.startsWith(`seed ${seed}, dataset ${dataset},`) === true
        if (isNotable && !isShown && report.examples.length < examplesMax)
          report.examples.push(
            `seed ${seed}, dataset ${dataset}, ${outcome}: ${text} with ${query.values.join()}\n  ${detail}`,
          )
      }
      await Promise.all([
        files.reset(),
        ...sources.slice(0, 2).map(name => client.admin().deleteTopic(name)),
      ])
    }
    return report
  } finally {
    engine.close()
    await Promise.all([files.reset(), sql.close(), client.close(), removeDirectory(directory)])
    await broker.close()
  }
}

async function store(
  client: Client,
  events: readonly Event[],
  [topic = '', table = '', file = '']: readonly string[],
  random: FuzzRandom,
): Promise<void> {
  const values = events.map(event => jsonOf(event, random.oneIn(4) ? ' ' : ''))
  await client.admin().createTopic(topic, { partitions: random.pick([1, 3]) })
  await client.admin().createTable(table)
  const [producer, rows] = [client.producer(), client.table(table)]
  await Promise.all([
    ...values.map((value, i) => producer.send(topic, { key: String(i), value })),
    ...values.map((value, i) => rows.put(String(i).padStart(4, '0'), value)),
    writeFile(file.slice(1, -1), values.join('\n')),
  ])
  await producer.close()
}

function judge(query: Query, { columns, rows, ...result }: Result): readonly [Outcome, string] {
  const warnings = result.warnings.filter(warning => !warning.startsWith('no record that was read'))
  const actual = rows.map(row => row.map((cell, i) => valueOf(cell, columns[i] as SqlColumn)))
  // A column is null where an event lacks its field. A field with another spelling has a suffix.
  const fieldsOf = (entries: [string, Value][]): Value[] => [
    Object.fromEntries(
      entries.flatMap(([name, value]) =>
        value === null || name[0] === '_' ? [] : [[name.toLowerCase().replace(/_1$/, ''), value]],
      ),
    ),
  ]
  const isMixed = warnings.some(warning => warning.includes('numbers and strings'))
  const rowKey = (row: readonly Value[]): string => {
    // If an instant has several spellings, any of them can be the minimum.
    const key = keyOf(
      /\b(min|max)\((?!id)/.test(query.sql)
        ? row.map(value => instantsByText.get(value) ?? value)
        : row,
    )
    // The type of a mix of numbers and strings is text.
    return isMixed ? key.replace(/"(-?\d+)"/g, '$1') : key
  }
  const [got, want] = (
    query.isStar
      ? [
          actual.map(row => fieldsOf(row.map((value, i) => [columns[i]?.name ?? '', value]))),
          query.rows.map(([event]) => fieldsOf(Object.entries(event as Event))),
        ]
      : [actual, query.rows]
  ).map(each => (query.isOrdered ? each.map(rowKey) : each.map(rowKey).sort())) as [
    string[],
    string[],
  ]
  const at = [...got, ''].findIndex((row, i) => row !== (want[i] ?? ''))
  if (at < 0) return [warnings.length > 0 ? 'warned' : 'equal', '']
  return [
    warnings.length > 0 ? 'reported' : 'different',
    `${got[at]} instead of ${want[at]} ${warnings.join()}`,
  ]
}

function valueOf(cell: SqlCell, { type }: SqlColumn): Value {
  if (cell === null || /^(VARCHAR|TIMESTAMP)/.test(type)) return cell
  return parseJson(cell)
}

if (import.meta.url === pathToFileURL(process.argv[1] ?? '').href) {
  const { counts, examples } = await runQueries(
    Number(process.argv[2] ?? 100_000),
    Number(process.argv[3] ?? 1),
  )
  process.stdout.write(`${[...examples, JSON.stringify(counts)].join('\n')}\n`)
  if (Object.values(counts).some(({ different, reported }) => different + reported > 0))
    process.exitCode = 1
}
