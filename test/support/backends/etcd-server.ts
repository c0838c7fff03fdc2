// A real etcd server or cluster for tests.

import { type EtcdServersOptions, launchEtcd } from '../../harness/etcd.ts'
import { until } from '../until.ts'
import { launchWithFaults, type ServerFaults } from './server-faults.ts'

export interface EtcdServers extends ServerFaults {
  /** `HOST:PORT` of each. */
  readonly hosts: readonly string[]
  /** The address for a spec, without `etcd://`. */
  address(path: string): string
  /** Does not wait for the server, which may lack a quorum. */
  restart(index: number): Promise<void>
  /** The index of the leader, once one is elected. */
  leader(): Promise<number>
  /** Calls the JSON gateway for admin tasks: `call(0, 'maintenance/defragment')`. Does not work with TLS. */
  call(index: number, method: string, body?: object, token?: string): Promise<unknown>
}

/** Resolves once the cluster accepts writes. `program` comes from `backendProgram('etcd')`. */
export async function startEtcd(
  program: string,
  options: EtcdServersOptions = {},
): Promise<EtcdServers> {
  const servers = await launchWithFaults(directory => launchEtcd(program, directory, options))
  const { findLeader, group, hosts } = servers
  return {
    ...servers,
    address: path => `${hosts.join()}/${path}${options.tls === undefined ? '' : '?tls=true'}`,
    restart: index => group.respawn(index),
    leader: () => until(() => findLeader().then(index => index >= 0 && index)),
    call: async (index, method, body = {}, token = '') => {
      const response = await fetch(`http://${hosts[index]}/v3/${method}`, {
        method: 'POST',
        body: JSON.stringify(body),
        headers: token === '' ? {} : { authorization: token },
      })
      const text = await response.text()
      if (!response.ok) throw new Error(`${method}: ${text}`)
      return JSON.parse(text)
    },
  }
}
