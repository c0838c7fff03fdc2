// A private fork of a log that other processes may be writing. It only reads the source's metastore and loglets.
//
//   source   |--segment 0--|--segment 1, open----------------------->
//   fork     |--segment 0--|--segment 1--|--private segment, open--->
//                                        the source's tail when it was forked
//
// The source's segment is not sealed: only the fork's chain ends it. Below that point the fork keeps following the
// source's chain, because the source may move or merge a segment and then delete the old loglet.

import {
  type Chain,
  ChainInvalidError,
  encodeChain,
  lastSegment,
  type Segment,
  segmentAt,
  validate,
} from '../chain.ts'
import { LogletLostError, type Lsn, lsn } from '../contract.ts'
import type { LogletRegistry } from '../registry.ts'
import type { StripedPorts } from '../striped/striped-loglet.ts'
import type { MetaStore } from './metastore.ts'

export interface ForkOptions {
  /** Reads the source's current chain. */
  readonly readChain: () => Promise<Chain>
  readonly registry: LogletRegistry
  readonly ports: StripedPorts
  /** Spec of the private segment. */
  readonly spec: string
  /** Where the fork leaves the source, in any of its segments. Default: at its tail. */
  readonly end?: Lsn | undefined
}

export interface Fork extends MetaStore {
  /** The first position of the private segment. Everything acked before the fork was created is below it. */
  readonly start: Lsn
}

/** Creates the private loglet. The returned metastore rejects writes. @throws {LogletLostError} */
export async function forkLog(options: ForkOptions): Promise<Fork> {
  const { readChain, registry, ports, spec } = options
  const { index, tail: start } = await findTail(options)
  const own: Segment = { index: index + 1, id: 'fork', start, spec, reason: 'read-only fork' }
  await registry.create(own.id, spec, ports).then(loglet => loglet.close())
  return {
    start,
    read: async () => {
      const chain = forkChain(await readChain(), own)
      return { value: encodeChain(chain), version: chain.version }
    },
    write: () => Promise.reject(new ChainInvalidError('the chain of a fork cannot be changed')),
  }
}

/** The part of `source` that precedes `own`, followed by `own`. */
function forkChain(chain: Chain, own: Segment): Chain {
  const {
    notes: _notes,
    mirror: _mirror,
    mirrorNotices: _notices,
    checkpoints = [],
    ...source
  } = chain
  const shared = source.segments
    .filter(({ index, start }) => index < own.index && start <= own.start)
    .map(segment => (segment.index === own.index - 1 ? endAt(segment, own.start) : segment))
  const earlier = checkpoints.filter(({ applied }) => applied <= own.start)
  return validate({ ...source, segments: [...shared, own], checkpoints: earlier })
}

function endAt({ holes = [], discarded, ...segment }: Segment, end: Lsn): Segment {
  const kept = holes
    .filter(({ from }) => from < end)
    .map(hole => ({ ...hole, to: lsn(Math.min(hole.to, end)) }))
  return {
    ...segment,
    end,
    ...(kept.length > 0 ? { holes: kept } : {}),
    ...(discarded !== undefined && discarded.from < end && { discarded }),
    ...(segment.trimmedTo === undefined
      ? {}
      : { trimmedTo: lsn(Math.min(segment.trimmedTo, end)) }),
  }
}

async function findTail(
  options: ForkOptions,
): Promise<{ readonly index: number; readonly tail: Lsn }> {
  const { end, readChain, registry, ports } = options
  for (let chain = await readChain(); ; ) {
    const { index, id, spec, placement, start } = lastSegment(chain)
    if (end !== undefined) return { index: segmentAt(chain, end)?.index ?? index, tail: end }
    try {
      const loglet = await registry.open(id, spec, ports, placement)
      try {
        return { index, tail: lsn(start + (await loglet.checkTail()).tail) }
      } finally {
        await loglet.close()
      }
    } catch (error) {
      if (!(error instanceof LogletLostError)) throw error
      // The source may have sealed and replaced the segment since its chain was read.
      chain = await readChain()
      if (lastSegment(chain).id === id) throw error
    }
  }
}
