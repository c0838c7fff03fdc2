// `createTopic` with `ifNotExists` does not accept a topic whose defaults would delete what it asks to keep.

import { expect, it } from 'vitest'
import { useMemoryBroker } from '../../client/memory-broker.ts'

const { client } = useMemoryBroker()

it.each([
  ['retention.ms', '-1', '1h'],
  ['retention.ms', '30d', '7d'],
  ['cleanup.policy', 'compact', 'delete'],
  ['logloom.deletion.protection', 'true', 'false'],
])(
  'rejects %s=%s for a topic that a write has created, but not %s',
  async (key, wanted, weaker) => {
    const one = await client()
    await one.producer().send('t', { value: 'v' })
    const create = (value: string) =>
      one.admin().createTopic('t', { config: { [key]: value }, ifNotExists: true })
    const hint = expect.stringContaining(`logloom topic alter t --config ${key}=`) as string
    await expect(create(wanted)).rejects.toMatchObject({ code: 'TOPIC_EXISTS', hint })
    expect(await create(weaker)).toMatchObject({ created: false })
    await one.admin().alterTopic('t', { [key]: weaker })
    expect(await create(wanted)).toMatchObject({ created: false })
  },
)
