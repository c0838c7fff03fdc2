// Serves `log.backfill`: fetches the entries that a replica lacks from other replicas, whether it is new, behind or
// corrupt. One request copies a bounded amount, and all progress is in the replica's files, so the caller repeats the
// request until the replica is complete, and a restart of either side loses at most one file.

import { formatBytes } from '../../../wire/text/units.ts'
import type { LogItem } from '../../contract.ts'
import { dataDirId, type LogDir } from '../../file/log-dir.ts'
import { Knob } from '../../knob.ts'
import { type Net, NetError, RemoteError } from '../../ports/net.ts'
import { countPositions, covers, type Range, type Ranges, span, subtract } from '../../ranges.ts'
import { listField, parseItems, verbs } from '../messages.ts'
import { decodePlacement, type LogServerId } from '../placement.ts'
import type { Replica } from '../replica.ts'
import { isUnknown } from '../replica-store.ts'
import { BackfillWriter } from './backfill-file.ts'
import type { BackfillRequest } from './repair-messages.ts'
import type { Scrubber, ScrubberOptions } from './scrubber.ts'

export interface BackfillerOptions extends Omit<ScrubberOptions, 'onGap' | 'onError'> {
  readonly scrubber: Scrubber
  readonly net: Net
}

/** A backfill cannot continue. The message starts with the remedy. */
export class BackfillBlockedError extends Error {
  override readonly name = 'BackfillBlockedError'
}

/** One request's work on a replica, or on its future replica. */
interface Step {
  readonly request: BackfillRequest
  readonly replica: Replica
  readonly dir: LogDir | undefined
  /** The last one that had the entries comes first. */
  sources: readonly LogServerId[]
  readonly isOver: () => boolean
}

const stepMs = 2000
const fileBytesMax = new Knob('backfill.fileBytes', 64 << 20)
/** Keeps a response of tiny entries within the limits of a frame. */
const chunkEntriesMax = new Knob('backfill.chunkEntries', 4096)
const fetchTimeoutMs = 20_000

export class Backfiller {
  private readonly options: BackfillerOptions

  constructor(options: BackfillerOptions) {
    this.options = options
  }

  /** @throws {BackfillBlockedError}, or the error of a disk */
  run(request: BackfillRequest): Promise<void> {
    const { replicas, clock, scrubber, signal } = this.options
    const { id, trimmed, end } = request
    const { dirs } = replicas.options
    const sources = decodePlacement(request.placement).servers
    return replicas.exclusively(id, async isAwaited => {
      signal.throwIfAborted()
      const targets = (await dirs?.targets()) ?? []
      const current = await (end === undefined ? replicas.get(id) : this.openSealed(request, end))
      if (trimmed > current.state.trimmed) await current.trim(trimmed)
      if (current.files.unchecked.length > 0 && !(await scrubber.check(id, current))) return
      const home = replicas.dirOf(id)
      const dir = home && this.chooseDir(request, current, home, targets)
      const replica =
        dir === undefined || dir === home ? current : await replicas.openFuture(id, dir.id)
      if (replica !== current) {
        await replica.trim(current.state.trimmed)
        if (!(await scrubber.check(id, replica))) return
      }
      this.requireSpace(dir, bytesNeeded(request, replica))
      const deadline = clock.now() + stepMs
      const isOver = (): boolean => clock.now() >= deadline || isAwaited()
      await this.copyMissing({ request, replica, dir, sources, isOver })
      if (end === undefined || missing(request.wanted, replica).length > 0) return
      if (replica === current) await this.markComplete(id, current, end)
      else if (missing(current.files.held, replica).every(([from]) => from >= wantedEnd(request)))
        await replicas.promoteFuture(id)
    })
  }

  /** Creates the replica if necessary, seals it, and records the chain's end and version. */
  private async openSealed(request: BackfillRequest, end: number): Promise<Replica> {
    const { replicas } = this.options
    const { id, placement, version } = request
    let replica = await replicas.get(id).catch((error: unknown) => {
      if (isUnknown(error) || replicas.isLost(id)) return undefined
      throw error
    })
    if (replica === undefined || replicas.isLost(id)) {
      if (replicas.known.has(id)) await replicas.discard(id)
      const targets = await replicas.options.dirs?.targets()
      if (targets?.length === 0) throw this.noDirectoryError()
      this.requireSpace(targets?.[0], request.bytes)
      replica = await replicas.createSealed(
        id,
        { placement, end, version },
        targets?.[0]?.id ?? dataDirId,
      )
    }
    await replica.seal()
    const before = replicas.known.get(id)?.metadata.version ?? 0
    await replicas.update(id, { end, version: Math.max(before, version) })
    return replica
  }

  /** A sealed replica moves to another directory if its own is being drained, or has no space for what it lacks. */
  private chooseDir(
    request: BackfillRequest,
    replica: Replica,
    home: LogDir,
    targets: readonly LogDir[],
  ): LogDir {
    const mustLeave = request.leave === home.id
    const fits = bytesNeeded(request, replica) <= home.capacity
    if (request.end === undefined || (fits && !mustLeave)) return home
    const { nextDir } = this.options.replicas.known.get(request.id)?.metadata ?? {}
    const others = targets.filter(dir => dir !== home)
    const chosen =
      others.find(({ id }) => id === nextDir) ?? others.find(dir => dir.capacity >= request.bytes)
    if (chosen !== undefined || !mustLeave) return chosen ?? home
    this.requireSpace(others[0], request.bytes)
    throw this.noDirectoryError()
  }

  private async markComplete(id: string, replica: Replica, end: number): Promise<void> {
    const { replicas } = this.options
    if (replicas.known.get(id)?.metadata.nextDir !== undefined) return
    if (covers(replica.files.held, span(replica.state.trimmed, end)))
      await replicas.update(id, { complete: true })
  }

  private async copyMissing(step: Step): Promise<void> {
    const { request, replica, isOver } = step
    do {
      const [range] = missing(request.wanted, replica)
      if (range === undefined) return
      await this.writeFile(step, range)
      await replica.files.updateIndex(replica.state.sealed)
    } while (!isOver())
  }

  /** Copies a prefix of the range. */
  private async writeFile(step: Step, [from, to]: Range): Promise<void> {
    const { chunks, stats } = this.options
    const { replica, dir, isOver } = step
    const writer = new BackfillWriter(replica.files.location, from)
    const copyChunk = async (maxBytes: number): Promise<boolean> => {
      const items = await this.fetch(
        step,
        writer.next,
        writer.next + chunkEntriesMax.clamp(to - writer.next),
        maxBytes,
      )
      if (items[0]?.kind === 'gap') await replica.trim(items[0].to)
      const gap = items.findIndex(item => item.kind === 'gap')
      const entries = items
        .slice(0, gap < 0 ? undefined : gap)
        .flatMap(item => (item.kind === 'entry' ? [item.bytes] : []))
      if (entries.length === 0) return false
      const bytes = entries.reduce((sum, entry) => sum + entry.length, 0)
      this.requireSpace(dir, bytes)
      dir?.consume(bytes)
      await writer.write(entries)
      dir?.onSynced(bytes)
      stats.backfilledBytes += bytes
      return writer.next < to && !fileBytesMax.isReachedBy(writer.bytes) && !isOver()
    }
    let blocked: BackfillBlockedError | undefined
    try {
      try {
        while (await chunks.run(dir, copyChunk));
      } catch (error) {
        // What was written so far is intact.
        if (!(error instanceof BackfillBlockedError)) throw error
        blocked = error
      }
      const file = await writer.commit()
      if (file !== undefined) await replica.files.add(file)
      await replica.files.deleteTrimmed()
    } finally {
      await writer.close()
    }
    if (blocked !== undefined) throw blocked
  }

  /** Items that start with a verified entry or a trimmed gap. */
  private async fetch(
    step: Step,
    from: number,
    to: number,
    maxBytes: number,
  ): Promise<readonly LogItem[]> {
    const { net, signal } = this.options
    const { id } = step.request
    const failures: string[] = []
    for (const source of step.sources) {
      try {
        const request = { id, store: source.store, from, to, maxBytes }
        const reply = await net.call(source.node, verbs.read, request, {
          timeoutMs: fetchTimeoutMs,
          signal,
        })
        const items = parseItems(listField(reply, 'items'), from, to)
        if (items[0]?.kind === 'entry' || items[0]?.gap === 'trimmed') {
          step.sources = [source, ...step.sources.filter(other => other !== source)]
          return items
        }
        failures.push(`${source.node} lacks it`)
      } catch (error) {
        if (!(error instanceof NetError || error instanceof RemoteError)) throw error
        failures.push(`${source.node}: ${error.message}`)
      }
    }
    throw new BackfillBlockedError(
      `check the other replicas and the links to them: node ${net.self} cannot fetch position ${from} ` +
        `of loglet ${id} (${failures.join('; ')})`,
    )
  }

  private requireSpace(dir: LogDir | undefined, bytes: number): void {
    if (dir === undefined || bytes <= dir.capacity) return
    throw new BackfillBlockedError(
      `free up space on node ${this.options.net.self}, or add a disk: a replica needs ${formatBytes(bytes)} more, ` +
        `and ${dir.path} has room for ${formatBytes(dir.capacity)}`,
    )
  }

  private noDirectoryError(): BackfillBlockedError {
    return new BackfillBlockedError(
      `add a directory to logDirs on node ${this.options.net.self}: the others are full, offline or cordoned`,
    )
  }
}

function missing(wanted: Ranges, { files, state }: Replica): Ranges {
  return subtract(subtract(wanted, span(0, state.trimmed)), files.held)
}

/** Entries past it are not part of the log. */
function wantedEnd({ wanted }: BackfillRequest): number {
  return wanted.at(-1)?.[1] ?? 0
}

/** The lower of two estimates, by size and by positions. Each chunk is checked again. */
function bytesNeeded({ wanted, bytes }: BackfillRequest, replica: Replica): number {
  const share = countPositions(missing(wanted, replica)) / Math.max(1, countPositions(wanted))
  return Math.max(0, Math.min(bytes - replica.files.bytes, Math.ceil(bytes * share)))
}
