// Restores one page of nodes from a snapshot archive (state/snapshot.ts). Apply validates the nodes themselves.

import { LogloomError } from '../../../wire/errors.ts'
import { array, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import type { HandlerContext } from '../../service/context.ts'
import { rejectionError } from '../../service/propose.ts'
import { propose } from './propose.ts'
import { zookeeperState } from './state/machine.ts'
import { type NodeRow, pageNodesMax } from './state/snapshot.ts'

/** Leaves room for the zxids that follow. */
const zxidMax = 2 ** 52

export async function restorePage(
  { broker, settings }: HandlerContext,
  restore: string,
  page: Frame,
): Promise<void> {
  const [zxid, index, items] = [uint(page, 'zxid'), uint(page, 'index'), array(page, 'items')]
  if (zxid > zxidMax || items.length > pageNodesMax || !items.every(isNodeRow))
    throw new LogloomError('INVALID_REQUEST', `page ${index} of the ZooKeeper nodes is malformed`)
  if (index === 0)
    await propose(broker, { type: 'zkBeginRestore', restore, zxid }).catch(withRemedy)
  const bytesMax = settings.zookeeperBytesMax
  const options = { rows: 3 * items.length, isBulk: true }
  await propose(broker, { type: 'zkRestore', restore, index, bytesMax, items }, options)
}

/** @throws INVALID_REQUEST if the cluster has nodes of its own */
export function checkRestore({ broker }: HandlerContext, restore: string): void {
  const outcome = broker.machineOf(zookeeperState).checkRestore(restore)
  if (outcome?.ok === false) withRemedy(rejectionError({ ...outcome, decided: false }))
}

function isNodeRow(row: unknown): row is NodeRow {
  if (!Array.isArray(row) || row.length !== 3) return false
  return row.every((field, i) => field instanceof Uint8Array || (i === 2 && field === null))
}

function withRemedy(error: LogloomError): never {
  if (error.details?.nodes === undefined) throw error
  const hint = 'delete them, or restore only the topics with --no-zookeeper'
  throw new LogloomError('INVALID_REQUEST', error.message, error.details, { hint })
}
