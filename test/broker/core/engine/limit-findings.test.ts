// Health warns before a fixed limit rejects anything, and its remedy works.

import { expect, it, onTestFinished } from 'vitest'
import { streamIdsMax } from '../../../../broker/applications/streams/state/stream-topics.ts'
import { stateLimitFindings } from '../../../../broker/core/engine/limit-findings.ts'
import { startBroker } from '../../../../broker/index.ts'
import { connect } from '../../../../client/index.ts'
import { lowerLimits } from '../../../simulation/lowered-limits.ts'
import { ManualMachine } from '../../../support/broker/core/engine/manual-machine.ts'
import { read, write } from '../../../support/broker/start/bucket.ts'
import { withDirectory } from '../../../support/temp-directory.ts'
import { until } from '../../../support/until.ts'

it('warns of a long chain, rejects a switch at the limit, and recovers with a rewrite', () =>
  withDirectory(async data => {
    onTestFinished(lowerLimits({ 'chain.segments': 4 }))
    const isWarning = (text: string): boolean => text.includes('--log-erase-interval-ms')
    {
      await using broker = await startBroker({ data, port: 0 })
      await using client = await connect(broker.url)
      const admin = client.admin()
      await write(broker, 'a')
      for (const warns of [false, true, true]) {
        await admin.switchLog('file')
        expect((await admin.health()).problems.some(isWarning)).toBe(warns)
      }
      await expect(admin.switchLog('file')).rejects.toMatchObject({ code: 'LIMIT_EXCEEDED' })
      await write(broker, 'b')
      expect((await admin.describeLog()).segments).toHaveLength(4)
    }
    await using broker = await startBroker({
      data,
      port: 0,
      logEraseIntervalMs: 1000,
      logCleanerBackoffMs: 50,
      retentionCheckIntervalMs: 50,
    })
    await using client = await connect(broker.url)
    await until(async () => !(await client.admin().health()).problems.some(isWarning))
    await client.admin().switchLog('file')
    expect(await read(broker)).toEqual(['a', 'b'])
  }))

it('warns once 90% of the topic ids are used', () => {
  const { machine } = new ManualMachine()
  machine.topics.nextTopicId = Math.ceil(streamIdsMax.value * 0.9)
  expect(stateLimitFindings(machine)).toEqual([])
  machine.topics.nextTopicId++
  expect(stateLimitFindings(machine)).toEqual([
    {
      code: 'STATE_NEAR_LIMIT',
      level: 'degraded',
      text: expect.stringMatching(/^restore a snapshot .* of 2130706432 topic/),
    },
  ])
})
