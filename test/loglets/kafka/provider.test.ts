// Topics as loglets: their lifecycle and settings, and the requests that appends and reads cost.

import { describe, expect, it } from 'vitest'
import {
  appendMany,
  entryOf,
  expectEntries,
  failureOf,
  range,
} from '../../../loglets/conformance/suite.ts'
import { position } from '../../../loglets/contract.ts'
import { parseKafkaAddress } from '../../../loglets/kafka/address.ts'
import { MemoryMetaStore } from '../../../loglets/metastore/memory.ts'
import { LogletRegistry } from '../../../loglets/registry.ts'
import { VirtualLog } from '../../../loglets/virtual-log/virtual-log.ts'
import { FakePartition } from '../../support/loglets/kafka/fake-partition.ts'
import { paramsOf } from '../../support/loglets/kafka/fixture.ts'
import { address, simulate } from './simulate.ts'

const params = paramsOf(address)

it.each([
  ['k', 'topic prefix'],
  ['k/a/b', 'topic prefix'],
  ['k/a?replicas=0', 'replicas=0: use 1 to 9'],
  ['k/a?partitions=65', 'partitions=65: use 1 to 64'],
  ['k/a?tls=1', 'use tls=true'],
  ['k/a?sasl=gssapi', 'plain, scram-sha-256, scram-sha-512'],
  ['k/a?password=x', 'must not contain password'],
  ['user:x@k/a', 'must not contain a user or password'],
])('rejects the address %s', (text, message) => {
  expect(() => parseKafkaAddress(text)).toThrow(message)
})

describe('a topic', () => {
  it('has a stripe per Kafka node, if it is a whole segment', () =>
    simulate(async ({ provider }) => {
      expect((await provider().create('000001-ab', params)).stripeCount).toBe(3)
      for (const id of ['000002-ab.0', 'owner-log-1', 'checkpoint-1-ab'])
        expect((await provider().create(id, params)).stripeCount).toBeUndefined()
    }))

  it('has one stripe for a checkpoint or a marker, even with `partitions`', () =>
    simulate(async ({ kafka, provider }) => {
      for (const id of ['000001-ab', 'owner-log-1', 'checkpoint-1-ab'])
        await provider().create(id, paramsOf(`${address}?partitions=8`))
      expect([...kafka.topics.values()].map(each => each.partitions.length)).toEqual([9, 2, 2])
    }))

  it.each([0, 1, 2])(
    'is created and deleted in ZooKeeper mode, where node %i is the controller',
    id =>
      simulate(async ({ kafka, provider }) => {
        kafka.controllerId = id
        const bootstrap = paramsOf('k0-service/log')
        await provider().prove(bootstrap)
        await provider().create('000001-ab', bootstrap)
        await provider().remove('000001-ab', bootstrap)
        expect(kafka.topics.size).toBe(0)
      }),
  )

  it('is missing on another Kafka cluster, which the error names', () =>
    simulate(async ({ kafka, provider, clock, random }) => {
      const options = {
        clock,
        random,
        metaStore: new MemoryMetaStore(),
        initialSpec: `kafka://${address}`,
      }
      const open = () => VirtualLog.open({ ...options, registry: new LogletRegistry([provider()]) })
      await (await open()).close()
      kafka.topics.clear()
      kafka.clusterId = 'second'
      await expect(open()).rejects.toThrow(
        /cluster id second instead of first.*keep the data directory/,
      )
    }))

  it('is not created on a cluster that cannot delete it', () =>
    simulate(async ({ kafka, provider }) => {
      kafka.canDeleteTopics = false
      const { message } = await failureOf(provider().prove(params))
      expect(message).toContain('set delete.topic.enable=true')
    }))

  it('is listed under its prefix until it is removed, and leaves no connection behind', () =>
    simulate(async ({ kafka, provider }) => {
      const own = provider()
      await appendMany(await own.create('a', params), 3)
      await own.create('b', paramsOf(`${address}2`))
      expect(await own.list(params)).toEqual(['a'])
      await own.remove('a', params)
      await own.remove('a', params)
      expect([...kafka.topics.keys()]).toEqual(['log2.b'])
      await own.close()
      expect(kafka.openConnections).toBe(0)
    }))

  it('is created by exactly one of several processes', () =>
    simulate(async ({ create }) => {
      const results = await Promise.allSettled(range(0, 4).map(() => create()))
      const codes = results.map(each =>
        each.status === 'fulfilled' ? 'created' : each.reason.code,
      )
      expect(codes.map(String).sort()).toEqual([...Array(3).fill('LOGLET_EXISTS'), 'created'])
    }))

  it('is found although a node does not know it yet', () =>
    simulate(async ({ kafka, provider, open }) => {
      kafka.fail(0, 'isolated')
      await appendMany(await provider().create('a', params), 3)
      await expectEntries(await open(), 0, [0, 1, 2])
    }))

  it.each([0, 1, 2])(
    'is created, written and removed without delay while node %i is isolated',
    node =>
      simulate(async ({ kafka, clock, provider }) => {
        kafka.fail(node, 'isolated')
        await clock.sleep(1)
        const own = provider()
        await own.prove(params)
        await (await own.create('a', params)).append(entryOf(0))
        await own.remove('a', params)
        expect([kafka.topics.size, clock.now() < 3000]).toEqual([0, true])
      }),
  )

  it('is lost once it was deleted and created again', () =>
    simulate(async ({ kafka, create, open }) => {
      const loglet = await create()
      const { configs = new Map() } = kafka.topics.get('log.a') ?? {}
      const partitions = range(0, 2).map(() => new FakePartition([0, 1, 2]))
      kafka.topics.set('log.a', { id: 'another', configs, partitions })
      for (const call of [() => loglet.checkTail(), open])
        expect(await failureOf(call())).toMatchObject({
          code: 'LOGLET_LOST',
          message: expect.stringContaining('deleted and created again'),
        })
    }))

  it('keeps its layout when someone adds partitions', () =>
    simulate(async ({ kafka, create, open }) => {
      await appendMany(await create(2), 5)
      kafka.topics.get('log.a')?.partitions.push(new FakePartition([0, 1, 2]))
      await expectEntries(await open(), 0, range(0, 5))
    }))
})

describe('an unsafe setting', () => {
  it.each([
    ['min.insync.replicas', '1', '2'],
    ['unclean.leader.election.enable', 'true', 'false'],
    ['retention.ms', '604800000', '-1'],
    ['retention.bytes', '1000000', '-1'],
    ['cleanup.policy', 'compact,delete', 'delete'],
    ['message.timestamp.type', 'LogAppendTime', 'CreateTime'],
    ['message.timestamp.after.max.ms', '3600000', '9223372036854775807'],
    ['compression.type', 'gzip', 'producer'],
    ['max.message.bytes', '1048588', '17825792'],
  ])('%s=%s that Kafka enforces is rejected before anything is written', (name, value, safe) =>
    simulate(async ({ kafka, provider }) => {
      kafka.forcedConfigs.set(name, value)
      expect((await failureOf(provider().prove(params))).message).toContain(`set ${name}=${safe}`)
      expect(kafka.topics.size).toBe(0)
    }),
  )

  it('is reported while it lasts, on closed topics too, but not on those of other applications', () =>
    simulate(async ({ kafka, clock, provider }) => {
      const ids = ['000001-ab', 'events', 'staging.000001-ab']
      for (const id of ids) await (await provider().create(id, params)).close()
      const own = provider()
      await own.create('b', params)
      const problemsWith = async (value: string) => {
        for (const id of ids) kafka.topics.get(`log.${id}`)?.configs.set('retention.ms', value)
        await clock.sleep(31_000)
        return own.clients[0]?.audit.problems
      }
      expect(await problemsWith('-1')).toEqual([])
      expect(await problemsWith('1000')).toEqual([
        'set retention.ms=-1 on the Kafka topic log.000001-ab: with 1000, Kafka deletes live records',
      ])
      expect(await problemsWith('-1')).toEqual([])
    }))

  it('fails a seal that had no effect, which then reads as a filler', () =>
    simulate(async ({ kafka, create }) => {
      const loglet = await create()
      kafka.topics.get('log.a')?.configs.set('message.timestamp.type', 'LogAppendTime')
      expect((await failureOf(loglet.seal())).message).toContain(
        'message.timestamp.type=CreateTime',
      )
      expect(await loglet.readNext(position(0), position(1), 100)).toMatchObject([
        { gap: 'filler' },
      ])
    }))
})

describe('requests', () => {
  it('of a single writer are one per batch, and it does not download its own entries', () =>
    simulate(async ({ kafka, clock, create }) => {
      const loglet = await create()
      await loglet.append(entryOf(0))
      await clock.sleep(10)
      kafka.requests.length = 0
      loglet.waitTail(position(1000)).catch(() => {})
      for (const n of range(0, 20)) await appendMany(loglet, 5, n)
      expect(kafka.requests).toEqual(Array(20).fill('Produce'))
    }))

  it('of alternating writers pipeline the search for the seal instead of checking the tail', () =>
    simulate(async ({ kafka, clock, create, open }) => {
      const handles = [await create(), await open()]
      const alternate = async (rounds: number): Promise<void> => {
        for (const n of range(0, rounds)) for (const each of handles) await each.append(entryOf(n))
      }
      await alternate(2)
      await clock.sleep(10)
      kafka.requests.length = 0
      await alternate(5)
      expect(kafka.requests).toEqual(range(0, 10).flatMap(() => ['Produce', 'ListOffsets']))
    }))

  it('are not needed to read what a long poll has returned', () =>
    simulate(async ({ kafka, create, open }) => {
      const [writer, reader] = [await create(), await open()]
      await reader.checkTail()
      await Promise.all([reader.waitTail(position(0)), appendMany(writer, 10)])
      kafka.requests.length = 0
      await expectEntries(reader, 0, range(0, 10))
      expect(kafka.requests).not.toContain('Fetch')
    }))

  it('for slices cover neighbors together, and skip what lies between distant ones', () =>
    simulate(async ({ kafka, create, open }) => {
      const writer = await create()
      for (const n of range(0, 200)) await writer.append(entryOf(n, 10_000))
      const read = async (positions: readonly number[]): Promise<[number, number]> => {
        const reader = await open()
        await reader.readNext(position(199), position(200), 1)
        kafka.requests.length = 0
        kafka.fetchedBytes = 0
        await reader.readSlices(
          positions.map(at => ({ position: position(at), start: 5, length: 9 })),
        )
        return [
          kafka.requests.filter(name => name === 'Fetch').length,
          Math.round(kafka.fetchedBytes / 10_080),
        ]
      }
      expect(await read(range(0, 100))).toEqual([1, 100])
      expect(await read([0, 50, 100])).toEqual([3, 3])
    }))
})
