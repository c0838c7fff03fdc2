// What feature level 18 adds to consumer groups, for rolling-upgrade.long.test.ts.

import { expect } from 'vitest'
import type { GroupDescription } from '../../../client/index.ts'
import { connected } from '../../support/broker/core/snapshot/dump.ts'

const group = 'Größe 订单'
const reset = (url = ''): Promise<unknown> =>
  connected(url, client => client.call('resetOffsets', { group, topics: ['in'], to: 'beginning' }))

/** Joins a group. @returns the host of the member */
function hostOfMember(url = ''): Promise<unknown> {
  return connected(url, async connection => {
    const member = { group: 'hosts', memberId: 'one' }
    await connection.call('joinGroup', { ...member, topics: ['in'] })
    const described = await connection.call('describeGroup', { group: member.group })
    await connection.call('leaveGroup', member)
    return (described as unknown as GroupDescription).members[0]?.host
  })
}

export const groupGate = {
  async expectClosed([upgraded, , old]: readonly string[]): Promise<void> {
    await expect(reset(upgraded)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
    await expect(reset(old)).rejects.toMatchObject({ code: 'INVALID_GROUP' })
    expect(await hostOfMember(upgraded)).toBeNull()
  },
  async expectOpen(urls: readonly string[]): Promise<void> {
    for (const url of urls) {
      await expect.poll(() => reset(url)).toMatchObject({ group })
      expect(await hostOfMember(url)).toBe('127.0.0.1')
    }
  },
}
