// A log on a custom storage backend passed to `startBroker`.

import { expect, it } from 'vitest'
import { startBroker } from '../../../broker/index.ts'
import { connect } from '../../../client/index.ts'
import { temporaryDirectory } from '../../support/test-directory.ts'
import { SharedBackend } from '../cluster/shared-backend.ts'

it('a standalone broker stores its records on a custom backend and reads them after a restart', async () => {
  const data = temporaryDirectory()
  const { engines } = new SharedBackend()
  const options = { data, engines, loglet: 'shared://engine/log', port: 0 }
  const first = await startBroker(options)
  expect(first.loglet).toBe('shared://engine/log')
  const writer = await connect(first.url)
  await writer.producer().send('t', { value: 'kept' })
  await writer.close()
  await first.close()

  const again = await startBroker(options)
  const reader = await connect(again.url)
  const values: unknown[] = []
  for await (const { value } of reader.read('t', { from: 'beginning', until: 'end' }))
    values.push(value)
  await reader.close()
  await again.close()
  expect(values).toEqual(['kept'])
}, 20_000)
