// etcd in a trial, with TLS and default timeouts. Clients use its JSON gateway. They do not repeat a failed request,
// and move to the next server if theirs has acknowledged nothing since that request was sent.

import { installedProgram } from '../backends/installed.ts'
import { issueCertificates } from '../lab/certificates.ts'
import { clientAddress, clientPort, peerPort } from '../lab/lab-cluster.ts'
import type { LabNetwork } from '../lab/lab-network.ts'
import { requestJson } from '../lab/request-json.ts'
import { type BenchProcess, startProgram } from '../processes.ts'
import type { System, Write } from './system.ts'

/** The fields that are used, of all responses. An error has only `message`. */
interface Response {
  readonly message?: string
  readonly header: { readonly revision: string; readonly raft_term: string }
  readonly leader?: string
  readonly members?: readonly { readonly ID: string; readonly name: string }[]
  readonly kvs?: readonly { readonly key: string; readonly mod_revision: string }[]
}

type Call = (node: string, path: string, body?: object) => Promise<Response>

export async function startEtcd(network: LabNetwork): Promise<System> {
  const ca = issueCertificates(network)
  const call: Call = async (node, path, body = {}) => {
    const response = await requestJson<Response>(
      `https://${clientAddress(node)}/v3/${path}`,
      { ca },
      body,
    )
    if (response.message !== undefined) throw new Error(response.message)
    return response
  }
  const isAvailable = (node: string): Promise<boolean> =>
    call(node, 'kv/range', { key: btoa('health') }).then(
      () => true,
      () => false,
    )
  const processes = new Map(network.hosts.map(node => [node, startServer(node, network)]))
  for (const [node, server] of processes) await server.untilReady(() => isAvailable(node))
  return {
    processes,
    isAvailable,
    openWriter: async node => writerAt(node, network.hosts, call),
    leadership: async node => {
      const { header, leader } = await call(node, 'maintenance/status')
      const { members = [] } = await call(node, 'cluster/member/list')
      const leaders = members.filter(({ ID }) => ID === leader).map(({ name }) => name)
      return { epoch: Number(header.raft_term), leaders }
    },
    readAll: async node => {
      const allKeys = { key: btoa('\0'), range_end: btoa('\0'), keys_only: true }
      const { kvs = [] } = await call(node, 'kv/range', allKeys)
      return kvs.map(kv => ({ key: atob(kv.key), position: Number(kv.mod_revision) }))
    },
  }
}

function writerAt(first: string, nodes: readonly string[], call: Call): Write {
  let current = nodes.indexOf(first)
  let acks = 0
  return async (key, value) => {
    const [used, acksBefore] = [current, acks]
    try {
      const body = { key: btoa(key), value: value.toString('base64') }
      const { header } = await call(nodes[used % nodes.length] as string, 'kv/put', body)
      acks++
      return Number(header.revision)
    } catch (error) {
      if (current === used && acks === acksBefore) current++
      throw error
    }
  }
}

function startServer(node: string, network: LabNetwork): BenchProcess {
  const peerUrl = (host: string): string => `https://${network.address(host, 'peer')}:${peerPort}`
  const [program, ...wrapper] = network.wrapper(node)
  return startProgram(program, [
    ...wrapper,
    installedProgram('etcd'),
    `--name=${node}`,
    `--listen-client-urls=https://${network.address(node, 'client')}:${clientPort}`,
    `--advertise-client-urls=https://${clientAddress(node)}`,
    `--listen-peer-urls=${peerUrl(node)}`,
    `--initial-advertise-peer-urls=${peerUrl(node)}`,
    `--initial-cluster=${network.hosts.map(host => `${host}=${peerUrl(host)}`).join()}`,
    `--cert-file=${node}.crt`,
    `--key-file=${node}.key`,
    `--peer-cert-file=${node}.crt`,
    `--peer-key-file=${node}.key`,
    '--peer-trusted-ca-file=ca.crt',
    '--peer-client-cert-auth',
  ])
}
