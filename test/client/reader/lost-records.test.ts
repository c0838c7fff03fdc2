// Readers, consumers and queues continue after a power failure, and stop at any other loss.

import { describe, expect, it } from 'vitest'
import type { ReadGap } from '../../../client/index.ts'
import { collectWarnings } from '../warnings.ts'
import {
  afterCorruption,
  afterMemoryLoss,
  afterPowerCut,
  clientOf,
  kinds,
  outcome,
  read,
  restored,
} from './lost-records.ts'

describe.each(Object.entries(kinds))('a %s', (kind, open) => {
  it('warns and continues after a power failure, unless configured to stop', async () => {
    const client = await clientOf(await afterPowerCut())
    const warnings = collectWarnings()
    expect(await outcome(open(client, {}))).toEqual(['before', 'after'])
    expect(warnings).toEqual([
      expect.stringMatching(/^t-0 \[1, 4294967297\) was lost in a power failure/),
    ])
    expect(await outcome(open(client, { onLost: 'error' }))).toEqual(
      expect.arrayContaining(['LOG_LOST']),
    )
    const gaps: ReadGap[] = []
    await outcome(open(client, { onGap: gap => gaps.push(gap) }))
    expect(gaps).toEqual([
      { topic: 't', partition: 0, type: 'lost', offset: 1, next: 2 ** 32 + 1, cause: 'power-cut' },
    ])
    expect(warnings).toHaveLength(1)
  })

  it('never skips disk corruption silently, unless configured to', async () => {
    const client = await clientOf(await afterCorruption())
    const warnings = collectWarnings()
    const isQueue = kind === 'queue'
    expect(await outcome(open(client, {}))).toEqual(['before', isQueue ? 'after' : 'LOG_LOST'])
    expect(warnings).toHaveLength(isQueue ? 1 : 0)
    expect(await outcome(open(client, { onLost: 'error' }))).toEqual(['before', 'LOG_LOST'])
    expect(await outcome(open(client, { onLost: 'skip' }))).toEqual(['before', 'after'])
  })
})

describe('the cause of a loss is still known', () => {
  it('after a restore', async () => {
    collectWarnings()
    expect(await read(await restored(await afterPowerCut()))).toEqual(['before', 'after'])
    expect(await read(await restored(await afterCorruption()))).toEqual(['before', 'LOG_LOST'])
    expect((await read(await restored(await afterMemoryLoss()))).at(-1)).toBe('LOG_LOST')
  })

  it('after a restore of a partition that starts inside the gap', async () => {
    collectWarnings()
    const broker = await afterPowerCut()
    await (await clientOf(broker)).admin().deleteRecords('t', 0, 2 ** 32 - 5)
    expect(await read(await restored(broker))).toEqual(['after'])
  })
})
