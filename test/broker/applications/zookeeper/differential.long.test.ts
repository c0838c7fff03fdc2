// Sends the same random steps to real ZooKeeper and to Logloom, and compares what each session receives after each
// step. The broker restarts now and then, so that its nodes and sessions come from the store and not from a cache.
// LOGLOOM_TEST_SEQUENCES sets the number of sequences.

import { expect, it, onTestFinished, vi } from 'vitest'
import { freePort } from '../../../harness/free-port.ts'
import { backendProgram } from '../../../harness/installed.ts'
import { startZooKeeper } from '../../../support/backends/zookeeper-server.ts'
import {
  named,
  RequestGenerator,
  toJson,
} from '../../../support/broker/applications/zookeeper/request-generator.ts'
import { storedBroker } from '../../../support/broker/data-copies.ts'
import { FuzzRandom } from '../../../support/fuzz/random.ts'
import { testSeed } from '../../../support/seed.ts'
import { ObservedServer, type Step } from './observed-server.ts'

const sequences = Number(process.env['LOGLOOM_TEST_SEQUENCES'] ?? 20)
const stepsPerSequence = 150
const sessions = [0, 1, 2]
/** The servers would delete empty containers at different moments. */
const containerCheckMs = 3_600_000

/** A run must see all of these, or the generator has stopped reaching them. */
const outcomes =
  `NoNode NodeExists NotEmpty BadVersion BadArguments NoChildrenForEphemerals NoAuth InvalidACL NoWatcher
  RuntimeInconsistency NodeCreated NodeDeleted NodeDataChanged NodeChildrenChanged`.split(/\s+/)

/** Yields the steps of one sequence, and is sent what ZooKeeper's sessions received. */
function* sequence(
  random: FuzzRandom,
  base: string,
  restarts: boolean,
): Generator<Step, void, readonly string[]> {
  const requests = new RequestGenerator(random, base)
  const disconnected = new Set<number>()
  function* resume(session: number): Generator<Step, void, readonly string[]> {
    if (!disconnected.delete(session)) return
    yield {
      kind: 'resume',
      session,
      watches: requests.watchLists(),
      withPersistent: random.oneIn(2),
    }
  }
  for (const session of sessions) yield { kind: 'connect', session }
  yield { kind: 'send', session: 0, requests: [named('create', base)] }
  for (let n = 0; n < stepsPerSequence; n++) {
    if (restarts && n === stepsPerSequence / 2) {
      for (const session of sessions) {
        yield { kind: 'disconnect', session }
        disconnected.add(session)
      }
      yield { kind: 'restart', session: 0 }
    }
    const session = random.pick(sessions)
    if (disconnected.has(session)) {
      if (random.oneIn(3)) yield* resume(session)
    } else if (random.oneIn(40)) {
      yield { kind: 'disconnect', session }
      disconnected.add(session)
    } else if (random.oneIn(60)) {
      yield { kind: 'close', session }
      yield { kind: 'connect', session }
    } else if (random.oneIn(20)) {
      const lines = yield { kind: 'send', session, requests: [requests.auth()] }
      if (lines.includes(`session ${session}: AuthFailed`)) disconnected.add(session)
      else yield { kind: 'send', session, requests: [named('whoAmI')] }
    } else {
      const length = random.oneIn(10) ? 2 + random.below(5) : 1
      const batch = Array.from({ length }, () => requests.next())
      // ZooKeeper checks writes against the old ACL until a setAcl has committed, so nothing is pipelined after one.
      batch.length = batch.findIndex(({ name }) => name === 'setAcl') + 1 || length
      const lines = yield { kind: 'send', session, requests: batch }
      for (const [, path] of lines
        .join('\n')
        .matchAll(/(?:Ok |"path":|"value":)("\/(?:[^"\\]|\\.)+")/g))
        if (batch.every(({ name }) => name !== 'sync'))
          requests.created.push(JSON.parse(path as string) as string)
    }
  }
  for (const session of sessions) {
    yield* resume(session)
    yield { kind: 'close', session }
  }
}

function describeStep(step: Step): string {
  const what =
    step.kind === 'send'
      ? step.requests.map(({ text }) => text).join('; ')
      : `${step.kind} ${step.kind === 'resume' ? toJson(step) : ''}`
  return `session ${step.session}: ${what}`
}

it.skipIf('skip' in backendProgram('zookeeper'))(
  'responds and sends watch events as ZooKeeper does',
  async ({ annotate }) => {
    vi.stubEnv('JAVA_TOOL_OPTIONS', `-Dznode.container.checkIntervalMs=${containerCheckMs}`)
    const real = await startZooKeeper()
    onTestFinished(() => real.close())
    const settings = {
      zookeeperPort: await freePort(),
      zookeeperContainerCheckMs: containerCheckMs,
    }
    let broker = await storedBroker({ settings })
    const zookeeper = new ObservedServer(Number(real.hosts[0]?.split(':')[1]))
    const logloom = new ObservedServer(settings.zookeeperPort, async () => {
      await broker.close()
      broker = await storedBroker({ data: broker.data, settings })
    })
    onTestFinished(async () => void (await Promise.all([zookeeper.close(), logloom.close()])))

    const random = new FuzzRandom(testSeed)
    const unseen = new Set(outcomes)
    let compared = 0
    for (let n = 0; n < sequences; n++) {
      const history: string[] = []
      const steps = sequence(random, `/s${n}`, n % 5 === 0)
      for (let next = steps.next([]); next.done !== true; compared++) {
        history.push(describeStep(next.value))
        const [expected, actual] = await Promise.all([
          zookeeper.run(next.value),
          logloom.run(next.value),
        ])
        if (toJson(actual) !== toJson(expected))
          expect(actual, `seed ${testSeed}, after:\n${history.join('\n')}\n`).toEqual(expected)
        for (const outcome of unseen)
          if (expected.some(line => line.includes(outcome))) unseen.delete(outcome)
        next = steps.next(expected)
      }
    }
    expect([...unseen]).toEqual([])
    await annotate(`${compared} steps had equal results`)
  },
  120_000 + sequences * 10_000,
)
