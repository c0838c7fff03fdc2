// `native,on=LABEL` needs feature level 28, while racks can be set during the upgrade; for rolling-upgrade.ts.

import { expect } from 'vitest'
import { withClient } from '../../support/broker/cluster/storage-brokers.ts'
import { readStoredChain } from './operations-gates.ts'

const spec = 'native,on=log'

/** The flags that node `i` gets when it is upgraded. */
export const topologyArgs = (i: number): readonly string[] => [
  '--rack',
  `r${i + 1}`,
  '--label',
  'log',
]

const switchLog = (url: string, to: string): Promise<unknown> =>
  withClient({ url }, client => client.admin().switchLog(to))

/** `data` is the first node's data directory. */
export function placementGate(data: string) {
  const storedRacks = (): readonly string[] => {
    const { topology = [] } = readStoredChain(data) as { topology?: readonly { rack: string }[] }
    return topology.map(({ rack }) => rack).sort()
  }
  const openSpec = (): string | undefined =>
    (readStoredChain(data)['segments'] as readonly { spec: string }[]).at(-1)?.spec
  return {
    async expectClosed([upgraded = '', , old = '']: readonly string[]): Promise<void> {
      await expect(switchLog(upgraded, spec)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' })
      await expect(switchLog(old, spec)).rejects.toMatchObject({ code: 'INVALID_SPEC' })
      await expect.poll(storedRacks).toEqual(['r1', 'r2'])
      // The earlier release reads a chain with racks, and changes it.
      await switchLog(old, 'native,replicas=3')
      await expect.poll(openSpec).toBe('native,replicas=3')
      expect(storedRacks()).toEqual(['r1', 'r2'])
    },

    async expectOpen([first = '']: readonly string[]): Promise<void> {
      await expect.poll(() => switchLog(first, spec)).toMatchObject({ opened: { spec } })
      await expect.poll(storedRacks).toEqual(['r1', 'r2', 'r3'])
    },
  }
}
