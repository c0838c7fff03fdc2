// A three-server etcd cluster with injectable faults.

import { backendProgram } from '../../harness/installed.ts'
import { startEtcd } from './etcd-server.ts'
import type { FaultyBackend } from './faulty-backend.ts'

export async function faultyEtcd(): Promise<FaultyBackend> {
  const program = backendProgram('etcd')
  if ('skip' in program) throw new Error(program.skip)
  const servers = await startEtcd(program.path, { servers: 3 })
  const all = [...servers.hosts.keys()]
  let struck = 0
  return {
    specOf: path => `etcd://${servers.hosts.join(',')}/${path}`,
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
        // A full server raises this alarm, which blocks all writes.
        name: 'quota full',
        ms: 4000,
        isReported: true,
        begin: async () => {
          await servers.call(0, 'maintenance/alarm', { action: 'ACTIVATE', alarm: 'NOSPACE' })
        },
        end: async () => {
          await servers.call(0, 'maintenance/alarm', { action: 'DEACTIVATE', alarm: 'NOSPACE' })
        },
      },
      {
        name: 'connections refused',
        ms: 6000,
        isReported: true,
        begin: async () => void (await Promise.all(all.map(i => servers.kill(i)))),
        end: async () => void (await Promise.all(all.map(i => servers.restart(i)))),
      },
    ],
    close: () => servers.close(),
  }
}
