// The procedures of the cluster's guide and reference, with real processes and a writer. Each runs once for each step
// and each node that the step depends on, which is killed during that step and restarted as by a service manager. The
// operator repeats a command that has failed.

import { setTimeout as sleep } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { OperatedNodes, type Service } from '../../support/broker/cluster/operated-nodes.ts'

interface Step {
  readonly name: string
  /** The nodes to kill, each in a run of its own. A name with `!` also loses its directory. */
  readonly victims: readonly string[]
  /** @returns false if it must be repeated */
  readonly run: (nodes: OperatedNodes) => Promise<boolean>
}

interface Procedure {
  readonly prepare: (nodes: OperatedNodes) => Promise<unknown>
  readonly steps: readonly Step[]
  /** The nodes at the end. */
  readonly members: readonly string[]
  readonly mayLoseRecords?: true
}

const three = ['n1', 'n2', 'n3']
const four = [...three, 'n4']
/** A command has sent its request by then, on an idle machine. */
const killDelayMs = 400
const attemptsMax = 20

const command = (through: readonly string[], victims: readonly string[], line: string): Step => ({
  name: line,
  victims,
  run: async nodes => {
    const args = line.replace('PEER-URL', nodes.peerUrl(line.split(' ')[2] ?? '')).split(' ')
    const { code, stderr } = await nodes.cli(through, ...args)
    // An earlier attempt has taken effect.
    return code === 0 || /NODE_EXISTS|UNKNOWN_NODE/.test(stderr)
  },
})

/** The step ends once the process has reached another node, or has exited. */
const start = (node: string, victims: readonly string[], service?: Service): Step => ({
  name: `start ${node} ${service?.flags?.join(' ') ?? ''}`.trim(),
  victims,
  run: async nodes => {
    const started = nodes.start(node, service)
    await Promise.allSettled([started.until((_, log) => /node connected|cannot reach/.test(log))])
    return true
  },
})

const stop = (node: string, victims: readonly string[]): Step => ({
  name: `stop ${node}`,
  victims,
  run: nodes => nodes.stop(node, 'SIGTERM').then(() => true),
})

const joining = (peers: readonly string[]): Service => ({ peers, flags: ['--join'] })
const assuming: Service = { peers: three, flags: ['--assume-loss'] }

const procedures: Readonly<Record<string, Procedure>> = {
  'replacing a lost node': {
    prepare: nodes => nodes.found(three),
    steps: [
      { name: 'lose n2', victims: [], run: nodes => nodes.stop('n2').then(() => true) },
      command(['n1', 'n3'], ['n1'], 'cluster add n4 PEER-URL'),
      start('n4', ['n4!', 'n3'], joining(four)),
      command(['n4'], ['n4!'], 'health --wait 30 --serving'),
      command(['n1', 'n3'], ['n1', 'n4!'], 'cluster remove n2'),
      command(['n4'], ['n3'], 'health --wait 120'),
    ],
    members: ['n1', 'n3', 'n4'],
  },
  'a rolling restart': {
    prepare: nodes => nodes.found(three),
    steps: [
      stop('n1', ['n2']),
      start('n1', ['n1']),
      command(three, ['n3'], 'health --wait 60'),
      stop('n2', []),
      start('n2', []),
    ],
    members: three,
  },
  'removing a running node': {
    prepare: nodes => nodes.found(four),
    steps: [command(['n1', 'n3'], ['n1', 'n3'], 'cluster remove n2')],
    members: ['n1', 'n3', 'n4'],
  },
  'growing from one broker': {
    prepare: async nodes => {
      await nodes.start('n1').until(ready => ready !== '')
    },
    steps: [
      stop('n1', []),
      {
        name: 'start n1 alone',
        victims: ['n1'],
        run: async nodes => nodes.start('n1', { peers: ['n1'] }) !== undefined,
      },
      command(['n1'], ['n1'], 'cluster add n2 PEER-URL'),
      start('n2', ['n2!'], joining(['n1', 'n2'])),
      command(['n2'], ['n2!', 'n1'], 'health --wait 30 --serving'),
      command(['n1'], [], 'cluster add n3 PEER-URL'),
      start('n3', ['n3!'], joining(three)),
    ],
    members: three,
  },
  'recovering two of three directories': {
    prepare: nodes => nodes.found(three),
    steps: [
      {
        name: 'lose n2 and n3, and restore n2',
        victims: [],
        run: async nodes => {
          const backup = await nodes.backUp('n2')
          await nodes.expectHealthy(three)
          await Promise.all([nodes.stop('n1'), nodes.wipe('n2', backup), nodes.wipe('n3')])
          return true
        },
      },
      start('n1', [], assuming),
      start('n2', ['n2'], assuming),
      command(['n1'], ['n1'], 'health --wait 60 --serving'),
      start('n3', ['n3!'], joining(three)),
    ],
    members: three,
    mayLoseRecords: true,
  },
}

async function runStep(nodes: OperatedNodes, step: Step, victim?: string): Promise<void> {
  const running = step.run(nodes)
  if (victim !== undefined) {
    const node = victim.replace('!', '')
    await (step.name.startsWith('start') ? running : undefined)
    await sleep(killDelayMs)
    await (victim === node ? nodes.stop(node) : nodes.wipe(node))
    nodes.start(node)
  }
  for (let attempt = 1, isDone = await running; !isDone; attempt++) {
    expect(attempt, `attempts of "${step.name}"`).toBeLessThan(attemptsMax)
    await sleep(1000)
    isDone = await step.run(nodes)
  }
}

describe.each(Object.entries(procedures))(
  '%s',
  (_, { prepare, steps, members, mayLoseRecords }) => {
    const kills = steps.flatMap(step =>
      step.victims.map(victim => [victim, step.name, step] as const),
    )
    it.each(kills)(
      'ends ok if %s is killed during: %s',
      { timeout: 240_000 },
      async (victim, _name, at) => {
        const nodes = await OperatedNodes.prepare()
        await prepare(nodes)
        const first = await nodes.write('n1', 'first')
        const stopWriting = await nodes.keepWriting(members)
        for (const step of steps) await runStep(nodes, step, step === at ? victim : undefined)
        await nodes.expectHealthy(members)
        const acks = await stopWriting()
        const last = await nodes.write(members.at(-1) as string, 'last')
        expect(last > 2 ** 32).toBe(mayLoseRecords === true)
        for (const node of members) {
          const stored = await nodes.read(node)
          const values = new Set(stored.values())
          const wrong = [...acks, ['first', first] as const].filter(([value, offset]) =>
            stored.has(value)
              ? stored.get(value) !== offset
              : !mayLoseRecords || values.has(offset),
          )
          expect(wrong).toEqual([])
        }
      },
    )
  },
)
