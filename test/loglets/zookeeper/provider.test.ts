// The provider's addresses, probes and sessions, on a simulated ensemble.

import { describe, expect, it } from 'vitest'
import { LogletExistsError, LogletSpecError, position } from '../../../loglets/contract.ts'
import { ZooKeeperLogletProvider } from '../../../loglets/zookeeper/zookeeper-provider.ts'
import type { SimConnection } from '../../simulation/sim-zookeeper.ts'
import { entryOf, id, inWorld, params } from '../../support/loglets/zookeeper/sim-loglets.ts'

describe('the zookeeper provider', () => {
  it('opens one session per address, and closes it with the last loglet', () =>
    inWorld(1, async ({ world, ensemble, clock }) => {
      const open = new Set<SimConnection>()
      const provider = new ZooKeeperLogletProvider({
        connect: () => {
          const connection = ensemble.connect()
          open.add(connection)
          return Object.assign(connection, { close: async () => void open.delete(connection) })
        },
        clock,
        random: world.rng,
      })
      const first = await provider.create(id, params)
      const second = await provider.create('000002-abcdef', params)
      const other = await provider.create(id, { ...params, address: 'zk1/elsewhere' })
      expect(open.size).toBe(2)
      await provider.prove(params)
      await first.close()
      await first.close()
      expect(open.size).toBe(2)
      await second.append(entryOf('a'))
      await second.close()
      expect(open.size).toBe(1)
      await provider.close()
      expect(open.size).toBe(0)
      await other.close()
    }))

  it('creates the path during its probe and leaves nothing else behind', () =>
    inWorld(2, async ({ ensemble, provider }) => {
      await provider().prove(params)
      expect(ensemble.paths).toEqual(['/', '/logs', '/logs/test'])
    }))

  it('reports unreachable servers within seconds', () =>
    inWorld(3, async ({ ensemble, clock, provider }) => {
      ensemble.elect(60_000)
      const since = clock.now()
      await expect(provider().prove(params)).rejects.toThrow(/zk1:2181, ?zk2:2181/)
      expect(clock.now() - since).toBeLessThan(5000)
    }))

  it('does not create a loglet twice', () =>
    inWorld(4, async ({ provider }) => {
      const loglet = await provider().create(id, params)
      await loglet.append(entryOf('a'))
      await expect(provider().create(id, params)).rejects.toBeInstanceOf(LogletExistsError)
      expect((await loglet.checkTail()).tail).toBe(1)
    }))

  it('wakes the waiters of a removed loglet', () =>
    inWorld(5, async ({ ensemble, clock, provider }) => {
      const loglet = await provider().create(id, params)
      const waiting = loglet.waitTail(position(0))
      await clock.sleep(1000)
      await ensemble.connect().multi([{ type: 'delete', path: `/logs/test/${id}/open` }])
      await provider().remove(id, params)
      expect((await waiting).sealed).toBe(true)
    }))

  it.each([
    ['zk1:99999/logs', 'not a valid host'],
    ['user:secret@zk1/logs', 'must not contain a user or password'],
    ['zk1/logs?password=x', 'must not contain password'],
    ['zk1/logs?timeout=5', 'tls'],
    ['zk1/logs?tls=yes', 'tls=true'],
    ['', 'a host is missing'],
  ])('rejects the address %j', (address, why) =>
    inWorld(6, async ({ provider }) => {
      const check = (): void => provider().validate({ ...params, address })
      expect(check).toThrow(LogletSpecError)
      expect(check).toThrow(why)
    }),
  )
})
