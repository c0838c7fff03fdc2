// A log on a custom storage backend passed to `startBroker`.

import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { SharedBackend } from '../cluster/shared-backend.ts'

it('a standalone broker stores its records on a custom backend and reads them after a restart', async () => {
  const data = await mkdtemp(join(tmpdir(), 'logloom-engine-'))
  const { engines } = new SharedBackend()
  const options = { data, engines, loglet: 'shared://engine/log', port: 0 }
  try {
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
  } finally {
    await rm(data, { recursive: true, force: true })
  }
}, 20_000)
