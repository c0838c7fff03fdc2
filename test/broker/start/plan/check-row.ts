// Runs one row of the table, as a dry run and as a start, and compares both with the oracle.

import { expect } from 'vitest'
import { type StartBrokerOptions, startBroker } from '../../../../broker/index.ts'
import { dryRun } from '../../../../broker/start/dry-run.ts'
import type { LogloomError } from '../../../../wire/errors.ts'
import { readAll, withClient } from '../../../support/broker/cluster/storage-brokers.ts'
import { listModifications } from './images.ts'
import { expectedOf, nameOf, type Row } from './oracle.ts'
import type { World } from './world.ts'

export interface Outcome {
  /** The error of a failed start. */
  readonly error?: LogloomError
  readonly records?: readonly unknown[]
  /** The next offset of the topic. */
  readonly end?: number | undefined
  /** The fields of the broker's log lines. */
  readonly lines: readonly Readonly<Record<string, unknown>>[]
}

export const silent = { info: () => {}, warn: () => {}, error: () => {} }
const recoveryFlags =
  'fromStorage promote readOnly assumeLoss offsetJump acceptLoss removeMirror lostLogDirs'.split(
    ' ',
  )

/** Starts a broker, reads its records, writes to another topic, and stops it. */
export async function tryStart(options: StartBrokerOptions, start = startBroker): Promise<Outcome> {
  const lines: Record<string, unknown>[] = []
  const log = (fields: object): void => void lines.push({ ...fields })
  const logger = { info: log, warn: log, error: log }
  const running = await start({ ...options, logger, onFatal: log }).catch(
    (error: LogloomError) => error,
  )
  if (running instanceof Error) return { error: running, lines }
  try {
    const end = running.broker.topicByName('t')?.partitions[0]?.next
    if (!options.readOnly) {
      await withClient(running, client => client.producer().send('other', { value: 'x' }))
    }
    return { records: end === undefined ? [] : await readAll(running), end, lines }
  } finally {
    await running.close()
  }
}

export async function checkRow(world: World, row: Row): Promise<Outcome> {
  const [expected, options] = [expectedOf(row), world.optionsOf(row)]
  const check = (what: string, actual: unknown, wanted: unknown): void =>
    expect.soft(actual, `${nameOf(row)}: ${what}`).toEqual(wanted)
  const bucketWrites = (): readonly string[] =>
    world.brokers.s3.requests.flatMap(({ method, key }) => (method === 'GET' ? [] : key))
  world.restore(row)
  const before = listModifications(world.data)
  const predicted = await dryRun(options, 'broker', silent).catch((error: LogloomError) => error)
  check('writes of the dry run', [listModifications(world.data), bucketWrites()], [before, []])

  const outcome = await tryStart(options)
  const { error, records, lines } = outcome
  const result = error?.code ?? lines.find(line => 'plan' in line)?.['plan']
  check('prediction', predicted instanceof Error ? predicted.code : predicted.plan, result)
  if (predicted instanceof Error) {
    check('id of the loss', predicted.details['loss'], error?.details['loss'])
  }
  if (typeof expected === 'string') {
    const codes =
      expected === 'fenced'
        ? /^NODE_FENCED$/
        : /^(DATA_DIR_|INVALID_CONFIG|LOG_LOST|LOG_UNAVAILABLE)/
    check('error', result, expect.stringMatching(codes))
    check('writes to the bucket', bucketWrites(), [])
    // The check for missing objects needs the position of a cache's state store, which is opened for that.
    const opensState = expected === 'fenced' || (row.directory === 'cache' && result === 'LOG_LOST')
    if (!opensState) check('writes to the directory', listModifications(world.data), before)
    return outcome
  }
  check('result', error?.message ?? { plan: result, records }, expected)
  if (options.readOnly) check('writes of the drill', bucketWrites(), [])
  const effectOf = (flag: string): unknown =>
    lines.findLast(line => line['setting'] === flag)?.['effect']
  check(
    'unexplained flags',
    recoveryFlags.filter(flag => flag in options && !effectOf(flag)),
    [],
  )
  check(
    'wrong ids that apply',
    ['acceptLoss', 'removeMirror'].filter(flag => effectOf(flag) === 'applies'),
    [],
  )
  // The other logs have jumped at their promotion.
  if (records?.length === 1) {
    const jumps = [effectOf('promote'), effectOf('assumeLoss')].some(
      effect => effect && effect !== 'none',
    )
    check('offsets jump as announced', outcome.end !== 1, jumps)
  }
  return outcome
}
