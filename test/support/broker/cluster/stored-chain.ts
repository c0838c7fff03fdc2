// The chain that a node's Paxos acceptor has stored.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'

/** The last chain that the node with this data directory knows to be decided. */
export function readStoredChain(data: string): Readonly<Record<string, unknown>> {
  const text = readFileSync(join(data, 'metastore/paxos/acceptor'), 'utf8')
  const { decided } = JSON.parse(text) as { decided: { value: string } }
  return JSON.parse(Buffer.from(decided.value, 'base64').toString()) as Record<string, unknown>
}
