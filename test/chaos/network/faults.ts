// The faults of a trial. Unless its description says otherwise, a fault never heals.

import { setTimeout as sleep } from 'node:timers/promises'
import { peerPort } from '../../harness/lab/lab-cluster.ts'
import type { LabNetwork, PacketFilter } from '../../harness/lab/lab-network.ts'
import type { System } from './system.ts'

export interface FaultContext {
  readonly network: LabNetwork
  readonly system: System
  readonly victim: string
  /** A healthy node, which is not the only leader. */
  readonly neighbor: string
}

export interface Fault {
  readonly description: string
  /** For how long the trial continues after `inject`. */
  readonly seconds: number
  /** Default: 200. */
  readonly recordBytes?: number
  /** Writes per client before the trial. A latency is comparable only after the JIT compiler has warmed up. */
  readonly warmUpWrites?: number
  readonly inject: (context: FaultContext) => unknown
}

export const fullLinkBytesPerSecond = 1_000_000

const table = {
  dead: {
    description: 'its process is killed',
    seconds: 12,
    inject: kill,
  },
  silent: {
    description: 'no packet reaches or leaves its host',
    seconds: 12,
    inject: ({ network, victim }) => network.silence(victim),
  },
  inbound: {
    description: 'packets from its peers are dropped',
    seconds: 12,
    inject: ({ network, victim }) => network.drop([{ to: victim }]),
  },
  outbound: {
    description: 'packets to its peers are dropped',
    seconds: 12,
    inject: ({ network, victim }) => network.drop([{ from: victim }]),
  },
  firewall: {
    description: 'its peer port is blocked, but it can connect to its peers',
    seconds: 12,
    inject: ({ network, victim }) => network.drop([{ to: victim, match: `tcp dport ${peerPort}` }]),
  },
  'no-dial': {
    description: 'after 4 s of isolation, it accepts connections but cannot open any',
    seconds: 12,
    inject: async ({ network, victim }) => {
      network.drop(bothWays(victim))
      await sleep(4000)
      network.drop([{ from: victim, match: 'tcp flags & (syn | ack) == syn' }])
    },
  },
  mtu: {
    description: 'its peer link drops packets of more than 1,400 bytes',
    seconds: 15,
    recordBytes: 4000,
    inject: ({ network, victim }) => network.drop(bothWays(victim, 'ip length > 1400')),
  },
  'dropped-flow': {
    description: "the packets of one peer's data connection to it are dropped",
    seconds: 12,
    recordBytes: 4000,
    inject: ({ network, victim, neighbor }) => {
      const port = network.busiestLocalPort(neighbor, victim, peerPort)
      network.drop([
        { from: neighbor, to: victim, match: `tcp sport ${port}` },
        { from: victim, to: neighbor, match: `tcp dport ${port}` },
      ])
    },
  },
  lossy: {
    description: 'its peer link drops 20% of the packets',
    seconds: 20,
    inject: ({ network, victim }) => network.drop(bothWays(victim, 'numgen random mod 5 == 0')),
  },
  slow: {
    description: 'its peer link has 400 ms of delay each way',
    seconds: 20,
    warmUpWrites: 150,
    inject: ({ network, victim }) => network.delay(victim, 400),
  },
  starved: {
    description: 'its peer link carries 40 kB/s',
    seconds: 30,
    recordBytes: 4000,
    inject: ({ network, victim }) => network.limit(victim, 40_000),
  },
  returns: {
    description: 'it returns after 6 s of isolation',
    seconds: 10,
    inject: context => isolateFor(6000, context),
  },
  'returns-and-dies': {
    description: 'after 5 s of isolation, it reaches one peer for 4 s, and is then killed',
    seconds: 12,
    inject: async context => {
      const { network, victim, neighbor } = context
      network.drop(bothWays(victim))
      await sleep(5000)
      const others = network.hosts.filter(host => host !== neighbor)
      network.drop(
        others.flatMap(host => [
          { from: host, to: victim },
          { from: victim, to: host },
        ]),
      )
      await sleep(4000)
      await kill(context)
    },
  },
  flaps: {
    description: 'five times, it is isolated for 5 s and then connected for 8 s',
    seconds: 8,
    inject: async context => {
      for (let flap = 0; flap < 5; flap++) {
        if (flap > 0) await sleep(8000)
        await isolateFor(5000, context)
      }
    },
  },
  'full-links': {
    description: 'all peer links carry 1 MB/s, and a writer on each node keeps 512 kB in flight',
    seconds: 40,
    inject: ({ network }) => {
      for (const host of network.hosts) network.limit(host, fullLinkBytesPerSecond)
    },
  },
} satisfies Record<string, Fault>

export type FaultName = keyof typeof table
export const faults: Readonly<Record<FaultName, Fault>> = table

/** Whether it affects all nodes alike, so that none is at fault. */
export function isOverload(name: FaultName): boolean {
  return name === 'full-links'
}

function bothWays(host: string, match = ''): readonly PacketFilter[] {
  return [
    { from: host, match },
    { to: host, match },
  ]
}

async function isolateFor(ms: number, { network, victim }: FaultContext): Promise<void> {
  network.drop(bothWays(victim))
  await sleep(ms)
  network.drop([])
}

async function kill({ system, victim }: FaultContext): Promise<void> {
  await system.processes.get(victim)?.stop('SIGKILL')
}
