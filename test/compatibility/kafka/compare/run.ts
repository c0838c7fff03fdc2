// Sends the same requests to Logloom and Kafka, for each API version that both support, and compares the responses.
//
//   node dist/test/compatibility/kafka/compare/run.js LOGLOOM-HOST:PORT KAFKA-HOST:PORT [part of a case's name]
//
// Kafka runs with its defaults, except for:
//
//   authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer
//   super.users=User:ANONYMOUS
//   group.initial.rebalance.delay.ms=0
//
// Fails if a difference is not listed in known-differences.ts, or a listed one no longer occurs.

import { forEachConcurrent } from '../../../../wire/async/map-concurrent.ts'
import { Ended, Side, type Step } from '../../../support/kafka/side.ts'
import { suites } from './all-suites.ts'
import { compare, type Difference, matchesRow, report } from './differences.ts'
import { knownDifferences, type Row, sometimes } from './known-differences.ts'
import { type Setup, setUp, tearDown } from './setup.ts'
import type { Case, Suite } from './suite.ts'

const [logloom, kafka, only = ''] = process.argv.slice(2)
if (logloom === undefined || kafka === undefined) {
  console.error('usage: run.js LOGLOOM-HOST:PORT KAFKA-HOST:PORT [part of a case’s name]')
  process.exit(2)
}

const concurrency = 48

interface Run {
  readonly suite: Suite
  readonly name: string
  readonly run: Case
  readonly version: number
}

const all = suites.flatMap(suite =>
  Object.entries(suite.cases).flatMap(([name, run]): readonly Run[] => {
    const [first, last] = suite.api.versions
    const versions = Array.from({ length: last - first + 1 }, (_, i) => first + i)
    const isWanted = `${suite.api.name}: ${name}`.includes(only)
    return isWanted ? versions.map(version => ({ suite, name, run, version })) : []
  }),
)

const own = `compare-${Date.now().toString(36)}`
const addresses = [kafka, logloom] as const
const isWriting = ({ run }: Run): boolean => run.writes === true
const grounds = (await Promise.all(
  addresses.map(address => setUp(address, own, 1 + all.filter(isWriting).length)),
)) as [Setup, Setup]

const runs = all.filter(({ suite, version }) =>
  grounds.every(({ versions }) => {
    const [first, last] = versions.get(suite.api.key) ?? [0, -1]
    return version >= first && version <= last
  }),
)

/** Cases that do not write share partition 0. */
const partitions = new Map(runs.filter(isWriting).map((run, i) => [run, i + 1]))
const differences: Difference[] = []
let fields = 0

async function runOne(one: Run, i: number): Promise<void> {
  const { name, run, suite, version } = one
  const { api } = suite
  const responses = await Promise.all(
    addresses.map(async (address, of) => {
      const { full, many } = grounds[of] as Setup
      const found = { full, fresh: { ...many, index: partitions.get(one) ?? 0 } }
      const steps: Step[] = []
      const side = new Side(address, { api, version, own: `${own}-${i}` }, found, steps)
      try {
        await run(side)
      } catch (error) {
        if (!(error instanceof Ended)) throw error
      } finally {
        side.close()
      }
      return { found, steps }
    }),
  )
  const [ofKafka, ofLogloom] = responses as [(typeof responses)[number], (typeof responses)[number]]
  const tested = { where: `${api.name}: ${name}`, case: name, version, own: `${own}-${i}` }
  const found = compare(tested, ofKafka, ofLogloom)
  fields += found.fields
  differences.push(...found.differences)
}

// Kafka verifies concurrent transactional writes together, and picks their error code for the version of one of them.
const unverifiedWrites = new Set([
  'Produce: a transaction without added partitions',
  'Produce: a transactional batch outside of a transaction',
  'TxnOffsetCommit: a group that was not added',
])
const runsAlone = ({ suite, name }: Run): boolean =>
  unverifiedWrites.has(`${suite.api.name}: ${name}`)
await forEachConcurrent([...runs.entries()], concurrency, async ([i, run]) => {
  if (!runsAlone(run)) await runOne(run, i)
})
for (const [i, run] of runs.entries()) if (runsAlone(run)) await runOne(run, i)
await Promise.all(addresses.map(address => tearDown(address, own)))

const rows = knownDifferences.flatMap(({ rows }) => rows)
const unexpected = differences.filter(each => !rows.some(row => matchesRow(row, each)))
for (const line of report(unexpected)) console.log(line)
const isGone = (row: Row): boolean =>
  row[4] !== sometimes && !differences.some(each => matchesRow(row, each))
// Only a full run can show that a known difference is gone.
const gone = only === '' ? rows.filter(isGone) : []
for (const [where, field] of gone) console.log(`no longer different: ${where}, ${field}`)

const cases = new Set(runs.map(({ name, suite }) => `${suite.api.name}: ${name}`)).size
const versions = new Set(runs.map(({ suite, version }) => `${suite.api.name} ${version}`)).size
const distinct = new Set(unexpected.map(({ api, path, where }) => `${where} ${api} ${path}`)).size
console.log(
  `${cases} cases in ${versions} versions of ${new Set(runs.map(({ suite }) => suite.api)).size} APIs: ` +
    `${fields} fields compared, ${knownDifferences.length} known differences, ${distinct} unexpected`,
)
process.exit(unexpected.length + gone.length > 0 ? 1 : 0)
