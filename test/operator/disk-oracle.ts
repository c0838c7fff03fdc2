// Checks acknowledged records against the disks alone: it takes the chain from the Paxos acceptors' files, and searches
// the files of the replicas that the chain names for the records' values.
//
// No record may be lost. While all nodes are `ok`, each record older than `replicaLagMsMax` must have all its replicas.

import { replicaLagMsMax } from '../../broker/cluster/repair/replica-tracker.ts'
import { type Chain, decodeChain } from '../../loglets/chain.ts'
import { readFile } from '../../loglets/metastore/atomic-file.ts'
import { decodePlacement } from '../../loglets/native/placement.ts'
import type { Disk } from '../../loglets/ports/ports.ts'
import { leafIdsOf } from '../../loglets/registry.ts'
import { check } from '../simulation/service/checks.ts'

export const recordValue = (serial: number): string => `<record ${serial}>`
const valuePattern = /<record \d+>/g

export interface DiskCheck {
  /** They must not change during the check. */
  readonly disks: ReadonlyMap<string, Disk>
  /** The time of each value's acknowledgment. */
  readonly acked: ReadonlyMap<string, number>
  /** The time at which all nodes were `ok`, if they are. */
  readonly okAt: number | undefined
}

/** Returns the number of records that had to have all their replicas. @throws InvariantError */
export async function checkDisks({ disks, acked, okAt }: DiskCheck): Promise<number> {
  const copies = await findCopies(disks)
  let checked = 0
  for (const [value, at] of acked) {
    const found = copies.get(value)
    check(found !== undefined, `${value} was acknowledged, but is on no disk`)
    if (okAt === undefined || okAt - at <= replicaLagMsMax) continue
    const { nodes, wanted, id } = found
    const where = `only on ${[...nodes].join(', ')} instead of ${wanted} nodes`
    check(nodes.size >= wanted, `health is ok, but ${value} of loglet ${id} is ${where}`)
    checked++
  }
  return checked
}

interface Copies {
  readonly nodes: Set<string>
  readonly id: string
  wanted: number
}

/** A retry or a relocation may put a value into several loglets. */
async function findCopies(disks: DiskCheck['disks']): Promise<ReadonlyMap<string, Copies>> {
  const copies = new Map<string, Copies>()
  for (const { id: segmentId, spec, placement = [] } of (await readChain(disks))?.segments ?? []) {
    for (const [leaf, id] of leafIdsOf(segmentId, spec, placement).entries()) {
      const { servers } = decodePlacement(placement[leaf])
      const wanted = Math.max(servers.length, spec.includes('replicas=1') ? 1 : 3)
      for (const { node } of servers) {
        for (const value of await readValues(disks.get(node), `loglets/${id}`)) {
          const found = copies.get(value) ?? { nodes: new Set(), id, wanted }
          found.nodes.add(node)
          found.wanted = Math.min(found.wanted, wanted)
          copies.set(value, found)
        }
      }
    }
  }
  return copies
}

async function readChain(disks: DiskCheck['disks']): Promise<Chain | undefined> {
  let latest: Chain | undefined
  for (const disk of disks.values()) {
    const text = await readText(disk, 'metastore/paxos/acceptor')
    const { decided } = JSON.parse(text || '{}') as { decided?: { value: string | null } }
    const chain = decided?.value ? decodeChain(Buffer.from(decided.value, 'base64')) : undefined
    if ((chain?.version ?? 0) > (latest?.version ?? 0)) latest = chain
  }
  return latest
}

async function readValues(disk: Disk | undefined, dir: string): Promise<readonly string[]> {
  if (disk === undefined || !(await disk.exists(dir))) return []
  const texts = await Promise.all(
    (await disk.list(dir)).map(name => readText(disk, `${dir}/${name}`)),
  )
  return texts.flatMap(text => text.match(valuePattern) ?? [])
}

async function readText(disk: Disk, path: string): Promise<string> {
  return Buffer.from((await readFile(disk, path)) ?? []).toString('latin1')
}
