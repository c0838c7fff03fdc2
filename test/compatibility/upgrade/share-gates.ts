// Rolling upgrade gates for Kafka's share groups and for group configs.

import { expect } from 'vitest'
import { kafkaError } from '../../../broker/kafka/errors.ts'
import { findCoordinator } from '../../../wire/kafka/messages/cluster.ts'
import { shareGroupHeartbeat } from '../../../wire/kafka/messages/share.ts'
import { withSide } from '../../support/broker/kafka/side-of.ts'
import {
  groupConfigOf,
  setGroupConfig,
  shareBeatOf,
  shareMemberId,
} from '../../support/kafka/share-steps.ts'

const config = { 'share.auto.offset.reset': 'earliest' }

export const groupConfigs = {
  async expectClosed([upgraded]: readonly string[]): Promise<void> {
    const errorCode = await withSide(upgraded, side => setGroupConfig(side, 'gated', config))
    expect(errorCode).toBe(kafkaError.unsupportedVersion)
  },
  async expectOpen(urls: readonly string[]): Promise<void> {
    const set = () => withSide(urls[0], side => setGroupConfig(side, 'gated', config))
    await expect.poll(set).toBe(0)
    for (const url of urls)
      expect(await withSide(url, side => groupConfigOf(side, 'gated'))).toEqual(config)
  },
}

/** Sends the first heartbeat of a group that the broker coordinates, and returns the error code. */
function join(url: string | undefined): Promise<number> {
  return withSide(url, async side => {
    for (let n = 0; ; n++) {
      const key = `gated-${n}`
      const { port } = await side.prepare(findCoordinator, { key, keyType: 0 }, 3)
      if (port !== Number(new URL(url as string).port)) continue
      const beat = shareBeatOf(key, shareMemberId(1), 0, ['in'])
      return (await side.prepare(shareGroupHeartbeat, beat, 1)).errorCode
    }
  })
}

export const shareConsumers = {
  async expectClosed([upgraded]: readonly string[]): Promise<void> {
    expect([kafkaError.unsupportedVersion, kafkaError.coordinatorNotAvailable]).toContain(
      await join(upgraded),
    )
  },
  async expectOpen([url]: readonly string[]): Promise<void> {
    await expect.poll(() => join(url)).toBe(0)
  },
}
