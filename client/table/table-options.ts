// The options of a table handle and of its methods.

import { invalidRequest } from '../../wire/errors.ts'
import { type DryRunOption, type KnownOptions, trueOrFalse } from '../base/check-options.ts'
import { nonNegativeInteger } from '../base/validate-number.ts'
import type { ExpiryOptions } from '../commit/commit-request.ts'
import { type DecodeOptions, decodeOptionNames } from '../reader/decoder.ts'
import type { Requirement, TableContext } from './context.ts'
import { type RowRange, rowRangeOptions } from './lookup.ts'

/** Options of {@link Client.table}. */
export type TableOptions = DecodeOptions

export const tableOptions: KnownOptions<TableOptions> = { call: 'table', names: decodeOptionNames }

export interface GetOptions {
  /** Aborts the wait. A write that was already sent may still take effect. */
  readonly signal?: AbortSignal | undefined
}

export interface ListOptions<K = string> extends RowRange<K>, GetOptions {}

export interface DeleteOptions extends GetOptions {
  /** Fails with CONFLICT unless the row has this revision. `null` means that the row must not exist. */
  readonly ifRevision?: number | null
}

export interface PutOptions extends DeleteOptions, ExpiryOptions {}

export interface UpdateOptions extends GetOptions, ExpiryOptions {}

export const getOptions: KnownOptions<GetOptions> = { call: 'table.get', names: { signal: true } }

export const listOptions: KnownOptions<ListOptions> = {
  ...rowRangeOptions,
  call: 'table.list',
  names: { ...rowRangeOptions.names, signal: true },
}

const writeHints = {
  aliases: { revision: 'ifRevision', ifmatch: 'ifRevision', ttl: 'ttlMs' },
}

export const deleteOptions: KnownOptions<DeleteOptions & DryRunOption> = {
  call: 'table.delete',
  names: { ifRevision: true, dryRun: trueOrFalse, signal: true },
  ...writeHints,
}

export const putOptions: KnownOptions<PutOptions> = {
  call: 'table.put',
  names: { ifRevision: true, ttlMs: true, lease: true, signal: true },
  ...writeHints,
}

export const updateOptions: KnownOptions<UpdateOptions> = {
  call: 'table.update',
  names: { ttlMs: true, lease: true, signal: true },
  ...writeHints,
}

export const txPutOptions: KnownOptions<Omit<PutOptions, 'signal'>> = {
  call: 'tx.put',
  names: { ifRevision: true, ttlMs: true, lease: true },
  ...writeHints,
}

export const txDeleteOptions: KnownOptions<Omit<DeleteOptions, 'signal'>> = {
  call: 'tx.delete',
  names: { ifRevision: true },
  ...writeHints,
}

/** The condition of `ifRevision`, if the options have one. @throws INVALID_REQUEST */
export function requirementOf(
  { name: table, revisions, topicId }: Pick<TableContext, 'name' | 'revisions' | 'topicId'>,
  key: Uint8Array,
  options: DeleteOptions,
): Requirement | undefined {
  if (!('ifRevision' in options)) return undefined
  const { ifRevision } = options
  if (ifRevision === null) return { table, topicId: undefined, key, revision: null }
  // Usually `row?.revision` of a missing row, which must not make the write unconditional.
  if (ifRevision === undefined)
    throw invalidRequest('ifRevision is undefined', {
      field: 'ifRevision',
      hint: 'null means that the row must not exist: write ifRevision: row?.revision ?? null',
    })
  const revision = nonNegativeInteger('ifRevision', ifRevision)
  return { table, topicId, key, revision, outdatedError: revisions.check(table, revision) }
}
