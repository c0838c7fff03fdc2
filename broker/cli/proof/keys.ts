// `logloom proof key` and `reset`, and the file of verifier keys that both print: one line for each partition.

import { readFileSync } from 'node:fs'
import { str } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { decodeLeniently } from '../../../wire/text/text-input.ts'
import {
  isSignedBy,
  parseVerifierKey,
  type VerifierKey,
} from '../../applications/verifiable/tlog/checkpoint.ts'
import { withConnection } from '../base/broker-client.ts'
import { canPrompt, confirm } from '../base/confirm.ts'
import { UsageError } from '../base/exit-codes.ts'
import { warn } from '../base/failure.ts'
import type { GlobalOptions } from '../base/options.ts'
import { writeResult } from '../base/output.ts'
import { printableLine } from '../base/printable.ts'
import { partitionsOf, proofInvalid, type SignedTree } from './remote-tree.ts'

interface ResetOptions extends GlobalOptions {
  readonly partition?: number
  readonly discard?: boolean
  readonly yes?: boolean
}

export function printKeys(
  topic: string,
  o: GlobalOptions & Pick<ResetOptions, 'partition'>,
  op = 'fetchCheckpoint',
  fields: Frame = {},
): Promise<void> {
  return withConnection(o.url, async connection => {
    const partitions =
      o.partition === undefined ? await partitionsOf(connection, topic) : [o.partition]
    const keys: string[] = []
    for (const partition of partitions)
      keys.push(str(await connection.call(op, { topic, partition, ...fields }), 'key'))
    await writeResult(
      o.format,
      { topic, keys },
      keys.map(key => `${printableLine(key)}\n`).join(''),
    )
  })
}

export async function reset(topic: string, o: ResetOptions): Promise<void> {
  const { discard = false } = o
  const effect =
    `audits of ${topic} will fail until the auditors have the new key` +
    (discard ? ', and the hashes of deleted records will be lost' : '')
  if (o.yes !== true) {
    if (!canPrompt()) throw new UsageError(effect, 'pass --yes to accept this')
    warn(effect, o.format)
    if (!(await confirm('Continue?')))
      throw new UsageError('not confirmed, so nothing was changed', '')
  }
  return printKeys(topic, o, 'resetOrigin', { discard })
}

/**
 * Reads keys, checkpoints or a receipt, and undoes what editors and shells change. Only the dash that starts a
 * signature line is not ASCII, and Windows PowerShell converts it with the console's code page.
 * @throws UsageError
 */
export function readTextFile(path: string): string {
  let text: string
  try {
    text = decodeLeniently(readFileSync(path), path)
  } catch (error) {
    throw new UsageError(`cannot read ${path}: ${(error as Error).message}`, 'check the path')
  }
  // NULs remain of UTF-16 that `>>` has appended to another encoding.
  const lines = text.replaceAll('\0', '').trim().split('\n')
  return lines.map(line => `${line.trim().replace(/^\W+(?=\w\S* \S+$)/, '— ')}\n`).join('')
}

/** @throws UsageError */
export function readKeys(path: string): readonly VerifierKey[] {
  return readTextFile(path)
    .trim()
    .split(/\s+/)
    .map(line => {
      const key = parseVerifierKey(line)
      if (key !== undefined) return key
      throw new UsageError(
        `${path} is not a list of verifier keys`,
        'create it with `logloom proof key TOPIC`',
      )
    })
}

/** @throws PROOF_INVALID unless one of the keys has signed the checkpoint */
export function requireSigned({ origin, note }: SignedTree, keys: readonly VerifierKey[]): void {
  const known = keys.filter(key => key.origin === origin)
  if (known.length === 0)
    throw proofInvalid(
      `the key file has no key for the origin ${origin}`,
      'the partition is new, or was restored, copied or reset: ' +
        'if you expect that, add the output of `logloom proof key`',
    )
  if (!known.some(key => isSignedBy(note, key)))
    throw proofInvalid(`the checkpoint of ${origin} has no valid signature`)
}
