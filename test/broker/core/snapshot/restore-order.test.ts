// A request of a restore or an import that is bound to fail does not cost its size in the log.

import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { createSnapshot } from '../../../../broker/cli/snapshot/snapshot-create.ts'
import { restoreSnapshot } from '../../../../broker/cli/snapshot/snapshot-restore.ts'
import { type StartBrokerOptions, startBroker } from '../../../../broker/index.ts'
import { openConnection } from '../../../../client/connection/open-connection.ts'
import { connect } from '../../../../client/index.ts'
import { LogloomError } from '../../../../wire/errors.ts'
import { batchesRequest, importRequest } from '../../../support/broker/core/snapshot/imports.ts'
import { temporaryDirectory } from '../../../support/test-directory.ts'

const valueBytes = 100_000

async function start(options: StartBrokerOptions = {}) {
  const running = await startBroker({ loglet: 'memory', port: 0, ...options })
  const connection = await openConnection(running.url, {})
  onTestFinished(() => connection.close().then(() => running.close()))
  const failOn = ['OUT_OF_ORDER_SEQUENCE', 'THROTTLED']
  /** Sends the batches at these offsets at once. @returns the outcome of each */
  const pipeline = (offsets: readonly number[], more = {}): Promise<readonly string[]> =>
    Promise.all(
      offsets.map(at => {
        const fields = { ...batchesRequest('t', 0, at, [[at, at + 1]], { valueBytes }), ...more }
        return connection.call('restoreBatches', fields, { failOn }).then(
          () => 'ok',
          (error: LogloomError) => error.code,
        )
      }),
    )
  const appendedBatches = (): number => Math.floor(running.broker.logBytes.total / valueBytes)
  return { running, connection, pipeline, appendedBatches }
}

it('appends pipelined requests, but none after a missing one', async () => {
  const { connection, pipeline, appendedBatches } = await start()
  await connection.call('importTopic', importRequest('t', [[0, 0]]))
  const late = 'OUT_OF_ORDER_SEQUENCE'
  expect(await pipeline([0, 1, 3, 4])).toEqual(['ok', 'ok', late, late])
  expect(appendedBatches()).toBe(2)
  expect(await pipeline([2, 3, 4])).toEqual(['ok', 'ok', 'ok'])
  expect(appendedBatches()).toBe(5)
})

it('appends no request after one that the engine has rejected', async () => {
  const { running, connection, pipeline, appendedBatches } = await start()
  await connection.call('importTopic', importRequest('t', [[0, 0]]))
  vi.spyOn(running.broker, 'propose').mockRejectedValueOnce(new LogloomError('THROTTLED', 'slow'))
  const late = 'OUT_OF_ORDER_SEQUENCE'
  expect(await pipeline([0, 1, 2])).toEqual(['THROTTLED', late, late])
  expect(appendedBatches()).toBe(0)
})

it('appends no request of a fenced importer', async () => {
  const { connection, pipeline, appendedBatches } = await start()
  await connection.call('importTopic', importRequest('t', [[0, 0]], { leaderEpochs: [2] }))
  expect(await pipeline([0], { leaderEpoch: 1 })).toEqual(['PRODUCER_FENCED'])
  expect(appendedBatches()).toBe(0)
})

it('appends a snapshot once into a broker that throttles', async () => {
  const source = await start()
  await using client = await connect(source.running.url)
  for (let i = 0; i < 100; i++)
    await client.producer().send('orders', { value: randomBytes(valueBytes) })
  const path = join(temporaryDirectory(), 'orders.snapshot')
  await createSnapshot(source.connection, path)

  const { running, connection, appendedBatches } = await start()
  const propose = running.broker.propose.bind(running.broker)
  let requests = 0
  vi.spyOn(running.broker, 'propose').mockImplementation(command =>
    command.type === 'restoreBatches' && ++requests % 4 === 2
      ? Promise.reject(new LogloomError('THROTTLED', 'slow'))
      : propose(command),
  )
  expect(await restoreSnapshot(connection, path)).toMatchObject({ outcome: 'restored' })
  expect(requests).toBeGreaterThan(4)
  expect(appendedBatches()).toBe(100)
})
