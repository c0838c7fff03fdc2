// Lost records across an upgrade. This builds release 0.2.0.

import { expect, it, onTestFinished } from 'vitest'
import { withRelease } from '../../compatibility/upgrade/releases.ts'
import { type StoredBroker, storedBroker } from '../../support/broker/data-copies.ts'
import { collectWarnings } from '../warnings.ts'
import { afterMemoryLoss, afterPowerCut, kinds, outcome, read } from './lost-records.ts'

it('the cause of a loss survives an upgrade, and the old SDK still stops', () =>
  withRelease('0.2.0', async release => {
    collectWarnings()
    const upgraded = async (old: StoredBroker): Promise<StoredBroker> => {
      expect((await read(old)).at(-1)).toBe('LOG_LOST')
      await old.close()
      return storedBroker({ data: old.data })
    }
    const broker = await upgraded(await afterPowerCut(release))
    expect(await read(broker)).toEqual(['before', 'after'])
    const old = await release.client.connect(broker.url)
    onTestFinished(() => old.close())
    expect(await outcome(kinds.reader(old, {}))).toEqual(['before', 'LOG_LOST'])
    expect(await outcome(kinds.queue(old, {}))).toEqual(['before', 'after'])
    expect((await read(await upgraded(await afterMemoryLoss(release)))).at(-1)).toBe('LOG_LOST')
  }))
