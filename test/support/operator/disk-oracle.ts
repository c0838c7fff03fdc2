// Checks acknowledged records against the disks alone: it takes the chain from the Paxos acceptors' files, and searches
// the files of the replicas that the chain names for the records' values.
//
// No record may be lost. While all nodes are `ok`, each record older than `replicaLagMsMax` must have all its replicas.
// The cleaner's relocation of a record is a new write, so its age then starts again.

import { nativeLeaves } from '../../../broker/cluster/repair/leaves.ts'
import { replicaLagMsMax } from '../../../broker/cluster/repair/replica-tracker.ts'
import { type Chain, decodeChain } from '../../../loglets/chain.ts'
import { majority } from '../../../loglets/majority.ts'
import { readFile } from '../../../loglets/metastore/atomic-file.ts'
import type { Disk } from '../../../loglets/ports/ports.ts'
import { check } from '../../simulation/service/checks.ts'
import { storedEntries } from '../loglets/native/stored-positions.ts'

export const recordValue = (serial: number): string => `<record ${serial}>`
const valuePattern = /<record \d+>/g

/** Where and when a value was written. The oracle updates it once it finds a relocation. */
export interface Write {
  lsn: number
  at: number
}

export interface DiskCheck {
  /** They must not change during the check. */
  readonly disks: ReadonlyMap<string, Disk>
  readonly acked: ReadonlyMap<string, Write>
  readonly now: number
  /** Whether all nodes were `ok` at that time. */
  readonly isOk: boolean
}

/** Returns the number of records that had to have all their replicas. @throws InvariantError */
export async function checkDisks({ disks, acked, now, isOk }: DiskCheck): Promise<number> {
  const copies = await findCopies(disks)
  let checked = 0
  for (const [value, write] of acked) {
    const found = copies.get(value)
    check(found !== undefined, `${value} was acknowledged, but is on no disk`)
    if (found.lsn > write.lsn) Object.assign(write, { lsn: found.lsn, at: now })
    if (!isOk || now - write.at <= replicaLagMsMax) continue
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
  lsn: number
}

/** A retry or a relocation may put a value into several loglets. */
async function findCopies(disks: DiskCheck['disks']): Promise<ReadonlyMap<string, Copies>> {
  const copies = new Map<string, Copies>()
  const { segments = [] } = (await readChain(disks)) ?? {}
  for (const { id, segment, servers, toLsn } of segments.flatMap(nativeLeaves)) {
    const wanted = Math.max(servers.length, segment.spec.includes('replicas=1') ? 1 : 3)
    for (const [node, disk] of disks) {
      if (!servers.some(server => server.node === node)) continue
      for await (const { position, body } of storedEntries(disk, id)) {
        const lsn = toLsn(position)
        if (lsn >= (segment.end ?? Infinity)) continue
        for (const value of Buffer.from(body).toString('latin1').match(valuePattern) ?? []) {
          const found = copies.get(value) ?? { nodes: new Set(), id, wanted, lsn }
          found.nodes.add(node)
          found.wanted = Math.min(found.wanted, wanted)
          found.lsn = Math.max(found.lsn, lsn)
          copies.set(value, found)
        }
      }
    }
  }
  return copies
}

interface StoredRecord {
  readonly value: string | null
  readonly members: readonly unknown[]
}

/** A decision is stored after a delay, so a record that a majority accepted in one ballot counts too. */
async function readChain(disks: DiskCheck['disks']): Promise<Chain | undefined> {
  const votes = new Map<string, number>()
  let latest: Chain | undefined
  const consider = ({ value }: StoredRecord): void => {
    const chain = value ? decodeChain(Buffer.from(value, 'base64')) : undefined
    if ((chain?.version ?? 0) > (latest?.version ?? 0)) latest = chain
  }
  for (const disk of disks.values()) {
    const file = await readFile(disk, 'metastore/paxos/acceptor')
    if (file === undefined) continue
    const { decided, accepted } = JSON.parse(Buffer.from(file).toString()) as {
      decided: StoredRecord
      accepted: { record: StoredRecord } | null
    }
    consider(decided)
    if (accepted === null) continue
    const vote = JSON.stringify(accepted)
    const count = (votes.get(vote) ?? 0) + 1
    votes.set(vote, count)
    if (count >= majority(decided.members.length)) consider(accepted.record)
  }
  return latest
}
