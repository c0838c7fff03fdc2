import { expect, it } from 'vitest'
import { atLevel, levelOf } from '../../../../broker/core/state/command-levels.ts'
import type { Command } from '../../../../broker/core/state/commands.ts'

const publish = { type: 'publish', batches: [], expect: [] } as const
const ack = { group: 'g', memberId: 'm', acks: [] }
const kafkaBatch = { header: { kafka: {} } }

it.each([
  [1, publish],
  [3, { ...publish, maps: [] }],
  [4, { ...publish, maps: [], ack }],
  [10, { ...publish, ack, batches: [kafkaBatch] }],
  [17, { ...publish, ack, inline: true }],
  [18, { ...publish, inline: true, ack: { ...ack, group: 'g'.repeat(1000) } }],
  [10, { type: 'produce', partitions: 1, ...kafkaBatch }],
  [17, { type: 'produce', inline: true, ...kafkaBatch }],
  [10, { type: 'addPartitions', unset: [] }],
])('returns %i, the highest level of the fields of %j', (level, command) => {
  expect(levelOf(command as Command)).toBe(level)
})

it('drops the SCRAM verifiers of an API key for older brokers, and rejects it for those without API keys', () => {
  const command = { type: 'createToken', scram: {} } as Command
  expect(atLevel(command, [{ node: 'n2', level: 5 }])).toEqual({ type: 'createToken' })
  expect(() => atLevel(command, [{ node: 'n2', level: 4 }].values())).toThrow(
    expect.objectContaining({ code: 'UNSUPPORTED_VERSION' }),
  )
})
