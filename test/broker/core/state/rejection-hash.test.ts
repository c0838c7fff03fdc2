// Brokers compare a rejection's code, and with `hashesErrorDetails` its details, but never its message.

import { describe, expect, it } from 'vitest'
import { applyFlagLevels, baseLevel } from '../../../../broker/core/state/apply-flags.ts'
import type { Command } from '../../../../broker/core/state/commands.ts'
import { StateMachine } from '../../../../broker/core/state/state-machine.ts'
import { GroupWorld } from './group-world.ts'

const deleteUnknown = (topicId: number): Command => ({
  type: 'deleteTopic',
  topicId,
  producer: { id: 1, epoch: 0, sequence: 0 },
})

function afterRejection(level: number, topicId: number): GroupWorld {
  const world = new GroupWorld()
  if (level > baseLevel) world.run({ type: 'finalizeLevel', level })
  world.run({ type: 'initProducer' })
  expect(world.run(deleteUnknown(topicId))).toMatchObject([{ code: 'UNKNOWN_TOPIC' }])
  return world
}

/** Restarts on a store whose rejections another release has worded. */
async function restartReworded(world: GroupWorld): Promise<void> {
  const { ops } = world.machine.takeChanges()
  const reword = (row: Uint8Array): Buffer =>
    Buffer.from(Buffer.from(row).toString('latin1').replace('"topic 7', '"TOPIC 7'), 'latin1')
  await world.store.commit(ops.map(op => ('value' in op ? { ...op, value: reword(op.value) } : op)))
  world.machine = new StateMachine(world.store)
}

describe.each([baseLevel, applyFlagLevels.hashesErrorDetails])('at feature level %i', level => {
  it('brokers that stored different messages agree after a retry', async () => {
    const [one, other] = [afterRejection(level, 7), afterRejection(level, 7)]
    await restartReworded(other)
    const message = (start: string) => [{ message: expect.stringMatching(start) as unknown }]
    expect(one.run(deleteUnknown(7))).toMatchObject(message('^topic 7'))
    expect(other.run(deleteUnknown(7))).toMatchObject(message('^TOPIC 7'))
    expect(other.machine.digest()).toBe(one.machine.digest())
  })

  it('the hash covers the details only if the level says so', () => {
    const digestOf = (topicId: number): string => afterRejection(level, topicId).machine.digest()
    expect(digestOf(7) !== digestOf(8)).toBe(level === applyFlagLevels.hashesErrorDetails)
  })
})
