// A producer's first batch in a partition is not overtaken when the log refuses it.

import { expect, it, onTestFinished, vi } from 'vitest'
import { Admission } from '../../../broker/core/load/admission.ts'
import { LogloomError } from '../../../wire/errors.ts'
import { produce } from '../../../wire/kafka/messages/records.ts'
import { initProducerId } from '../../../wire/kafka/messages/transactions.ts'
import { sideOf } from '../../support/broker/kafka/side-of.ts'
import { batchOf } from '../../support/kafka/batches.ts'
import { makeTopic } from '../../support/kafka/steps.ts'
import { startKafkaBroker } from './start-kafka-broker.ts'

it.each([
  ['the log', 'the same', 0],
  ['the log', 'another', 0],
  ['admission', 'the same', 0],
  // The earlier batches were lost.
  ['the log', 'the same', 7],
  ['admission', 'the same', 7],
])(
  'fails the pipelined batches if %s refuses the first, and takes them in order on %s connection, from sequence %i',
  async (by, where, first) => {
    const server = await startKafkaBroker()
    const [side, other] = [sideOf(server), sideOf(server)]
    onTestFinished(async () => {
      side.close()
      other.close()
      await server.close()
    })
    const { name } = await makeTopic(side, 'first', 1)
    const init = { transactionalId: null, transactionTimeoutMs: 0 }
    const { producerId, producerEpoch } = await side.prepare(initProducerId, init, 1)
    const send = (connection: typeof side, sequences: readonly number[]) =>
      Promise.all(
        sequences.map(async sequence => {
          const records = batchOf({ producerId, producerEpoch, baseSequence: first + sequence })
          const topics = [{ name, partitions: [{ index: 0, records }] }]
          const response = await connection.prepare(
            produce,
            { transactionalId: null, acks: -1, timeoutMs: 60_000, topics },
            9,
          )
          return response.topics[0]?.partitions[0]?.baseOffset
        }),
      )
    const error = new LogloomError('STORAGE_FULL', 'injected')
    const spy =
      by === 'admission'
        ? vi.spyOn(Admission.prototype, 'admit').mockReturnValueOnce(error)
        : vi.spyOn(server.broker.broker, 'proposeBatches').mockResolvedValueOnce([error])
    onTestFinished(() => spy.mockRestore())
    const sequences = [0, 1, 2, 3, 4]
    expect(await send(side, sequences)).toEqual([-1, -1, -1, -1, -1])
    expect(await send(where === 'another' ? other : side, sequences)).toEqual(sequences)
    expect(await send(side, [5])).toEqual([5])
  },
)
