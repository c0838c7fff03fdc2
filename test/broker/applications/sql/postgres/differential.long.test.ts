// Random statements and parameters must give the columns and rows that a real PostgreSQL gives, or an error, in any
// time zone. LOGLOOM_TEST_STATEMENTS sets their number, and LOGLOOM_TEST_REPORT names a file for all that are not equal.

import { appendFileSync } from 'node:fs'
import { expect, it, onTestFinished } from 'vitest'
import { startBroker } from '../../../../../broker/index.ts'
import { startPostgres } from '../../../../support/backends/postgres.ts'
import { FuzzRandom } from '../../../../support/fuzz/random.ts'
import { testSeed } from '../../../../support/seed.ts'
import { sqlToolsDirectory } from '../installed.ts'
import { isSameResult, type Mode, modes, type Result, Runner } from './differential/results.ts'
import { type Statement, statementOf, tableOf } from './differential/statements.ts'
import { RawPostgres, startup } from './raw-client.ts'

const count = Number(process.env['LOGLOOM_TEST_STATEMENTS'] ?? 1200)
const report = process.env['LOGLOOM_TEST_REPORT']
const statementsPerTable = 300
const allRows = 'select * from t order by id'

const zones = ['America/New_York', 'UTC', 'GMT-05:30', 'Europe/Berlin']
/** PostgreSQL's errors about values, which must be errors here too. */
const valueError = /division by zero|out of range|too long|negative substring|check constraint/

/** `invalid` is rejected by both, and `accepted` only by PostgreSQL, whose dialect is stricter. */
type Outcome = 'equal' | 'invalid' | 'accepted' | 'rejected' | 'listed' | 'different'

function outcomeOf(expected: Result, actual: Result, isListed: boolean): Outcome {
  if (expected.error !== undefined)
    return actual.error !== undefined
      ? 'invalid'
      : valueError.test(expected.error)
        ? 'different'
        : 'accepted'
  if (actual.error !== undefined) return 'rejected'
  if (isSameResult(expected, actual)) return 'equal'
  return isListed ? 'listed' : 'different'
}

/** The rows of a write are those of the table after it. It is then rolled back. */
async function resultOf(runner: Runner, statement: Statement, mode: Mode): Promise<Result> {
  if (!statement.isWrite) return runner.run(statement, mode)
  await runner.query('begin')
  const result = await runner.run(statement, mode)
  const { rows } = result.error === undefined ? await runner.query(allRows) : result
  await runner.query('rollback')
  return { ...result, rows }
}

it.skipIf(sqlToolsDirectory() === undefined)(
  'gives the results of PostgreSQL or an error',
  { timeout: 600_000 + 100 * count },
  async () => {
    const postgres = await startPostgres()
    onTestFinished(() => postgres.close())
    const broker = await startBroker({ loglet: 'memory', port: 0, sql: true })
    onTestFinished(() => broker.close())
    const connect = async (): Promise<RawPostgres> => {
      const client = new RawPostgres(postgres.port)
      await client.exchange(startup({ user: 'ann', database: 'postgres' }))
      return client
    }
    const reference = new Runner(await connect(), await connect())
    const subject = new Runner(await RawPostgres.open(broker.port), await connect())

    const random = new FuzzRandom(testSeed)
    const counts = {
      equal: 0,
      invalid: 0,
      accepted: 0,
      rejected: 0,
      listed: 0,
      different: 0,
    }
    const differences: string[] = []
    const compare = (statement: object, expected: Result, actual: Result, isListed = false) => {
      const outcome = outcomeOf(expected, actual, isListed)
      counts[outcome]++
      const show = ({ error, names, rows }: Result) =>
        error ?? [names, ...rows.map(row => row.map(({ text }) => text))]
      const line = JSON.stringify({
        outcome,
        ...statement,
        expected: show(expected),
        actual: show(actual),
      })
      // A wrong precedence usually causes an error.
      const isMisparsed =
        outcome === 'rejected' && /json_extract|Malformed JSON/.test(actual.error ?? '')
      if (outcome === 'different' || isMisparsed) differences.push(line)
      if (outcome !== 'equal' && report !== undefined) appendFileSync(report, `${line}\n`)
      return outcome
    }
    const createTable = async (): Promise<boolean> => {
      const texts = ['drop table if exists t', ...tableOf(random)]
      for (const text of [...texts, allRows]) {
        const context = text === allRows ? { text: texts.join('; ') } : { text }
        const outcome = compare(context, await reference.query(text), await subject.query(text))
        if (outcome !== 'equal' && outcome !== 'invalid') return false
      }
      return true
    }
    const replaceTable = async (): Promise<void> => {
      for (let attempt = 0; !(await createTable()); attempt++)
        expect(attempt, differences.join('\n')).toBeLessThan(20)
    }
    for (let i = 0; i < count; i++) {
      const zone = zones[Math.floor(i / statementsPerTable) % zones.length]
      if (i % statementsPerTable === 0) {
        for (const each of [reference, subject]) await each.setZone(zone as string)
        await replaceTable()
      }
      const mode = random.pick(modes)
      const statement = statementOf(random, mode !== 'simple')
      const [expected, actual] = await Promise.all([
        resultOf(reference, statement, mode),
        resultOf(subject, statement, mode),
      ])
      compare({ mode, zone, ...statement }, expected, actual, statement.mayStoreJsonNull)
    }
    console.log(`seed ${testSeed}:`, JSON.stringify(counts))
    expect(differences.slice(0, 10)).toEqual([])
    expect(counts.rejected / count).toBeLessThan(0.05)
    expect(counts.equal / count).toBeGreaterThan(0.8)
  },
)
