// The operator's commands, as protocol requests to simulated gateways. An unlisted error fails the seed.

import { type ClusterAdmin, removeNode } from '../../../broker/cli/admin/remove-node.ts'
import type { LogloomError } from '../../../wire/errors.ts'
import type { Commands } from '../../support/operator/deployment.ts'
import type { Codes } from '../strict.ts'
import type { SimClient } from './sim-client.ts'
import type { SimDeployment } from './sim-deployment.ts'
import { diskBytes, peerUrlOf } from './sim-machine.ts'

export const temporaryErrors: Codes = [
  'CONNECTION_CLOSED',
  'LOG_UNAVAILABLE',
  'SHUTTING_DOWN',
  'STORAGE_FULL',
  'THROTTLED',
  'OUTCOME_UNKNOWN',
]
/** INVALID_REQUEST is for a node that is asked to remove itself, and NODE_EXISTS for a cancelled drain. */
const removalErrors = ['TOO_FEW_NODES', 'INVALID_REQUEST', 'NODE_EXISTS']

export function simCommands(deployment: SimDeployment): Commands {
  const { clock, request, rng, strict } = deployment
  const run = async (name: string, codes: Codes, work: () => Promise<unknown>): Promise<boolean> =>
    (await strict.call(name, [...temporaryErrors, ...codes], () => work().then(() => true))) ??
    false
  const adminOf = (via: string): ClusterAdmin => clusterAdminOf(request, via)
  return {
    add: (via, node) =>
      run('add', [], () => request(via, 'addNode', { node, peerUrl: peerUrlOf(node) })),
    remove: (via, node) =>
      run('remove', removalErrors, () =>
        removeNode({
          node,
          force: false,
          urls: [`ws://${via}`],
          withAdmin: (url, work) => work(adminOf(new URL(url).hostname)),
          clock,
          onProgress: status => deployment.print(JSON.stringify(status)),
        }),
      ),
    removeAtOnce: (via, node) =>
      run('removeNode', ['TOO_FEW_NODES'], () => adminOf(via).removeNode(node)),
    cancel: (via, node) =>
      run('cancel', ['UNKNOWN_NODE'], () => request(via, 'drainNode', { node, cancel: true })),
    isMember: (via, node) =>
      strict.call('describe', temporaryErrors, () =>
        adminOf(via)
          .describeDrain(node)
          .then(() => true, onCode('UNKNOWN_NODE', false)),
      ),
    switchLog: (via, spec) =>
      run('switch', specErrors(spec), () => request(via, 'switchLog', { spec })),
    moveLog: (via, spec) =>
      run('move', [...specErrors(spec), 'INVALID_REQUEST'], async () => {
        const { segments } = await request(via, 'describeLog', {})
        for (const { index } of segments.slice(0, -1))
          await request(via, 'moveSegment', { index, spec })
      }),
    trimLog: via =>
      run('trim', ['TRIM_BLOCKED'], async () => {
        const lsn = await deployment.load.deleteOldRecords(via)
        await request(via, 'trimLog', { lsn })
      }),
    fillLog: (via, topic) =>
      run('fill', [], async () => {
        await request(via, 'createTopic', { topic, partitions: 1, ifNotExists: true })
        const records = [{ topic, value: new Uint8Array(diskBytes / 128 + rng.int(4000)) }]
        while (await request(via, 'publish', { records }).catch(onCode('STORAGE_FULL', false)));
        deployment.count('the log is full')
      }),
    deleteTopic: (via, topic) =>
      run('delete', [], () =>
        request(via, 'deleteTopic', { topic }).catch(onCode('UNKNOWN_TOPIC', true)),
      ),
  }
}

export function clusterAdminOf(request: SimClient['request'], via: string): ClusterAdmin {
  return {
    describeCluster: () => request(via, 'describeCluster', {}),
    drainNode: node => request(via, 'drainNode', { node }),
    describeDrain: node => request(via, 'describeDrain', { node }),
    removeNode: (node: string) => request(via, 'removeNode', { node }) as Promise<never>,
  }
}

function specErrors(spec: string): Codes {
  return ['RECONFIGURE_CONFLICT', ...(spec.includes('on=') ? ['TOO_FEW_NODES'] : [])]
}

function onCode<T>(code: string, result: T): (error: LogloomError) => T {
  return error => {
    if (error.code !== code) throw error
    return result
  }
}
