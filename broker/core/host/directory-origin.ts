// Distinguishes a data directory from a copy of it (loglets/virtual-log/ownership.ts explains why).
//
// A copy has the same contents, so the check relies on metadata that copying changes. `origin.json` records the inode
// and birth time of the empty file `ORIGIN`, and its volume or machine id. A rename preserves all of these. A
// block-level snapshot goes undetected if it has the same path, no volume id and the same machine id.

import { createHash } from 'node:crypto'
import { type BigIntStats, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileMode } from '../../../loglets/ports/node-modes.ts'
import { lastStartOf } from './boot-clock.ts'
import { readOptional, writeDurably } from './small-files.ts'
import { machineId, volumeIdOf } from './volume-id.ts'

interface Origin {
  readonly path: string
  /** Inode and birth time of `ORIGIN`. */
  readonly file: string
  /** Hashed, because a machine id is confidential. */
  readonly volume?: string | undefined
  readonly machine?: string | undefined
  /** Set from `logloom log takeover` until the next start has fenced the previous owner. */
  readonly takeover?: boolean
  /** Set when a copy is claimed. */
  readonly copyId?: string | undefined
}

const anchorName = 'ORIGIN'
const recordName = 'origin.json'

export class DirectoryOrigin {
  isCopy: boolean
  private readonly path: string
  private recorded: Partial<Origin> | undefined

  /** Does not write to the directory. */
  constructor(path: string) {
    this.path = path
    this.recorded = readOrigin(path)
    this.isCopy =
      this.recorded === undefined ? isNewerThanLastStart(path) : !isSame(this.recorded, path)
  }

  /** Differs between a directory and each of its copies, and survives a rename. */
  get fingerprint(): string {
    return `${originOf(this.path)?.file ?? ''}${this.isCopy ? ' copy' : ''}`
  }

  /** Identifies a directory that was made by copying, also after a takeover. Undefined for the first original. */
  get copyId(): string | undefined {
    if (!this.isCopy) return this.recorded?.copyId
    const { file, volume, machine } = originOf(this.path) ?? {}
    const born = statOf(this.path, '.')?.birthtimeNs
    return hashOf([this.recorded?.copyId, this.path, born, file, volume ?? machine].join())
  }

  get isTakeoverPending(): boolean {
    return !this.isCopy && this.recorded?.takeover === true
  }

  /**
   * Records the origin of a new or 0.2.0 directory, and updates the path after a rename. A copy of a directory without
   * an origin record becomes an original unless it uses remote storage.
   */
  updateRecord(usesRemoteStorage: boolean): void {
    const { recorded, isCopy } = this
    if (recorded === undefined && isCopy && usesRemoteStorage) this.write({})
    else if (recorded === undefined || (!isCopy && recorded.path !== this.path))
      this.claim(this.isTakeoverPending)
  }

  /**
   * Durably marks this directory as the original. With `takeover`, the next start must fence the previous owner. A
   * cache gets no {@link copyId}, because it has no log of its own that could diverge.
   */
  claim(takeover: boolean, { isCache = false } = {}): void {
    const copyId = isCache ? undefined : this.copyId
    writeFileSync(join(this.path, anchorName), '', { flush: true, mode: fileMode })
    this.write({ ...originOf(this.path), takeover, copyId })
    this.isCopy = false
  }

  private write(origin: Partial<Origin>): void {
    writeDurably(this.path, recordName, `${JSON.stringify(origin)}\n`)
    this.recorded = origin
  }
}

/** A corrupt record matches no directory. */
function readOrigin(path: string): Partial<Origin> | undefined {
  const text = readOptional(join(path, recordName))
  try {
    return text === undefined ? undefined : { ...(JSON.parse(text) as Partial<Origin>) }
  } catch {
    return {}
  }
}

function originOf(path: string): Origin | undefined {
  const anchor = statOf(path, anchorName)
  if (anchor === undefined) return undefined
  const file = `${anchor.ino}@${anchor.birthtimeNs}`
  return { path, file, volume: hashOf(volumeIdOf(anchor.dev)), machine: hashOf(machineId()) }
}

function isSame(recorded: Partial<Origin>, path: string): boolean {
  const found = originOf(path)
  if (found === undefined || found.file !== recorded.file) return false
  if (recorded.path !== undefined && recorded.path !== path && isClone(recorded.path, path))
    return false
  // A volume can move to another machine, so the volume id takes precedence.
  for (const id of ['volume', 'machine'] as const)
    if (found[id] !== undefined && recorded[id] !== undefined) return found[id] === recorded[id]
  return true
}

/** Whether the original still exists at its path, which makes this a mounted snapshot or a tree of hard links. */
function isClone(original: string, path: string): boolean {
  if (originOf(original)?.file !== originOf(path)?.file) return false
  const [there, here] = [statOf(original, '.'), statOf(path, '.')]
  return there?.dev !== here?.dev || there?.ino !== here?.ino
}

/** Release 0.2.0 recorded no origin, but files created after the broker's last start must be copies. */
function isNewerThanLastStart(path: string): boolean {
  const startedAt = lastStartOf(path)
  if (startedAt === undefined) return false
  return ['VERSION', 'cluster.json'].every(
    name => Number(statOf(path, name)?.birthtimeMs ?? 0) > startedAt,
  )
}

function statOf(directory: string, name: string): BigIntStats | undefined {
  try {
    return statSync(join(directory, name), { bigint: true })
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    if (code === 'ENOENT' || code === 'ENOTDIR' || code === 'EACCES') return undefined
    throw error
  }
}

function hashOf(id: string | undefined): string | undefined {
  return id && createHash('sha256').update(`logloom ${id}`).digest('hex').slice(0, 16)
}
