// `fetchCheckpoint`, `fetchTile` and `resetOrigin` (protocol.md 16).
//
// Both reads need `read` on the topic: the digest of a record that can be guessed reveals it, even after its deletion.

import { LogloomError } from '../../../wire/errors.ts'
import { optBool, optUint, uint } from '../../../wire/frames/fields.ts'
import type { Frame } from '../../../wire/frames/frame.ts'
import { latin1Bytes } from '../../core/batches/latin1.ts'
import {
  lastStableOffset,
  type PartitionState,
  type TopicState,
} from '../../core/state/topics/topics.ts'
import type { FrameOperation } from '../../gateway/operations.ts'
import { invalid, topicPartitionOf } from '../../gateway/parse/fields.ts'
import type { Caller } from '../../service/caller.ts'
import type { HandlerContext } from '../../service/context.ts'
import { anyPrincipal, topic as topicRule } from '../../service/permissions.ts'
import { existingTopic } from '../../service/read/fetch.ts'
import { requireDurableLog } from './durability.ts'
import type { Hasher } from './hasher.ts'
import type { Signing } from './signing.ts'
import { isVerifiable } from './state/topic-rules.ts'
import { hashedTo, sizeOf, type Tree } from './state/tree.ts'
import { verifiableState } from './state/verifiable-machine.ts'
import { encodeTile, type Tile, tileIn, tileWidth } from './tlog/tiles.ts'
import type { TreeReader } from './tree-reader.ts'

interface PartitionRequest {
  readonly topic: string
  readonly partition: number
}

interface TreeRequest extends PartitionRequest {
  /** Selects the last tree that starts at or before it. Default: the current tree. */
  readonly offset: number | undefined
}

export interface VerifiableOperations {
  readonly fetchCheckpoint: FrameOperation<TreeRequest, Caller>
  readonly fetchTile: FrameOperation<TreeRequest & { readonly tile: Tile }, Caller>
  readonly resetOrigin: FrameOperation<PartitionRequest & { readonly discard: boolean }, Caller>
}

export function verifiableOperations(
  signing: Signing,
  reader: TreeReader,
  hasher: Hasher,
): VerifiableOperations {
  const sign = async (context: HandlerContext, request: TreeRequest): Promise<Frame> => {
    // Its log is a private fork, which may be outdated.
    if (context.broker.isReadOnly)
      throw new LogloomError(
        'READ_ONLY',
        'a read-only broker signs no checkpoints',
        {},
        { hint: 'use a broker that was started without --read-only' },
      )
    // Otherwise a lagging broker would sign a smaller tree than another one has, which looks like a rollback.
    await context.broker.fresh()
    const [source, state] = await findPartition(context, request)
    signing.key()
    const tree = select(await signing.open(source, state.partition), request)
    const frontier = await reader.frontier(tree)
    // A reset may have replaced the tree meanwhile, and the new origin must not sign the old root.
    if (context.broker.internalTopic(tree.store.name) !== tree.store) return sign(context, request)
    requireDurableLog(context.broker)
    const end = lastStableOffset(state)
    const skipped = context.broker.countSkipped(state, tree.first + frontier.size, end)
    return { ...signing.sign(tree, frontier), end, ...(skipped > 0 && { skipped }) }
  }
  return {
    fetchCheckpoint: {
      api: 'fetch',
      rule: topicRule('read'),
      parse: parseTreeRequest,
      handle: sign,
    },
    fetchTile: {
      api: 'fetch',
      rule: topicRule('read'),
      parse: frame => ({ ...parseTreeRequest(frame), tile: parseTile(frame) }),
      async handle(context, request, _, call) {
        const { tile } = request
        // A reset on another broker may have replaced the tree.
        await context.broker.fresh()
        const [source, { partition }] = await findPartition(context, request)
        const tree = select(
          context.broker.machineOf(verifiableState).treesOf(source, partition),
          request,
        )
        const size = sizeOf(tree)
        if (tileIn(size, tile.level, tile.index).width < tile.width)
          throw unknownTile(request, `has ${size} leaves, so it has no such tile`)
        const data = latin1Bytes(encodeTile(tile, await reader.tile(tree, tile)))
        call.readBytes = data.length
        return { data }
      },
    },
    resetOrigin: {
      api: 'admin',
      clusterPermission: 'alter',
      rule: anyPrincipal,
      auditedFields: ['topic', 'partition', 'discard'],
      parse: frame => ({ ...topicPartitionOf(frame), discard: optBool(frame, 'discard') ?? false }),
      async handle(context, request) {
        const { discard } = request
        await context.broker.fresh()
        const [source, state] = await findPartition(context, request)
        const { topicId, partition, start } = state
        requireDurableLog(context.broker)
        const signer = signing.newSigner(true)
        const tree = (await signing.open(source, partition)).at(-1)
        const resumeAt = tree && (await hasher.resumeOffset(tree, state))
        // The records before a tree are either deleted or in front of an unreadable range.
        const isRebuilt = discard && (resumeAt ?? 0) <= hashedTo(tree)
        const first = isRebuilt ? Math.max(start, tree?.first ?? 0) : (resumeAt ?? null)
        await signing.propose({ type: 'resetOrigin', topicId, partition, signer, first, discard })
        return sign(context, { ...request, offset: undefined })
      },
    },
  }
}

/** @throws UNKNOWN_TOPIC, UNKNOWN_PARTITION, NOT_VERIFIABLE */
async function findPartition(
  context: HandlerContext,
  { topic: name, partition }: PartitionRequest,
): Promise<readonly [TopicState, PartitionState]> {
  const source = await existingTopic(context, name)
  if (isVerifiable(source)) return [source, context.topics.partition(source, partition)]
  throw new LogloomError('NOT_VERIFIABLE', `topic ${name} is not verifiable`, { topic: name })
}

/** @throws UNKNOWN_TILE */
function select(trees: readonly Tree[], request: TreeRequest): Tree {
  const { offset = Number.POSITIVE_INFINITY } = request
  const tree = trees.findLast(({ first }) => first <= offset)
  if (tree !== undefined) return tree
  throw unknownTile(request, trees[0] ? `starts at offset ${trees[0].first}` : 'is empty')
}

function unknownTile({ topic: name, partition }: PartitionRequest, reason: string): LogloomError {
  const details = { topic: name, partition }
  return new LogloomError('UNKNOWN_TILE', `the tree of ${name}[${partition}] ${reason}`, details)
}

function parseTreeRequest(frame: Frame): TreeRequest {
  return { ...topicPartitionOf(frame), offset: optUint(frame, 'offset') }
}

function parseTile(frame: Frame): Tile {
  const level = frame['level'] === 'entries' ? 'entries' : uint(frame, 'level')
  const width = optUint(frame, 'width') ?? tileWidth
  if (width >= 1 && width <= tileWidth) return { level, index: uint(frame, 'index'), width }
  throw invalid(frame, `width must be from 1 to ${tileWidth}, not ${width}`, 'width')
}
