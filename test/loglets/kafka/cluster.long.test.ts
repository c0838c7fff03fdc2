// The `kafka://` loglet on three real nodes: conformance, and handles that still trust a deposed leader.

import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'
import { runLogletConformance } from '../../../loglets/conformance/index.ts'
import { entryOf, expectEntries } from '../../../loglets/conformance/suite.ts'
import { type Loglet, position } from '../../../loglets/contract.ts'
import { connectKafka } from '../../../loglets/kafka/connection.ts'
import { backendProgram } from '../../harness/installed.ts'
import { KafkaServers } from '../../support/backends/kafka-server.ts'
import { kafkaFixture } from '../../support/loglets/kafka/fixture.ts'

describe.skipIf('skip' in backendProgram('kafka'))('on three Kafka nodes', () => {
  let servers: KafkaServers
  beforeAll(async () => {
    servers = await KafkaServers.start({ nodes: 3 })
  })
  afterAll(() => servers.close())

  const fixtureOf = (path: string) =>
    kafkaFixture(() => `${servers.hosts.join()}/${path}`, { connect: connectKafka })

  runLogletConformance('kafka', fixtureOf('conformance'), { describe, it })

  it.each(['isolated', 'paused'] as const)(
    'does not trust a leader that was deposed while %s',
    async how => {
      const { create, openAnother, cleanup } = await fixtureOf(`${how}?partitions=1`)()
      onTestFinished(cleanup)
      const id = '000000-abcdef'
      const writer = await create(id)
      await writer.append(entryOf(0))
      // Each of these handles has talked to the old leader, and makes only one call after the election.
      const openIdle = async (): Promise<Loglet> => {
        const handle = await (openAnother as NonNullable<typeof openAnother>)(writer)
        await handle.checkTail()
        return handle
      }
      const [checker, appender, trimmer, waiter] = await Promise.all([
        openIdle(),
        openIdle(),
        openIdle(),
        openIdle(),
      ])
      const waiting = waiter.waitTail(position(1))
      await servers.inSync()
      const old = await servers.leader(`${how}.${id}`)
      const repair = (): void => {
        servers.heal()
        servers.resume(old)
      }
      onTestFinished(repair)

      if (how === 'isolated') servers.isolate(old)
      else servers.pause(old)
      await servers.leader(`${how}.${id}`)
      expect(await writer.append(entryOf(1))).toBe(1)
      await writer.append(entryOf(2))
      await writer.seal()

      const calls = Promise.all([
        expect(checker.checkTail()).resolves.toEqual({ tail: 3, sealed: true }),
        expect(appender.append(entryOf(3))).rejects.toMatchObject({ code: 'LOGLET_SEALED' }),
        expect(trimmer.prefixTrim(position(2))).resolves.toBe(2),
        waiting,
      ])
      // The requests that wait in its sockets get stale responses.
      servers.resume(old)
      await calls
      await expectEntries(checker, 2, [2])
    },
  )
})
