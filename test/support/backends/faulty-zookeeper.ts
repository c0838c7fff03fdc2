// A three-server ZooKeeper ensemble with injectable faults.

import { nodeClock, nodeRandom } from '../../../loglets/ports/node-clock.ts'
import { openZooKeeper } from '../../../loglets/zookeeper/session.ts'
import type { FaultyBackend } from './faulty-backend.ts'
import { startZooKeeper } from './zookeeper-server.ts'

/** Longer than the broker's session timeout. */
const expiryMs = 12_000

export async function faultyZooKeeper(): Promise<FaultyBackend> {
  const servers = await startZooKeeper({ servers: 3, enforceQuota: true })
  const operator = openZooKeeper({ hosts: servers.hosts, clock: nodeClock, random: nodeRandom })
  const all = [...servers.hosts.keys()]
  let struck = 0
  return {
    specOf: path => `zookeeper://${servers.hosts.join(',')}/${path}`,
    faults: [
      {
        name: 'leader killed',
        ms: 2000,
        isReported: false,
        begin: async () => {
          struck = await servers.leader()
          await servers.kill(struck)
        },
        end: () => servers.restart(struck),
      },
      {
        name: 'follower cut off',
        ms: 4000,
        isReported: false,
        begin: async () => {
          struck = ((await servers.leader()) + 1) % all.length
          servers.pause(struck)
        },
        end: () => servers.resume(struck),
      },
      {
        name: 'session expired',
        ms: expiryMs,
        isReported: false,
        begin: ({ pid }) => void process.kill(pid, 'SIGSTOP'),
        end: ({ pid }) => void process.kill(pid, 'SIGCONT'),
      },
      {
        name: 'quota full',
        ms: 4000,
        isReported: true,
        begin: ({ path }) => setQuota(operator, path),
        end: ({ path }) => dropQuota(operator, path),
      },
      {
        name: 'connections refused',
        ms: 8000,
        isReported: true,
        begin: async () => void (await Promise.all(all.map(i => servers.kill(i)))),
        end: async () => void (await Promise.all(all.map(i => servers.restart(i)))),
      },
    ],
    close: async () => {
      await operator.close()
      await servers.close()
    },
  }
}

const text = (value: string): Uint8Array => Buffer.from(value)
const quotaOf = (path: string): string => `/zookeeper/quota/${path}`

/** Equivalent to `setquota -B 1` in the ZooKeeper shell. */
async function setQuota(operator: ReturnType<typeof openZooKeeper>, path: string): Promise<void> {
  let parent = '/zookeeper/quota'
  for (const part of path.split('/')) {
    parent = `${parent}/${part}`
    if ((await operator.exists(parent)) === undefined)
      await operator.multi([{ type: 'create', path: parent, data: text('') }])
  }
  await operator.multi([
    {
      type: 'create',
      path: `${quotaOf(path)}/zookeeper_limits`,
      data: text('count=-1,bytes=-1=;byteHardLimit=1;countHardLimit=-1'),
    },
    {
      type: 'create',
      path: `${quotaOf(path)}/zookeeper_stats`,
      data: text('count=0,bytes=0'),
    },
  ])
}

async function dropQuota(operator: ReturnType<typeof openZooKeeper>, path: string): Promise<void> {
  await operator.multi([
    { type: 'delete', path: `${quotaOf(path)}/zookeeper_limits` },
    { type: 'delete', path: `${quotaOf(path)}/zookeeper_stats` },
  ])
}
