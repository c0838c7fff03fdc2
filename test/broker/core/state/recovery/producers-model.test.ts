// Producers against a model, while the log loses random suffixes, responses are lost, and clients fence each other.

import { assert, nat, noShrink, property } from 'fast-check'
import { it } from 'vitest'
import { Rng } from '../../../../simulation/world.ts'
import { idempotentClient, nativeClient, TransactionalClient } from './model-clients.ts'
import { ProducerModel, type Requests } from './producer-model.ts'

it('keeps transactions atomic, identities unique and zombies fenced through recoveries', async () => {
  await assert(property(noShrink(nat()), run), { numRuns: 100 })
})

async function run(seed: number): Promise<void> {
  const rng = new Rng(seed)
  const model = new ProducerModel(rng)
  const { log } = model
  const clients = new Set([startClient(model)])
  let position = log.start
  for (let step = 0; step < 300; step++) {
    if (clients.size === 0 || rng.chance(0.02)) clients.add(startClient(model))
    if (rng.chance(model.isEnding ? 0.2 : 0.02)) {
      const recent = Math.max(log.start, log.machine.applied - rng.int(rng.pick([2, 10, 60])))
      // The previous position restores the same copy again.
      position = rng.pick([recent, recent, Math.min(model.lastEnd, log.machine.applied), position])
      model.recover(position)
    }
    if (rng.chance(0.01)) await log.restart()
    if (rng.chance(0.01)) abortOpenTransactions(model)
    const client = rng.pick([...clients])
    if (client.next().done === true) clients.delete(client)
  }
  log.checkReplay()
}

function startClient(model: ProducerModel): Requests {
  const kind = model.rng.pick([
    'java',
    'librdkafka',
    'kafkajs',
    'kafkajs',
    'native',
    'idempotent',
  ] as const)
  if (kind === 'idempotent') return idempotentClient(model)
  const name = model.rng.pick(['a', 'b'])
  return kind === 'native'
    ? nativeClient(model, name)
    : new TransactionalClient(model, kind, name).run()
}

function abortOpenTransactions({ log }: ProducerModel): void {
  for (const { number, transactionalId } of log.machine.transactions.registry.open()) {
    log.propose({
      type: 'abortTransaction',
      transactionalId,
      transaction: number,
      isOverdue: false,
    })
  }
}
