// Gives a standalone broker's log the fillers that otherwise only competing brokers write.

import { decodeChain, lastSegment } from '../../../loglets/chain.ts'
import { type EntryItem, position } from '../../../loglets/contract.ts'
import { FileLogletProvider } from '../../../loglets/file/file-provider.ts'
import { FileMetaStore } from '../../../loglets/metastore/file.ts'
import { nodeClock } from '../../../loglets/ports/node-clock.ts'
import { nodeDisk } from '../../../loglets/ports/node-disk.ts'
import { fillerFrame } from '../../../loglets/striped/frame.ts'

export const fillerSpec = 'striped:2:file'

/**
 * Appends `ranges` separate fillers. The entries between them repeat an earlier one, so apply ignores them. The broker
 * must be stopped, and must have written a record to its open segment, which must have {@link fillerSpec}.
 */
export async function addFillers(data: string, ranges: number): Promise<void> {
  const disk = nodeDisk(data)
  const { value } = await new FileMetaStore({ disk, dir: 'metastore' }).read()
  const { id } = lastSegment(decodeChain(value as Uint8Array))
  const files = new FileLogletProvider({ disk, root: 'loglets', clock: nodeClock })
  for (const stripe of [0, 1]) {
    const loglet = await files.open(`${id}.${stripe}`, { kind: 'file', options: {} })
    const { tail } = await loglet.checkTail()
    const [last] = await loglet.readNext(position(tail - 1), tail, 1)
    const frame = stripe === 0 ? fillerFrame() : [(last as EntryItem).bytes]
    await Promise.all(Array.from({ length: ranges }, () => loglet.append(frame)))
    await loglet.close()
  }
}
