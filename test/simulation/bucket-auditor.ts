// An operator who checks the live bucket for missing objects, which must find none, and makes incomplete copies of it:
// they lack some objects, or have an older metastore. A copy that passes the check must have the whole log.

import { backendRegistry } from '../../broker/core/backends/open-backends.ts'
import { BlockLogletProvider } from '../../loglets/block/block-provider.ts'
import { decodeHeader } from '../../loglets/block/format.ts'
import { blockPrefix, parseBlockKey } from '../../loglets/block/keys.ts'
import { type Chain, lastSegment } from '../../loglets/chain.ts'
import { LogletLostError, position } from '../../loglets/contract.ts'
import { type LogletRegistry, segmentIdOf } from '../../loglets/registry.ts'
import { checkCompleteness } from '../../loglets/virtual-log/completeness.ts'
import { chainChangeErrors } from './expected-errors.ts'
import { InvariantError } from './log-model.ts'
import type { SimBlockStore } from './sim-block-store.ts'
import type { Started } from './sim-cluster.ts'
import type { Strict } from './strict.ts'
import type { World } from './world.ts'

export interface AuditOptions extends Pick<Started, 'process' | 'log'> {
  readonly world: World
  readonly store: SimBlockStore
  readonly strict: Strict
  readonly isRunning: () => boolean
  readonly reached: (state: string) => void
}

const idOf = (key: string): string => key.slice(0, key.indexOf('/'))

/** @throws InvariantError */
export async function auditBucket(options: AuditOptions): Promise<void> {
  const { world, process, log, store, strict, reached } = options
  let older = log.chain
  for (;;) {
    await process.sleep(world.rng.next() * 400)
    if (!options.isRunning()) return
    await strict.call('audit', chainChangeErrors, async () => {
      const [missing] = (await log.checkCompleteness(0))?.missing ?? []
      if (missing !== undefined) throw new InvariantError(`a healthy bucket: ${missing.detail}`)
      reached('bucket checked')
      const chain = await log.refresh()
      const snapshot = store.copy()
      if ((await log.refresh()) !== chain) return
      await checkCopy(options, snapshot, chain, older)
      older = chain
    })
  }
}

async function checkCopy(
  options: AuditOptions,
  original: SimBlockStore,
  chain: Chain,
  older: Chain,
): Promise<void> {
  const { world, process: clock, reached } = options
  const { rng } = world
  const copy = original.copy()
  const registry = registryOn(options, copy)
  // The bucket has no evidence of a segment elsewhere.
  const since = [lastSegment(older), ...chain.segments]
  const isReverted = rng.chance(0.3) && since.every(({ spec }) => registry.canInspect(spec))
  const ids = new Set((rng.chance(0.5) ? [lastSegment(chain)] : chain.segments).map(({ id }) => id))
  const keys = [...copy.objects.keys()].filter(key => ids.has(segmentIdOf(idOf(key))))
  const removed =
    isReverted || keys.length === 0
      ? []
      : Array.from({ length: 1 + rng.int(2) }, () => rng.pick(keys))
  await copy.remove(removed)
  if (removed.some(key => isLastBlock(copy, chain, key))) return
  const copied = isReverted ? older : chain
  const readChain = async (): Promise<Chain> => copied
  const { size } = copy.objects
  const { missing } = await checkCompleteness({
    readChain,
    registry,
    clock,
    applied: 0,
    isAlone: false,
  })
  if (copy.objects.size !== size) throw new InvariantError('the check wrote to the bucket')
  reached(missing.length > 0 ? 'incomplete copy rejected' : 'incomplete copy harmless')
  if (missing.length > 0) return
  const readable = await readablePositions(registry, copied)
  const elsewhere = copied.segments.filter(({ spec }) => !registry.canInspect(spec))
  for (const at of await readablePositions(registryOn(options, original), chain))
    if (
      !readable.has(at) &&
      !elsewhere.some(({ start, end = Infinity }) => start <= at && at < end)
    )
      throw new InvariantError(
        `a copy without ${removed.join() || 'the newest chain'} passes, but lacks position ${at}`,
      )
}

/** Whether a crash could have left the open segment without this block. */
function isLastBlock({ objects, concurrency }: SimBlockStore, chain: Chain, key: string): boolean {
  const block = parseBlockKey(key)
  if (block === undefined || segmentIdOf(idOf(key)) !== lastSegment(chain).id) return false
  return ![...objects].some(
    ([other, bytes]) =>
      other.startsWith(blockPrefix(idOf(key))) &&
      (parseBlockKey(other) ?? 0) >= block + concurrency &&
      decodeHeader(other, bytes).kind === 'entries',
  )
}

function registryOn({ process: clock, world }: AuditOptions, store: SimBlockStore): LogletRegistry {
  const ports = { clock, random: world.rng, parse: (address: string) => address, open: () => store }
  return backendRegistry([new BlockLogletProvider({ kind: 'blocks', scope: 'cluster', ...ports })])
}

async function readablePositions(
  registry: LogletRegistry,
  chain: Chain,
): Promise<ReadonlySet<number>> {
  const readable = new Set<number>()
  for (const { id, spec, placement, start, end = Infinity, trimmedTo = start } of chain.segments) {
    if (!registry.canInspect(spec)) continue
    const loglet = await registry.open(id, spec, undefined, placement).catch((error: unknown) => {
      if (!(error instanceof LogletLostError)) throw error
    })
    if (loglet === undefined) continue
    const to = position(Math.min((await loglet.checkTail()).tail, end - start))
    for (let at = trimmedTo - start; at < to; )
      for (const item of await loglet.readNext(position(at), to, 1 << 20)) {
        const next = item.kind === 'entry' ? item.position + 1 : item.to
        for (; at < next; at++)
          if (item.kind === 'entry' || item.gap === 'filler') readable.add(start + at)
      }
    await loglet.close()
  }
  return readable
}
