// The options of the admin calls, and their checks.

import {
  checkOptions,
  type DryRunOption,
  type KnownOptions,
  trueOrFalse,
} from '../base/check-options.ts'
import { clampedOption } from '../base/validate-number.ts'

/** Options accepted by every admin call. */
export interface AdminOptions {
  readonly signal?: AbortSignal | undefined
  /** Timeout of the whole call in ms, including reconnects. Default: the client's `requestTimeoutMs`. */
  readonly timeoutMs?: number | undefined
}

/** Options of the admin calls that delete something. */
export interface DestructiveOptions extends AdminOptions, DryRunOption {}

const dryRun = { dryRun: trueOrFalse }
const creation = { config: true, ifNotExists: trueOrFalse } as const

/** The admin methods that have more options than the common ones. */
export const adminOptions = {
  createTopic: {
    names: { partitions: true, ...creation },
    aliases: { numpartitions: 'partitions', configentries: 'config' },
  },
  createTable: { names: creation },
  alterTopic: { names: { unset: true, ...dryRun } },
  createPartitions: { names: { config: true } },
  listOffsets: { names: { partition: true, asOf: true }, selectors: ['partition'] },
  listGroups: { names: { topic: true }, selectors: ['topic'] },
  listJobQueues: { names: { workers: trueOrFalse } },
  listJobs: {
    names: {
      state: true,
      cursor: true,
      limit: true,
      id: true,
      offset: true,
      reverse: trueOrFalse,
      repeats: trueOrFalse,
    },
    selectors: ['id', 'offset'],
  },
  describeHistory: {
    names: { topic: true, group: true, limit: true },
    selectors: ['topic', 'group'],
  },
  switchLog: { names: { expectedIndex: true, measureSeconds: true }, selectors: ['expectedIndex'] },
  describeLoad: { names: { since: true } },
  mirrorLog: { names: { acks: true } },
  drainLogDir: { names: { node: true } },
  trimLog: { names: { force: trueOrFalse, ...dryRun } },
  removeNode: { names: { force: trueOrFalse } },
  deleteAcls: { names: dryRun },
  deleteTopic: { names: dryRun },
  deleteRecords: { names: dryRun },
  deleteGroup: { names: dryRun },
  deleteOffsets: { names: { topics: true, ...dryRun } },
  revokeToken: { names: dryRun },
  deleteScramCredential: { names: dryRun },
  setQuota: { names: dryRun },
  setClientQuota: { names: dryRun },
  removeMirror: { names: dryRun },
  closeConnection: { names: dryRun },
  abortTransaction: { names: dryRun },
  listAcls: { names: { filter: true }, selectors: ['filter'] },
  listConnections: { names: { limit: true } },
  listTransactions: { names: { limit: true } },
} satisfies Record<string, Omit<KnownOptions, 'call'>>

/**
 * Checks the options of an admin method, or of an operation that has only the common ones.
 * @returns the common options
 * @throws INVALID_REQUEST
 */
export function checkAdminOptions(
  call: string,
  options: AdminOptions,
  own?: Omit<KnownOptions, 'call'>,
): AdminOptions {
  checkOptions({ ...own, call, names: { ...own?.names, signal: true, timeoutMs: true } }, options)
  const { signal, timeoutMs } = options
  clampedOption('timeoutMs', timeoutMs, 0, 0)
  return { signal, timeoutMs }
}

/** Like {@link checkAdminOptions}, with the method's own table. */
export function commonOptions(
  method: keyof typeof adminOptions,
  options: AdminOptions,
): AdminOptions {
  return checkAdminOptions(method, options, adminOptions[method])
}
