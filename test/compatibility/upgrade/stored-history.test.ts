// A stored history can be listed and restored. write-history-fixture.ts wrote the fixture.

import { execFileSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { useSnapshotFixture } from '../../support/broker/core/snapshot/fixture.ts'
import { afterDowntime } from './fixture-clock.ts'

const scene = useSnapshotFixture()
const archive = fileURLToPath(new URL('../../fixtures/format-21/history.tar.gz', import.meta.url))

it.each(['with', 'without'])('a history opens %s the state store', async store => {
  const data = scene.directory
  execFileSync('tar', ['-xzf', archive, '-C', data])
  if (store === 'without') rmSync(join(data, 'state/store'), { recursive: true })
  const { url, broker } = await scene.broker({ data, logRetentionMs: -1, ...afterDowntime })
  expect(broker.undo.events.map(({ kind }) => kind)).toEqual([
    'deleteTopic',
    'setWindow',
    'deleteTopic',
  ])
  expect(broker.topicByName('restored')?.restore?.past).toMatchObject({ end: 2 })
  // The checkpoint of the trim would do as a base too.
  rmSync(join(data, 'state/checkpoints'), { recursive: true })
  const client = await scene.clientOf(url)
  await client.admin().restore({ before: 3 })
  const values: unknown[] = []
  for await (const { value } of client.read('orders', {
    from: 'beginning',
    until: 'end',
    as: 'text',
  }))
    values.push(value)
  expect(values).toEqual(['tea', 'jam'])
})
