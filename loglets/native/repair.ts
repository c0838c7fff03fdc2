// Repair copies missing entries until a quorum of sealed servers has the same tail. These writes bypass the seal.
// If only half of the servers are sealed, all of those get the tail. Several clients may repair concurrently.

import { LogletUnavailableError } from '../contract.ts'
import { majority } from '../majority.ts'
import { listField, parseItems, type ReplicaState, verbs } from './messages.ts'
import { callRequired, type LogletContext, type ServerResponse } from './quorum.ts'

const chunkBytes = 1 << 20
const repairTimeoutMs = 5000

/** Returns the tail. @throws {LogletUnavailableError} if no quorum of `responses` stores it; the caller retries */
export async function repair(
  context: LogletContext,
  responses: readonly ServerResponse<ReplicaState>[],
  signal?: AbortSignal,
): Promise<number> {
  const tail = Math.max(...responses.map(({ value }) => value.tail))
  // Everything below this is already on a quorum, so a server that lacks it does not need it. This does not hold if
  // replicas have lost entries that they had acked.
  const isCut = responses.some(({ value }) => value.cut)
  const known = Math.max(
    isCut ? 0 : context.knownTail(),
    ...responses.map(({ value }) => Math.max(isCut ? 0 : value.knownTail, value.trimmed)),
  )
  let spare = isCut ? 0 : responses.length - majority(context.placement.servers.length)
  const tolerate = (error: unknown): void => {
    if (spare-- <= 0) throw error
  }
  await Promise.all(
    responses
      .filter(({ value }) => value.tail < tail)
      .map(each => catchUp(context, each, responses, { known, tail }, signal).catch(tolerate)),
  )
  return tail
}

async function catchUp(
  context: LogletContext,
  target: ServerResponse<ReplicaState>,
  responses: readonly ServerResponse<ReplicaState>[],
  { known, tail }: { readonly known: number; readonly tail: number },
  signal: AbortSignal | undefined,
): Promise<void> {
  const options = { timeoutMs: repairTimeoutMs, signal }
  const from = Math.max(target.value.tail, Math.min(known, tail))
  const send = async (at: number, entries: readonly (readonly Uint8Array[])[]): Promise<void> => {
    const fields = { incarnation: context.placement.sequencer.incarnation, at, entries }
    const request = { ...fields, repair: true, knownTail: known }
    const { status } = await callRequired(context, target.server, verbs.store, request, options)
    if (status !== 'stored')
      throw new LogletUnavailableError(
        `${target.server.node} rejected the repair of loglet ${context.id}: ${JSON.stringify(status)}`,
      )
  }
  if (from >= tail) {
    await send(tail, [])
    return
  }
  for (let at = from; at < tail; ) {
    const entries = await fetch(context, responses, at, tail, signal)
    await send(at, entries)
    at += entries.length
  }
}

/** Reads entries starting at `at` from a server that has them. */
async function fetch(
  context: LogletContext,
  responses: readonly ServerResponse<ReplicaState>[],
  at: number,
  tail: number,
  signal: AbortSignal | undefined,
): Promise<readonly (readonly Uint8Array[])[]> {
  let failure: unknown
  for (const { server, value } of responses) {
    if (value.tail <= at) continue
    const range = { from: at, to: Math.min(tail, value.tail), maxBytes: chunkBytes }
    const options = { timeoutMs: repairTimeoutMs, signal }
    try {
      const reply = await callRequired(context, server, verbs.read, range, options)
      const items = parseItems(listField(reply, 'items'), at, range.to)
      const gap = items.findIndex(item => item.kind === 'gap')
      const entries = gap < 0 ? items : items.slice(0, gap)
      if (entries.length > 0)
        return entries.map(item => (item.kind === 'entry' ? [item.bytes] : []))
    } catch (error) {
      failure = error
    }
  }
  throw new LogletUnavailableError(
    `position ${at} of loglet ${context.id} cannot be read from any server that responded`,
    failure,
  )
}
