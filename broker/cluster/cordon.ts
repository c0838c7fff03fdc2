// The first step of draining a log server's directory, on any node: keep new replicas out, and list those it has.

import { listField, stringField } from '../../loglets/native/messages.ts'
import { readReplicaDirs } from '../../loglets/native/replica-metadata.ts'
import { type Net, type NodeId, RemoteError } from '../../loglets/ports/net.ts'
import { segmentIdOf } from '../../loglets/registry.ts'
import { LogloomError } from '../../wire/errors.ts'
import type { LogDirManager } from '../core/host/log-dir-manager.ts'
import type { CordonedLogDir } from '../service/context.ts'

const cordonVerb = 'dirs.cordon'
const cordonTimeoutMs = 30_000

/** Serves {@link cordonOnNode} until the net is closed. */
export function serveCordon(net: Net, manager: LogDirManager): void {
  net.handle(cordonVerb, async (_, request) => {
    try {
      const { id, path } = await manager.cordon(stringField(request, 'dir'))
      const replicas = [...(await readReplicaDirs(manager.dirs.data.disk))]
      const segments = replicas.flatMap(([leaf, dir]) => (dir === id ? [segmentIdOf(leaf)] : []))
      return { id, path, segments }
    } catch (error) {
      if (!(error instanceof LogloomError)) throw error
      // A remote error has no hint.
      return { rejected: error.message, hint: error.hint ?? '' }
    }
  })
}

/** `up` lists the nodes that are up. @throws INVALID_REQUEST, LOG_UNAVAILABLE */
export async function cordonOnNode(
  net: Net,
  up: readonly NodeId[],
  node: NodeId,
  dir: string,
): Promise<CordonedLogDir> {
  const invalid = (message: string, hint: string): LogloomError =>
    new LogloomError('INVALID_REQUEST', message, { node, dir }, { hint })
  if (!up.includes(node))
    throw invalid(`node ${node.slice(0, 64)} is unknown or down`, `use one of ${up.join(', ')}`)
  const response = await net
    .call(node, cordonVerb, { dir }, { timeoutMs: cordonTimeoutMs })
    .catch((cause: Error) => {
      const message = `node ${node} cannot drain the directory: ${cause.message}`
      if (cause instanceof RemoteError) throw invalid(message, 'check its version and its log')
      throw new LogloomError('LOG_UNAVAILABLE', message, { node }, { cause })
    })
  if (typeof response.rejected === 'string')
    throw invalid(`node ${node}: ${response.rejected}`, stringField(response, 'hint'))
  const segments = new Set(listField(response, 'segments'))
  return {
    id: stringField(response, 'id'),
    path: stringField(response, 'path'),
    holds: segment => segments.has(segment.id),
  }
}
