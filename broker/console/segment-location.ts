// Describes where a segment is stored.

import type { LogSegment } from '../../client/index.ts'

const backendNames: Readonly<Record<string, string>> = {
  zookeeper: 'ZooKeeper',
  kafka: 'Kafka',
  s3: 'S3',
}

/** One line per directory, stripe or backend. */
export function locationOf(segment: LogSegment): readonly string[] {
  const { spec, volatile, tiered, directories, placement = [] } = segment
  const [, backend, address] = /([a-z0-9-]+):\/\/([^?]*)/.exec(spec) ?? []
  if (backend !== undefined)
    return [`${backendNames[backend] ?? backend} at ${address}${tiered ? ' (tiered)' : ''}`]
  if (volatile) return ['broker memory']
  if (/\bnative\b/.test(spec)) return placement.map(formatReplicas)
  return directories ?? ['data directory']
}

/** Formats a placement such as `n1@incarnation;n1@store,n2@store`. */
function formatReplicas(placement: string): string {
  const nodeOf = (id: string): string => id.split('@')[0] ?? id
  const [sequencer = '', servers = ''] = placement.split(';')
  return `nodes ${servers.split(',').map(nodeOf).join(', ')} (sequencer ${nodeOf(sequencer)})`
}
