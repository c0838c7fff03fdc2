// Routes a shared loglet's appends through one sequencer. Writers that compete for the same keys are slow but correct,
// so this is only an optimization and needs no consensus. Each node sends its appends to the first live node, starting
// at the one named in the loglet's placement.
//
//   KIND.append   { id, incarnation, client, request, settled, entry } → { position }   deduplicated
//
// The sequencer also passes its blocks on to the other nodes (`feed-server.ts`).

import { setRecent } from '../../wire/lru.ts'
import type { Entry, Position } from '../contract.ts'
import { countField, NativeError, parseEntry, stringField } from '../native/messages.ts'
import { appendForPeer } from '../native/sequencers.ts'
import type { Message, Net, NodeId } from '../ports/net.ts'
import { RequestDeduplicator } from '../request-deduplicator.ts'
import type { FeedServer } from './feed-server.ts'

export interface Sequencing {
  readonly net: Net
  /** This node's id. */
  readonly self: NodeId
  /** This process's incarnation. */
  readonly incarnation: string
  /** The nodes that are up now, including this one. */
  readonly members: () => readonly { readonly node: NodeId; readonly incarnation: string }[]
}

/** The loglet operations that a sequencer serves. */
export interface SequencedLoglet {
  /** Appends directly to the store. */
  write(entry: Entry): Promise<Position>
  readonly feedServer: FeedServer
}

/** Error code: nothing was appended, nor will be. */
export const notSequencedHereCode = 'NOT_SEQUENCED_HERE'
/** Error code: the target process has restarted, so the outcome is unknown. */
export const otherIncarnationCode = 'OTHER_INCARNATION'
/** Number of most recently used loglets for which deduplication state is kept. */
const deduplicatedLogletsMax = 1000

/** Serves the other nodes' requests for the loglets that are open here. */
export class SequencingServer {
  private readonly sequencing: Sequencing
  private readonly open = new Map<string, SequencedLoglet>()
  private readonly requests = new Map<string, RequestDeduplicator<Position>>()

  constructor(kind: string, sequencing: Sequencing) {
    this.sequencing = sequencing
    const { net } = sequencing
    net.handle(`${kind}.append`, async (_, request) => ({ position: await this.append(request) }))
    for (const verb of ['wait', 'heads', 'slices'] as const)
      net.handle(`${kind}.${verb}`, async (_, request) =>
        this.find(stringField(request, 'id')).feedServer[verb](request),
      )
  }

  /** Returns a function that stops serving the loglet. */
  add(id: string, loglet: SequencedLoglet): () => void {
    this.open.set(id, loglet)
    return () => {
      if (this.open.get(id) === loglet) this.open.delete(id)
    }
  }

  private async append(request: Message): Promise<Position> {
    const id = stringField(request, 'id')
    const { incarnation, self } = this.sequencing
    if (request.incarnation !== incarnation)
      throw new NativeError(otherIncarnationCode, `${self} has restarted`)
    const numbered = {
      client: stringField(request, 'client'),
      request: countField(request, 'request'),
      settled: countField(request, 'settled'),
    }
    // Rejections are remembered too, so that a duplicate of a rejected request cannot succeed.
    const done = this.requestsOf(id).run(numbered, async () => {
      const loglet = this.find(id)
      return appendForPeer({ append: entry => loglet.write(entry) }, parseEntry(request.entry))
    })
    if (done === undefined)
      throw new NativeError('SETTLED', 'the client has abandoned this request')
    return done
  }

  private find(id: string): SequencedLoglet {
    const loglet = this.open.get(id)
    if (loglet !== undefined) return loglet
    throw new NativeError(
      notSequencedHereCode,
      `${this.sequencing.self} has not opened loglet ${id}`,
    )
  }

  private requestsOf(id: string): RequestDeduplicator<Position> {
    const requests = this.requests.get(id) ?? new RequestDeduplicator()
    setRecent(this.requests, id, requests, deduplicatedLogletsMax)
    return requests
  }
}
