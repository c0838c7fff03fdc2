// A new log rejects an address that holds another log. Usually that is the operator's own log, whose data directory was
// lost or not mounted: starting empty would hide its records and reuse its offsets.

import { withTimeout } from '../../wire/async/abortable.ts'
import { StoreError } from '../block/block-store.ts'
import { ChainInvalidError } from '../chain.ts'
import {
  type Inspection,
  type Loglet,
  LogletLostError,
  LogletSpecError,
  LogletUnavailableError,
} from '../contract.ts'
import { backendOf, leafSpecOf } from '../durability.ts'
import type { LogletRegistry } from '../registry.ts'
import type { ChainViewOptions } from './chain-view.ts'

/** The address holds a log that this process has no chain for. Nothing was changed. */
export class AddressOccupiedError extends ChainInvalidError {
  override readonly name = 'AddressOccupiedError'
  override readonly code = 'LOG_OCCUPIED'
}

/** The ids that `LogletLifecycle` and `striped` generate. */
export const segmentIdPattern = /^\d{6,}-[0-9a-f]+(?:\.\d+)*$/
/** A broker can start without its tiered storage, so it waits only this long for it. */
const archiveTimeoutMs = 3000

/**
 * The error for a new log on `spec` whose sealed segments will move to `archiveSpec`; undefined if both are free.
 * @throws {LogletSpecError} if the store at `archiveSpec` responds, but cannot be used
 */
export async function findOccupied(
  options: ChainViewOptions,
  spec: string,
  archiveSpec: string | undefined,
): Promise<AddressOccupiedError | undefined> {
  const found = await checkAddress(options, spec)
  if (found !== undefined || archiveSpec === undefined) return found
  try {
    const checked = checkArchive(options, archiveSpec)
    return await withTimeout(options.clock, archiveTimeoutMs, checked, () => undefined)
  } catch (error) {
    if (!(error instanceof LogletUnavailableError)) throw error
    if (error.cause instanceof StoreError && error.cause.reason !== 'unreachable')
      throw new LogletSpecError(`tiered storage: ${error.message}`)
    // Tiering reports the outage. Two logs at one address never touch each other's loglets.
    return undefined
  }
}

async function checkArchive(
  options: ChainViewOptions,
  spec: string,
): Promise<AddressOccupiedError | undefined> {
  const found = await checkAddress(options, spec)
  if (found === undefined) await options.registry.prove(spec)
  return found
}

/** The error for a new log on `spec`; undefined if that is free. It writes nothing. */
export async function checkAddress(
  { registry }: Pick<ChainViewOptions, 'registry'>,
  spec: string,
): Promise<AddressOccupiedError | undefined> {
  if (backendOf(spec) === undefined) return undefined
  const address = leafSpecOf(spec)
  const id = await findLogAt(registry, address)
  if (id === undefined) return undefined
  return new AddressOccupiedError(
    `${address} holds another log (loglet ${id}), and this broker would create a new one there`,
  )
}

/**
 * The id of a loglet that shows that a backend address holds a log. An empty first segment does not count: an
 * interrupted first start leaves one, and so does a node that starts at the same time.
 */
export async function findLogAt(
  registry: LogletRegistry,
  address: string,
): Promise<string | undefined> {
  for (const id of await registry.list(address)) {
    if (!segmentIdPattern.test(id)) continue
    const found = await registry.inspect({ id, spec: address }, 0)
    if (found !== undefined) {
      if (hasEntries(found) || (Number.parseInt(id, 10) > 0 && found.absence === undefined))
        return id
      continue
    }
    let loglet: Loglet | undefined
    try {
      loglet = await registry.open(id, address)
      // A later segment is empty if everything before it was trimmed.
      if (Number.parseInt(id, 10) > 0 || (await loglet.checkTail()).tail > 0) return id
    } catch (error) {
      if (!(error instanceof LogletLostError)) throw error
    } finally {
      await loglet?.close()
    }
  }
  return undefined
}

/**
 * Whether entries were appended to the loglet, even if its first objects are missing. Absent stripes beside empty ones
 * do not show that: stripes are created and removed one by one, so any crashed reconfiguration can leave them.
 */
export function hasEntries({ tail, missing, absence, mayBeUnfinished }: Inspection): boolean {
  return tail > 0 || (missing.length > 0 && absence === undefined && mayBeUnfinished !== true)
}
